//! Shares under simulated clients.

use super::*;

const GREEDY: ClientId = ClientId(1);
const POLITE: ClientId = ClientId(2);
const NOW: Duration = Duration::from_secs(100);

fn begin(shares: &mut Shares, client: ClientId, count: usize, bytes: u64) -> Vec<Write> {
    (0..count).map(|_| shares.begin_write(client, bytes, NOW)).collect()
}

fn admitted(shares: &Shares, writes: &[Write]) -> usize {
    writes.iter().filter(|write| !shares.is_queued(write)).count()
}

fn beside_a_polite_client() -> Shares {
    let mut shares = Shares::new(1);
    assert!(shares.begin_read(POLITE, NOW).is_none());
    shares
}

#[test]
fn nobody_waits_without_a_light_client_or_within_the_share() {
    let mut shares = Shares::new(1);
    let alone = begin(&mut shares, GREEDY, 5000, 512);
    assert_eq!(admitted(&shares, &alone), 5000);
    assert!((0..10_000).all(|_| shares.begin_read(GREEDY, NOW).is_none()));
    for client in 10..110 {
        let few = begin(&mut shares, ClientId(client), 10, 512);
        assert_eq!(admitted(&shares, &few), 10);
    }
}

#[test]
fn a_flood_keeps_two_windows_in_the_log_and_is_served_completely() {
    let mut shares = beside_a_polite_client();
    let mut flood = begin(&mut shares, GREEDY, 5000, 0);
    assert_eq!(admitted(&shares, &flood) as u64, 2 * (shares.window() / WRITE_COST));
    let polite = begin(&mut shares, POLITE, 1, 512);
    assert_eq!(admitted(&shares, &polite), 1);
    for write in flood.drain(..).chain(polite) {
        assert!(!shares.is_queued(&write));
        shares.end_write(&write, true, || NOW);
    }
    assert_eq!((shares.heavy_cost, shares.writes_in_flight), (0, 0));
    shares.begin_read(POLITE, NOW + IDLE_AFTER);
    assert_eq!(shares.accounts.len(), 1);
}

#[test]
fn large_writes_take_turns_and_abandoned_ones_leave_the_queue() {
    let mut shares = beside_a_polite_client();
    let flood = begin(&mut shares, GREEDY, 100, 1 << 20);
    let other = begin(&mut shares, ClientId(3), 1, 1 << 20);
    assert_eq!((admitted(&shares, &flood), admitted(&shares, &other)), (1, 0));
    flood[..2].iter().for_each(|write| shares.end_write(write, true, || NOW));
    assert_eq!((admitted(&shares, &flood[2..]), admitted(&shares, &other)), (0, 1));
    flood[2..].iter().chain(&other).for_each(|write| shares.end_write(write, false, || NOW));
    assert!(shares.queue.is_empty() && shares.heavy_cost == 0);
}

#[test]
fn the_window_follows_the_latency_of_a_single_write() {
    let (mut shares, latency) = (Shares::new(1), Duration::from_millis(10));
    for _ in 0..50 {
        let write = shares.begin_write(POLITE, 0, NOW);
        shares.end_write(&write, true, || NOW + latency);
    }
    assert!(shares.window() > cost_of(latency) / 10 * 9);
}

#[test]
fn small_writes_that_are_slow_to_apply_go_one_at_a_time() {
    let (mut shares, took) = (beside_a_polite_client(), Duration::from_millis(20));
    shares.applied_slowly(POLITE, took, NOW);
    shares.applied_slowly(GREEDY, took, NOW);
    shares.applied_slowly(GREEDY, took, NOW);
    let (slow, polite) = (begin(&mut shares, GREEDY, 10, 0), begin(&mut shares, POLITE, 10, 0));
    assert_eq!((admitted(&shares, &slow), admitted(&shares, &polite)), (1, 10));
}

#[test]
fn reads_beyond_a_share_yield_until_the_bucket_has_drained() {
    let mut shares = beside_a_polite_client();
    assert!(shares.begin_read(GREEDY, NOW).is_none());
    shares.end_read(GREEDY, Duration::from_millis(5), NOW);
    assert!(shares.begin_read(GREEDY, NOW).is_some());
    assert!(shares.must_yield(GREEDY, NOW) && !shares.must_yield(GREEDY, NOW));
    assert!(shares.begin_read(POLITE, NOW).is_none());
    assert!(shares.begin_read(GREEDY, NOW + Duration::from_millis(50)).is_none());
}

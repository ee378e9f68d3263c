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
    assert_eq!((shares.excess, shares.load), (0, 0));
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
    assert!(shares.queue.is_empty() && shares.excess == 0);
}

/// Each answered caller writes again at once, as the workers of an API server do.
#[test]
fn no_write_of_equal_clients_waits_much_longer_than_the_others() {
    let (clients, callers) = (4, 200);
    let mut shares = beside_a_polite_client();
    let begin = |shares: &mut Shares, client, turn| (shares.begin_write(client, 1000, NOW), turn);
    let mut waiting: Vec<_> =
        (0..clients * callers).map(|caller| begin(&mut shares, ClientId(10 + caller % clients), 0)).collect();
    let (mut log, mut longest) = (VecDeque::new(), 0);
    for turn in 0..10 * clients * callers {
        log.extend(waiting.extract_if(.., |(write, _)| !shares.is_queued(write)));
        let (write, began) = log.pop_front().expect("the log is never idle");
        shares.end_write(&write, true, || NOW);
        longest = longest.max(turn - began);
        waiting.push(begin(&mut shares, write.client, turn));
    }
    assert!(longest <= clients * callers * 5 / 4, "a write waited for {longest} others");
}

proptest::proptest! {
    #[test]
    fn queued_writes_always_have_one_in_flight_to_wait_for(
        steps in proptest::collection::vec((0u64..4, 0u64..400_000, 0usize..100), 1..200),
    ) {
        let (mut shares, mut writes, mut now) = (beside_a_polite_client(), Vec::new(), NOW);
        for (client, bytes, ended) in steps {
            now += Duration::from_micros(bytes / 10);
            if ended < writes.len() * 5 {
                shares.end_write(&writes.remove(ended / 5), bytes % 2 == 0, || now);
            } else {
                writes.push(shares.begin_write(ClientId(client), bytes >> (ended % 8), now));
            }
            proptest::prop_assert!(writes.is_empty() || admitted(&shares, &writes) > 0);
        }
        writes.iter().for_each(|write| shares.end_write(write, false, || now));
        proptest::prop_assert!(shares.queue.is_empty() && shares.excess == 0 && shares.load == 0);
        proptest::prop_assert!(shares.sample.is_none());
        proptest::prop_assert!(shares.accounts.values().all(|it| it.cost == 0 && it.queued.is_empty()));
    }
}

/// A flood of small writes beside a client that only reads. Each batch takes `sync`, and `each` for every write in it. Returns the
/// size and the duration of the last batch.
fn flood(sync: Duration, each: Duration) -> (usize, Duration) {
    let (mut shares, mut now, mut last) = (beside_a_polite_client(), NOW, (0, Duration::ZERO));
    let mut writes = begin(&mut shares, GREEDY, 2000, 256);
    for _ in 0..300 {
        let batch: Vec<_> = writes.extract_if(.., |write| !shares.is_queued(write)).collect();
        last = (batch.len(), sync + each * batch.len() as u32);
        now += last.1;
        shares.begin_read(POLITE, now);
        batch.iter().for_each(|write| shares.end_write(write, true, || now));
        writes.extend(batch.iter().map(|_| shares.begin_write(GREEDY, 256, now)));
    }
    last
}

#[test]
fn a_slow_disk_does_not_lower_the_throughput_of_a_flood() {
    let (writes, took) = flood(Duration::from_millis(10), Duration::ZERO);
    assert!(writes as f64 / took.as_secs_f64() > 40_000.0, "{writes} writes in {took:?}");
}

#[test]
fn a_flood_does_not_open_its_own_window() {
    let sync = Duration::from_micros(500);
    let (writes, took) = flood(sync, Duration::from_micros(10));
    assert!(took < 3 * sync, "{writes} writes in {took:?}");
}

#[test]
fn small_writes_that_are_slow_to_apply_go_one_at_a_time() {
    let (mut shares, took) = (beside_a_polite_client(), Duration::from_millis(20));
    shares.applied_slowly(POLITE, took, 0, NOW);
    shares.applied_slowly(GREEDY, took, 0, NOW);
    shares.applied_slowly(GREEDY, took, 0, NOW);
    let (slow, polite) = (begin(&mut shares, GREEDY, 10, 0), begin(&mut shares, POLITE, 10, 0));
    assert_eq!((admitted(&shares, &slow), admitted(&shares, &polite)), (1, 10));
}

#[test]
fn queued_writes_follow_the_speed_of_those_before_them() {
    let (mut shares, took) = (beside_a_polite_client(), Duration::from_millis(20));
    let mut writes = begin(&mut shares, GREEDY, 1000, 0);
    let mut answer_all = |shares: &mut Shares, is_slow: bool| {
        let answered: Vec<_> = writes.extract_if(.., |write| !shares.is_queued(write)).collect();
        answered.iter().filter(|_| is_slow).for_each(|_| shares.applied_slowly(GREEDY, took, 0, NOW));
        answered.iter().for_each(|write| shares.end_write(write, true, || NOW));
        answered.len()
    };
    let full = answer_all(&mut shares, true);
    assert!(
        full as u64 == 2 * MIN_WINDOW / WRITE_COST && (0..10).all(|_| answer_all(&mut shares, true) == 1)
    );
    assert!((0..20).any(|_| answer_all(&mut shares, false) == full));
}

#[test]
fn only_a_large_write_rests_and_only_beside_a_light_client() {
    let rests = |mut shares: Shares, bytes| {
        let writes = begin(&mut shares, GREEDY, 1000, bytes);
        shares.rest(&writes[999], NOW).is_some()
    };
    assert!(rests(beside_a_polite_client(), 1 << 20));
    assert!(!rests(beside_a_polite_client(), 300 << 10) && !rests(Shares::new(1), 1 << 20));
}

#[test]
fn only_work_that_was_done_beside_a_light_client_leaves_a_debt() {
    let debts = |mut shares: Shares, ms, put_bytes| {
        shares.applied_slowly(GREEDY, Duration::from_millis(ms), put_bytes, NOW);
        assert_eq!(shares.debt(POLITE, NOW), None);
        [0, 200, 1000]
            .map(|ms| shares.debt(GREEDY, NOW + Duration::from_millis(ms)).map(|debt| debt.as_millis()))
    };
    assert_eq!(debts(beside_a_polite_client(), 1, 20_480_000), [Some(160), Some(0), None]);
    assert_eq!(debts(beside_a_polite_client(), 5000, 0), [Some(1000), Some(800), Some(0)]);
    assert_eq!(debts(beside_a_polite_client(), 1, 1 << 20), [None; 3]);
    assert_eq!(debts(Shares::new(1), 5000, 0), [None; 3]);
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

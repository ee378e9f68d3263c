//! Choices of a leader that the runs do not force: their partitions are never partial, and their disks seldom
//! all slow.

use oxetcd_autopilot::{Action, Answer, Limits, Listed, Progress, Reconciler, Report, Round, Running};
use oxetcd_leadership::{DiskMonitor, SlowLeader, Successor};
use std::time::Duration;

/// To whom member 1 transfers its leadership within a minute, given each member's priority, sync latency and connected
/// peers.
fn successor(members: [(i64, u64, &[u64]); 3]) -> Option<u64> {
    first_transfer(members, |_| true).map(|(to, _)| to)
}

/// As [`successor`], but also returns the second of the transfer. The followers keep up only in the seconds for which
/// `keep_up` holds.
fn first_transfer(members: [(i64, u64, &[u64]); 3], keep_up: fn(u64) -> bool) -> Option<(u64, u64)> {
    let listed = |id| Listed { id, peer_urls: vec![format!("http://m{id}")], ..Listed::default() };
    let answer = |(id, (priority, sync_ms, connected)): (u64, (i64, u64, &[u64]))| {
        let members = (1..=3).map(listed).collect();
        let sync_ms = Some(sync_ms);
        let connected = connected.to_vec();
        let running =
            Some(Running { members, priority, sync_ms, connected, applied: 1, ..Running::default() });
        Answer { url: format!("http://m{id}"), report: Report { id, running, ..Report::default() } }
    };
    let answers: Vec<Answer> = (1..).zip(members).map(answer).collect();
    let own = answers[0].report.running.as_ref()?;
    let mut reconciler = Reconciler::new(Limits { max_learners: 1, remove_after: None, founders: 3 });
    (0..60).find_map(|second| {
        let now = Duration::from_secs(second);
        let matched = u64::from(keep_up(second));
        let progress = (1..=3).map(|id| (id, Progress { matched, is_connected: true })).collect();
        match reconciler.decide(&Round { now, id: 1, own, progress: &progress, answers: &answers }) {
            Ok(Some(Action::Transfer(to, _))) => Some((to, second)),
            _ => None,
        }
    })
}

#[test]
fn a_successor_reaches_every_member_that_the_leader_reaches() {
    assert_eq!(successor([(0, 5, &[2, 3]), (1, 5, &[1, 3]), (0, 5, &[1, 2])]), Some(2));
    assert_eq!(successor([(0, 5, &[2, 3]), (1, 5, &[1]), (0, 5, &[1])]), None);
}

#[test]
fn an_arbiter_transfers_the_leadership_once_a_server_has_kept_up_for_two_rounds() {
    let members = |leader, follower| [(leader, 5, &[2][..]), (follower, 5, &[1]), (-9, 5, &[])];
    assert_eq!(first_transfer(members(-1, 0), |second| second >= 20), Some((2, 21)));
    assert_eq!(first_transfer(members(-1, 0), |second| second % 2 == 0), None);
    // Every other transfer waits ten seconds, and none leads to an arbiter from a server.
    assert_eq!(first_transfer(members(0, 1), |second| second >= 20), Some((2, 30)));
    assert_eq!(first_transfer(members(-2, -1), |second| second >= 20), Some((2, 30)));
    assert_eq!(first_transfer(members(0, -1), |_| true), None);
}

/// The round in which a leader transfers its leadership, given the latency of its syncs and of a follower's in each round.
/// 0 is no sync.
fn round_of_handover(leader_ms: &[u64], follower_ms: &[u64], round_trip_ms: u64) -> Option<usize> {
    let observed = |rounds: &[u64]| {
        let mut disk = DiskMonitor::default();
        let mut total_ms = 0;
        let mut count = 0;
        for sync_ms in [1; 5].iter().chain(rounds) {
            total_ms += sync_ms;
            count += u64::from(*sync_ms > 0);
            disk.observe(Duration::from_millis(total_ms), count);
        }
        disk
    };
    let mut rule = SlowLeader::default();
    (1..=leader_ms.len()).find(|&round| {
        let sync_ms = observed(&follower_ms[..round]).sync_ms().unwrap();
        let follower = Successor { id: 2, sync_ms, round_trip_ms, priority: 0 };
        observed(&leader_ms[..round])
            .sustained_ms()
            .is_some_and(|own_ms| rule.decide(own_ms, &[follower]).is_some())
    })
}

#[test]
fn a_slow_leader_yields_to_a_voter_that_is_four_times_faster_with_its_round_trip() {
    for (leader_ms, follower_ms, round_trip_ms, yields) in [
        (100, 1, 0, true),
        (99, 1, 0, false),
        (300, 25, 50, true),
        (300, 25, 51, false),
        (300, 26, 50, false),
        (900, 99, 0, true),
        (900, 100, 0, false),
    ] {
        let round = round_of_handover(&[leader_ms; 9], &[follower_ms; 9], round_trip_ms);
        assert_eq!(round, yields.then_some(5), "{leader_ms} {follower_ms} {round_trip_ms}");
    }
}

#[test]
fn only_sustained_slowness_moves_the_leader() {
    assert_eq!(round_of_handover(&[900, 900, 900, 900, 1, 1, 1], &[1; 7], 0), None);
    assert_eq!(round_of_handover(&[900, 900, 900, 0, 0, 0, 0], &[1; 7], 0), None);
    assert_eq!(round_of_handover(&[900, 900, 900, 0, 900, 0, 900], &[1; 7], 0), Some(7));
}

#[test]
fn nothing_moves_if_all_disks_are_slow() {
    // The follower measures the slowness two rounds late, and the recovery two rounds early.
    let leader_ms = [&[400; 9][..], &[1; 5]].concat();
    let follower_ms = [&[1; 2][..], &[400; 5], &[1; 7]].concat();
    assert_eq!(round_of_handover(&leader_ms, &follower_ms, 0), None);
}

#[test]
fn a_pin_and_a_demotion_last_ten_minutes() {
    let mut disk = DiskMonitor::default();
    let at = Duration::from_secs;
    disk.pin_leader(at(5));
    disk.demote(at(6));
    let states = [604, 605, 606].map(|now| (disk.is_leader_pinned(at(now)), disk.is_demoted(at(now))));
    assert_eq!(states, [(true, true), (false, true), (false, false)]);
}

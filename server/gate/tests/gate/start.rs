//! The check of a starting member.

use crate::scripted::*;
use oxetcd_gate::{CURRENT, Host, NO_RECORDS, Rank, Refusal, Sample, StartCheck, Stop};
use std::pin::pin;

const DIFFERS: Stop = Stop::Refused(Refusal::DiffersFromMajority);

fn start(host: &Scripted) -> Result<StartCheck, Stop> {
    host.run(host.gate(None).check_start(host)).unwrap()
}

fn joined(host: &Scripted, check: StartCheck) -> Result<StartCheck, Stop> {
    host.run(host.gate(None).check_joined(host, check)).unwrap()
}

#[test]
fn a_start_goes_on_unless_a_voter_differs_and_no_majority_agrees() {
    let learner = Script { is_learner: true, ..has(DAMAGED) };
    let cases: &[(&[Script], _, _)] = &[
        (&[], Ok(StartCheck::Hashed), ""),
        (&[learner], Ok(StartCheck::Hashed), ""),
        (&[has(DAMAGED), has(SAME)], Ok(StartCheck::Hashed), ""),
        (&[has(LAGGING), has(COMPACTED)], Ok(StartCheck::Unconfirmed), ""),
        (&[has(Sample { compact_revision: 4, ..DAMAGED }); 2], Ok(StartCheck::Unconfirmed), ""),
        (&[has(DAMAGED); 2], Err(DIFFERS), "DiffersFromMajority"),
        (&[has(DAMAGED), FROZEN], Err(Stop::NoMajority), "Disputed"),
        (&[has(DAMAGED)], Err(Stop::NoMajority), ""),
        (&[has(DAMAGED), has(DAMAGED), has(SAME)], Err(Stop::NoMajority), ""),
    ];
    for (number, (peers, result, effects)) in cases.iter().enumerate() {
        let host = Scripted::beside(peers);
        assert_eq!((start(&host), &*host.effects()), (*result, *effects), "case {number}");
    }
}

#[test]
fn a_start_compares_nothing_if_it_is_turned_off_empty_or_refused() {
    let [mut off, empty, refused] = [(); 3].map(|()| Scripted::beside(&[has(DAMAGED); 2]));
    off.settings.is_enabled = false;
    empty.members.lock().insert(1, has(Sample { revision: 1, ..SAME }));
    for (host, refusal) in [(off, None), (empty, None), (refused, Some(Refusal::DiffersFromMajority))] {
        assert_eq!(host.run(host.gate(refusal).check_start(&host)), Some(Ok(StartCheck::Finished)));
        assert_eq!(joined(&host, StartCheck::Finished), Ok(StartCheck::Finished));
        assert_eq!(*host.requests.lock(), []);
    }
}

#[test]
fn a_start_waits_for_a_frozen_peer_only_in_a_dispute() {
    let host = Scripted::beside(&[has(LAGGING), FROZEN]);
    assert_eq!(start(&host), Ok(StartCheck::Unconfirmed));
    assert!(host.now() < 2 * SECOND);

    let host = Scripted::beside(&[has(DAMAGED), FROZEN]);
    let gate = host.gate(None);
    let mut check = pin!(gate.check_start(&host));
    assert_eq!(host.run_for(9 * SECOND, &mut check), None);
    assert!(host.requests.lock().contains(&(3, 9)));
    host.members.lock().insert(3, has(SAME));
    assert_eq!(host.run(check), Some(Ok(StartCheck::Hashed)));

    let slow = Scripted { scan_time: 11 * SECOND, ..Scripted::beside(&[has(DAMAGED), FROZEN]) };
    assert_eq!(start(&slow), Err(Stop::NoMajority));
    assert!(slow.requests.lock().contains(&(3, 9)), "it is asked however late");
}

#[test]
fn rounds_pause_for_four_scans() {
    let rounds = |scan_time| {
        let host = Scripted { scan_time, ..Scripted::beside(&[has(DAMAGED), has(LAGGING)]) };
        assert_eq!(start(&host), Err(Stop::NoMajority));
        host.requests.lock().len() / 2
    };
    assert_eq!(rounds(SECOND), 3);
    assert!(rounds(SECOND / 100) > 40);
    let incomparable = has(oxetcd_gate::Sample { compact_revision: 5, ..DAMAGED });
    let host = Scripted { scan_time: 20 * SECOND, ..Scripted::beside(&[incomparable; 2]) };
    assert_eq!(host.run(host.gate(None).is_confirmed_by_ours(&host)), None);
    assert_eq!(host.scans.lock().len(), 2);
}

#[test]
fn an_idle_compacted_store_is_compared_despite_cached_hashes() {
    let idle = |hash| has(Sample { hash, compact_revision: 9, revision: 9 });
    let caching = Script { cached: Some(Sample { hash: 1, compact_revision: 3, revision: 9 }), ..idle(7) };
    let busy = Script {
        cached: Some(Sample { hash: 1, compact_revision: 3, revision: 12 }),
        ..has(Sample { revision: 12, ..idle(8).data })
    };
    for (own, peer, result, scans) in [
        (idle(7), caching, Ok(StartCheck::Hashed), true),
        (caching, idle(7), Ok(StartCheck::Hashed), false),
        (
            caching,
            Script { cached: None, data: Sample { revision: 12, ..idle(7).data }, ..busy },
            Ok(StartCheck::Hashed),
            false,
        ),
        (idle(8), caching, Err(DIFFERS), true),
        (Script { moves_on: true, ..caching }, idle(7), Ok(StartCheck::Unconfirmed), false),
        (idle(7), Script { moves_on: true, ..caching }, Ok(StartCheck::Unconfirmed), true),
        (idle(7), idle(7), Ok(StartCheck::Hashed), false),
        (idle(7), busy, Ok(StartCheck::Unconfirmed), false),
    ] {
        let host = Scripted::beside(&[peer; 2]);
        host.members.lock().insert(1, own);
        assert_eq!((start(&host), host.requests.lock().contains(&(2, CURRENT))), (result, scans));
    }
}

#[test]
fn official_followers_are_asked_first_and_only_up_to_a_majority() {
    let ranked = |rank, data| Script { rank, ..has(data) };
    let asked = |peers: &[Script]| {
        let host = Scripted::beside(peers);
        assert_eq!(start(&host), Ok(StartCheck::Hashed));
        Vec::from_iter(host.requests.lock().iter().map(|(peer, _)| *peer))
    };
    let [leader, follower] = [Rank::OfficialLeader, Rank::OfficialFollower];
    assert_eq!(asked(&[ranked(leader, SAME), ranked(follower, SAME)]), [3]);
    assert_eq!(asked(&[ranked(leader, SAME), ranked(follower, LAGGING)]), [3, 2]);
    assert_eq!(asked(&[ranked(follower, SAME), has(SAME)]), [3]);
    assert_eq!(asked(&[has(SAME), has(SAME)]), [2]);
}

#[test]
fn after_joining_another_revision_is_no_lag() {
    let ahead = Sample { revision: 10, ..SAME };
    for (peer, check) in
        [(LAGGING, StartCheck::Unconfirmed), (LAGGING, StartCheck::Hashed), (ahead, StartCheck::Hashed)]
    {
        assert_eq!(joined(&Scripted::beside(&[has(peer); 2]), check), Err(DIFFERS));
        assert_eq!(joined(&Scripted::beside(&[leaderless(peer); 2]), check), Ok(check));
    }
    let compacted = Scripted::beside(&[has(COMPACTED); 2]);
    assert_eq!(
        joined(&compacted, StartCheck::Unconfirmed),
        Err(DIFFERS),
        "as after a restore with a larger bump"
    );
    let host = Scripted::beside(&[has(ahead); 2]);
    host.members.lock().insert(1, leaderless(SAME));
    assert_eq!(joined(&host, StartCheck::Hashed), Ok(StartCheck::Hashed));
}

#[test]
fn a_dispute_after_joining_raises_the_alarm() {
    for peers in [&[has(DAMAGED)][..], &[has(DAMAGED), FROZEN]] {
        let host = Scripted::beside(peers);
        assert_eq!(
            (joined(&host, StartCheck::Unconfirmed), &*host.effects()),
            (Ok(StartCheck::Unconfirmed), "alarm")
        );
        assert_eq!(host.now() >= 10 * SECOND, peers.len() == 2);
    }
}

#[test]
fn a_large_store_is_hashed_while_it_serves_unless_that_was_requested() {
    let mut host = Scripted { is_large: true, ..Scripted::beside(&[has(DAMAGED); 2]) };
    assert_eq!(start(&host), Ok(StartCheck::Deferred));
    assert_eq!(joined(&host, StartCheck::Deferred), Ok(StartCheck::Deferred));
    assert_eq!(joined(&host, StartCheck::Hashed), Ok(StartCheck::Finished));
    assert_eq!(host.run(host.gate(None).finish_check(&host, StartCheck::Hashed)), Some(Ok(())));
    assert!(host.requests.lock().iter().all(|(_, revision)| *revision == NO_RECORDS));
    assert_eq!(host.run(host.gate(None).finish_check(&host, StartCheck::Deferred)), Some(Err(DIFFERS)));
    host.settings.is_requested = true;
    assert_eq!(start(&host), Err(DIFFERS));
}

#[test]
fn background_rounds_grow_rare_and_end_with_a_confirmation_or_a_compaction() {
    let incomparable = has(Sample { compact_revision: 4, ..DAMAGED });
    let mut host = Scripted::beside(&[incomparable; 2]);
    assert_eq!(host.run(host.gate(None).finish_check(&host, StartCheck::Unconfirmed)), None);
    assert_eq!(host.run(host.gate(None).is_confirmed_by_ours(&host)), None);
    assert_eq!(host.requests.lock().len(), 2 * (9 + 10));
    host.gives_up = true;
    assert_eq!(host.run(host.gate(None).finish_check(&host, StartCheck::Unconfirmed)), Some(Ok(())));
    assert_eq!(host.run(host.gate(None).is_confirmed_by_ours(&host)), Some(false));

    let official = Script { rank: Rank::OfficialFollower, ..has(SAME) };
    for (peer, result) in [(official, None), (has(SAME), Some(true)), (has(DAMAGED), Some(false))] {
        let host = Scripted::beside(&[official, peer]);
        assert_eq!(host.run(host.gate(None).is_confirmed_by_ours(&host)), result);
    }
}

#[test]
fn a_comparison_of_revisions_scans_nothing() {
    let official = Script { rank: Rank::OfficialFollower, ..has(Sample { compact_revision: -1, ..SAME }) };
    let host = Scripted::beside(&[official; 2]);
    assert_eq!(joined(&host, StartCheck::Hashed), Ok(StartCheck::Finished));
    assert_eq!(*host.scans.lock(), [NO_RECORDS]);
}

#[test]
fn a_dispute_that_a_lagging_voter_has_ended_is_checked_again_after_joining() {
    let host = Scripted::beside(&[leaderless(LAGGING), FROZEN]);
    let gate = host.gate(Some(Refusal::Disputed));
    let check = host.run(gate.check_start(&host)).unwrap().unwrap();
    assert_eq!(host.run(gate.open(&host)), Some(Ok(())));
    host.members.lock().extend([(2, has(DAMAGED)), (3, has(DAMAGED))]);
    assert_eq!(host.run(gate.check_joined(&host, check)), Some(Err(DIFFERS)));
}

#[test]
fn a_learner_that_differs_stops_itself_and_raises_no_alarm() {
    for (third, result, effects) in
        [(has(DAMAGED), Err(DIFFERS), "DiffersFromMajority"), (FROZEN, Ok(()), ""), (has(SAME), Ok(()), "")]
    {
        let host = Scripted::beside(&[has(DAMAGED), third]);
        host.members.lock().insert(1, Script { is_learner: true, ..has(SAME) });
        assert_eq!((host.run(host.gate(None).check_again(&host)), &*host.effects()), (Some(result), effects));
    }
}

#[test]
fn an_official_hash_of_an_emptied_store_proves_no_difference() {
    for (rank, is_emptied, result) in [
        (Rank::OfficialFollower, true, Ok(StartCheck::Unconfirmed)),
        (Rank::OfficialFollower, false, Err(DIFFERS)),
        (Rank::Ours, true, Err(DIFFERS)),
    ] {
        let host = Scripted { is_emptied, ..Scripted::beside(&[Script { rank, ..has(DAMAGED) }; 2]) };
        assert_eq!(start(&host), result);
    }
}

#[test]
fn a_sole_voter_does_not_outvote_its_learner() {
    let host = Scripted::beside(&[has(DAMAGED)]);
    host.members.lock().insert(1, Script { is_learner: true, ..has(SAME) });
    assert_eq!((start(&host), &*host.effects()), (Err(Stop::NoMajority), ""));
    assert_eq!((host.run(host.gate(None).check_again(&host)), &*host.effects()), (Some(Ok(())), "alarm"));
}

#[test]
fn a_restored_peer_that_runs_etcd_gets_the_alarm_for_another_revision() {
    let official = |script| Script { rank: Rank::OfficialFollower, ..script };
    // The peer, whether its check is complete, and the effects.
    let cases = [
        (official(has(SAME)), true, ""),
        (official(has(LAGGING)), true, "alarm for 2"),
        (official(has(COMPACTED)), true, "alarm for 2"),
        (official(leaderless(LAGGING)), false, ""),
        (FROZEN, false, ""),
        // A member that runs oxetcd stops itself.
        (has(LAGGING), true, ""),
    ];
    for (number, (peer, is_complete, effects)) in cases.into_iter().enumerate() {
        let host = Scripted::beside(&[peer, has(SAME)]);
        let peer = host.other_voters().0.remove(0);
        let checked = host.run(host.gate(None).check_restored_peer(&host, &peer));
        assert_eq!((checked == Some(true), &*host.effects()), (is_complete, effects), "case {number}");
    }
}

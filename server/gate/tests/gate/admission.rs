//! Whose messages pass, and how a refusal ends.

use crate::scripted::*;
use oxetcd_consensus::raftpb::{
    Message,
    MessageType::{self, MsgApp, MsgAppResp, MsgHeartbeat, MsgSnap, MsgVote},
};
use oxetcd_gate::{Gate, Host, NO_RECORDS, Position, Rank, Refusal, Sample, Stop};
use std::{pin::pin, time::Duration};

const OTHER_HISTORY: Option<Result<bool, Stop>> = Some(Err(Stop::Refused(Refusal::OtherHistory)));
const PASSES: Option<Result<bool, Stop>> = Some(Ok(true));
const IS_DROPPED: Option<Result<bool, Stop>> = Some(Ok(false));

fn message(kind: MessageType, from: u64) -> Message {
    Message { r#type: Some(kind.into()), from: Some(from), ..Message::default() }
}

/// Whether a message is delivered; `None` if the gate still waits.
fn passes_at(gate: &Gate, host: &Scripted, kind: MessageType, from: u64) -> Option<Result<bool, Stop>> {
    let admitted = match gate
        .receive(message(kind, from), host.now(), &|id| host.members().iter().any(|it| it.id == id))
    {
        Some(sender) => host.run(gate.admit(host, sender))?,
        None => Ok(()),
    };
    Some(admitted.map(|()| host.delivered.lock().pop().is_some()))
}

fn passes(host: &Scripted, kind: MessageType, from: u64) -> Option<Result<bool, Stop>> {
    passes_at(&host.gate(None), host, kind, from)
}

#[test]
fn a_peer_passes_unless_it_is_shown_to_differ() {
    for peer in [has(SAME), has(COMPACTED), leaderless(LAGGING), FROZEN] {
        for kind in [MsgVote, MsgHeartbeat] {
            let host = Scripted::beside(&[peer, has(DAMAGED)]);
            assert_eq!(passes(&host, kind, 2), PASSES);
            assert!(host.requests.lock().iter().all(|(peer, _)| *peer == 2));
        }
    }
}

#[test]
fn a_peer_that_differs_passes_only_as_the_leader_of_a_majority_that_agrees() {
    assert_eq!(passes(&Scripted::beside(&[has(DAMAGED), has(SAME)]), MsgHeartbeat, 2), PASSES);
    assert_eq!(passes(&Scripted::beside(&[has(DAMAGED), has(SAME)]), MsgVote, 2), IS_DROPPED);
    assert_eq!(passes(&Scripted::beside(&[has(DAMAGED)]), MsgHeartbeat, 2), IS_DROPPED);
    let leading_learner = Script { is_learner: true, ..has(DAMAGED) };
    assert_eq!(passes(&Scripted::beside(&[leading_learner, FROZEN]), MsgHeartbeat, 2), IS_DROPPED);
}

#[test]
fn a_majority_that_has_lost_writes_is_refused_without_a_hash() {
    let wiped = Script { remembers: false, ..has(COMPACTED) };
    for (peer, is_large) in [(has(LAGGING), false), (has(LAGGING), true), (wiped, false), (wiped, true)] {
        let host = Scripted { is_large, ..Scripted::beside(&[peer; 2]) };
        assert_eq!((passes(&host, MsgHeartbeat, 2), &*host.effects()), (OTHER_HISTORY, "OtherHistory"));
        assert_eq!(host.requests.lock().iter().all(|(_, revision)| *revision == NO_RECORDS), is_large);
    }
    let unpublished = Script { has_served: false, ..wiped };
    assert_eq!(passes(&Scripted::beside(&[unpublished; 2]), MsgHeartbeat, 2), OTHER_HISTORY);
    let host = Scripted::beside(&[wiped; 2]);
    host.members.lock().insert(1, Script { has_served: false, ..has(SAME) });
    assert_eq!(passes(&host, MsgHeartbeat, 2), PASSES);
}

#[test]
fn a_majority_that_was_restored_from_the_same_records_is_refused() {
    let host = Scripted::beside(&[Script { remembers: false, ..has(SAME) }; 2]);
    assert_eq!(passes(&host, MsgHeartbeat, 2), OTHER_HISTORY);
    assert!(host.requests.lock().iter().all(|(_, revision)| *revision != NO_RECORDS));
}

#[test]
fn a_candidate_that_lags_is_compared_at_its_own_revision() {
    let other = Sample { hash: 8, ..LAGGING };
    for (data, is_large, outcome) in [
        (other, false, IS_DROPPED),
        (other, true, PASSES),
        (Sample { compact_revision: 2, ..other }, false, PASSES),
    ] {
        let host = Scripted { is_large, ..Scripted::beside(&[leaderless(data)]) };
        assert_eq!(passes(&host, MsgVote, 2), outcome);
    }
}

#[test]
fn an_unknown_leader_is_judged_by_the_voters_and_a_newcomer_is_not_compared() {
    assert_eq!(passes(&Scripted::beside(&[has(LAGGING); 2]), MsgHeartbeat, 9), OTHER_HISTORY);
    assert_eq!(passes(&Scripted::beside(&[has(COMPACTED); 2]), MsgHeartbeat, 9), PASSES);
    let host = Scripted::beside(&[
        Script { has_served: false, ..has(DAMAGED) },
        Script { is_learner: true, ..has(DAMAGED) },
    ]);
    assert_eq!([2, 3, 9].map(|from| passes(&host, MsgAppResp, from)), [PASSES; 3]);
    assert_eq!(*host.requests.lock(), []);
}

#[test]
fn fresh_data_and_a_disabled_check_admit_everyone() {
    let [mut fresh, mut off] = [(); 2].map(|()| Scripted::beside(&[has(DAMAGED); 2]));
    (fresh.applied_term, off.settings.is_enabled) = (1, false);
    assert_eq!([fresh, off].map(|host| passes(&host, MsgHeartbeat, 2)), [PASSES; 2]);
}

#[test]
fn a_lagging_peer_gets_as_long_to_read_as_its_role_allows() {
    let outcomes = |read_ms, remembers| {
        let peer = Script { read_time: Duration::from_millis(read_ms), remembers, ..has(LAGGING) };
        let host = Scripted::beside(&[peer; 2]);
        let gate = host.gate(None);
        let as_voter = passes_at(&gate, &host, MsgVote, 2);
        let as_new_leader =
            if as_voter == PASSES { passes_at(&gate, &host, MsgHeartbeat, 2) } else { as_voter };
        [as_voter, as_new_leader, passes(&host, MsgHeartbeat, 2)].map(|outcome| outcome == PASSES)
    };
    assert_eq!(outcomes(200, true), [false, false, false]);
    assert_eq!(outcomes(400, true), [true, false, false]);
    assert_eq!(outcomes(600, true), [true, true, false]);
    assert_eq!(outcomes(3100, true), [true, true, true]);
    assert_eq!(outcomes(2900, false), [false, false, false]);

    let replaying = Script { read_time: SECOND, remembers: false, has_served: false, ..has(LAGGING) };
    let host = Scripted::beside(&[replaying; 2]);
    let gate = host.gate(None);
    assert_eq!([MsgVote, MsgHeartbeat].map(|kind| passes_at(&gate, &host, kind, 2)), [PASSES; 2]);
}

#[test]
fn a_candidate_with_the_same_records_is_compared_once() {
    let host = Scripted::beside(&[has(SAME); 2]);
    let gate = host.gate(None);
    assert_eq!([MsgVote, MsgHeartbeat].map(|kind| passes_at(&gate, &host, kind, 2)), [PASSES; 2]);
    assert_eq!(host.requests.lock().len(), 1);
}

#[test]
fn an_official_leader_is_not_asked_if_a_majority_agrees() {
    for (data, kind, is_asked) in
        [(SAME, MsgHeartbeat, false), (COMPACTED, MsgHeartbeat, true), (SAME, MsgVote, true)]
    {
        let follower = Script { rank: Rank::OfficialFollower, ..has(data) };
        let host = Scripted::beside(&[Script { rank: Rank::OfficialLeader, ..has(SAME) }, follower]);
        assert_eq!(passes(&host, kind, 2), PASSES);
        assert_eq!(host.requests.lock().contains(&(2, 9)), is_asked);
    }
}

#[test]
fn a_slow_comparison_admits_and_an_official_peer_gets_longer() {
    for (rank, scan_s, outcome) in
        [(Rank::Ours, 5, IS_DROPPED), (Rank::Ours, 7, PASSES), (Rank::OfficialFollower, 17, IS_DROPPED)]
    {
        let host =
            Scripted { scan_time: scan_s * SECOND, ..Scripted::beside(&[Script { rank, ..has(DAMAGED) }]) };
        assert_eq!(passes(&host, MsgVote, 2), outcome);
    }
}

#[test]
fn a_dispute_closes_the_gate_until_the_silent_voter_decides() {
    let outvoted = Err(Stop::Refused(Refusal::DiffersFromMajority));
    for (third, result, effects) in
        [(SAME, Ok(()), "Disputed lift alarm for 2"), (DAMAGED, outvoted, "Disputed DiffersFromMajority")]
    {
        let host = Scripted::beside(&[has(DAMAGED), FROZEN]);
        let gate = host.gate(None);
        let mut admitted =
            pin!(gate.admit(&host, gate.receive(message(MsgHeartbeat, 2), host.now(), &|_| true).unwrap()));
        assert_eq!(host.run_for(100 * SECOND, &mut admitted), None);
        assert_eq!(gate.receive(message(MsgVote, 3), host.now(), &|_| true), None);
        host.members.lock().insert(3, has(third));
        assert_eq!((host.run(admitted), &*host.effects()), (Some(result), effects));
        assert_eq!(
            (gate.refusal().is_none(), host.delivered.lock().len()),
            (result.is_ok(), usize::from(result.is_ok()))
        );
    }
}

#[test]
fn a_refusal_ends_only_with_a_majority_and_waits_only_for_silent_voters() {
    for refusal in Refusal::OF_DATA {
        let open =
            |host: Scripted| host.run(host.gate(Some(refusal)).open(&host)).map(|opened| opened.is_ok());
        assert_eq!(open(Scripted::beside(&[has(DAMAGED), has(SAME)])), Some(true));
        assert_eq!(open(Scripted { is_large: true, ..Scripted::beside(&[has(DAMAGED); 2]) }), Some(false));
        assert_eq!(open(Scripted { can_lift: false, ..Scripted::beside(&[has(SAME); 2]) }), Some(false));
        assert_eq!(open(Scripted::beside(&[])), Some(false));
        assert_eq!(open(Scripted::beside(&[has(COMPACTED); 2])), Some(false));
        assert_eq!(open(Scripted::beside(&[has(COMPACTED), FROZEN])), None);
        assert_eq!(open(Scripted::beside(&[has(DAMAGED), has(DAMAGED), has(DAMAGED), FROZEN])), Some(false));
        // A peer that lags may need this member to catch up, but outweighs no majority.
        assert_eq!(open(Scripted::beside(&[leaderless(LAGGING); 2])), Some(refusal == Refusal::Disputed));
        assert_eq!(open(Scripted::beside(&[leaderless(Sample { hash: 8, ..LAGGING }); 2])), Some(false));
        let host = Scripted::beside(&[leaderless(Sample { revision: 1, compact_revision: -1, ..SAME }); 2]);
        host.members.lock().insert(1, has(Sample { compact_revision: -1, ..SAME }));
        assert_eq!(open(host), Some(false));
    }
}

#[test]
fn a_waiting_member_asks_ever_more_rarely_up_to_a_limit() {
    let host = Scripted::beside(&[FROZEN; 2]);
    assert_eq!(
        host.run_for(1000 * SECOND, pin!(host.gate(Some(Refusal::DiffersFromMajority)).open(&host))),
        None
    );
    // A round takes 31 s, and the longest pause 5.
    assert_eq!(host.requests.lock().len() / 2, 29);
}

#[test]
fn a_refused_member_tells_its_hash_only_to_a_gate_and_an_outvoted_one_to_nobody() {
    let tells = |refusal| {
        [false, true].map(|is_for_gate| Scripted::beside(&[]).gate(refusal).serves_hash(is_for_gate))
    };
    assert_eq!(tells(None), [true, true]);
    assert_eq!(Refusal::OF_DATA.map(Some).map(tells), [[false, true], [false, true], [false, false]]);
}

#[test]
fn a_later_dispute_does_not_weaken_a_refusal() {
    let host = Scripted::beside(&[has(DAMAGED); 2]);
    let gate = host.gate(None);
    let [first, second] =
        [2, 3].map(|from| gate.receive(message(MsgVote, from), host.now(), &|_| true).unwrap());
    assert!(host.run(gate.admit(&host, first)).unwrap().is_err());
    host.members.lock().insert(2, FROZEN);
    assert_eq!(host.run(gate.admit(&host, second)), None);
    assert_eq!(gate.refusal(), Some(Refusal::DiffersFromMajority));
}

#[test]
fn a_damaged_leader_is_reported_and_sends_entries_but_no_snapshot() {
    let host = Scripted::beside(&[has(DAMAGED), has(SAME)]);
    let gate = host.gate(None);
    let sent = [MsgApp, MsgSnap, MsgApp].map(|kind| passes_at(&gate, &host, kind, 2));
    assert_eq!((sent, &*host.effects()), ([PASSES, IS_DROPPED, IS_DROPPED], "alarm for 2"));
    // A compaction hides the damage, and only an equal hash clears it.
    for (data, outcome) in [(COMPACTED, IS_DROPPED), (SAME, PASSES)] {
        host.members.lock().insert(2, has(data));
        *host.clock.lock() += 3 * SECOND;
        assert_eq!(passes_at(&gate, &host, MsgSnap, 2), outcome);
    }
}

#[test]
fn a_leader_that_has_lost_writes_is_dropped_although_a_majority_agrees() {
    let host = Scripted::beside(&[has(LAGGING), has(SAME)]);
    assert_eq!((passes(&host, MsgHeartbeat, 2), &*host.effects()), (IS_DROPPED, ""));
}

#[test]
fn a_majority_with_a_higher_revision_and_an_earlier_log_is_refused() {
    for (index, term, outcome) in [(20, 5, PASSES), (19, 5, OTHER_HISTORY), (20, 4, OTHER_HISTORY)] {
        let restored = Script { position: Position { index, term }, ..has(COMPACTED) };
        let host = Scripted { applied_term: 5, ..Scripted::beside(&[restored; 2]) };
        assert_eq!(passes(&host, MsgHeartbeat, 2), outcome);
    }
}

#[test]
fn a_voter_that_lacks_only_entries_confirms_the_records_without_a_leader() {
    let behind = Script { position: Position { index: 19, term: 2 }, ..leaderless(SAME) };
    let host = Scripted::beside(&[behind; 2]);
    assert_eq!(host.run(host.gate(Some(Refusal::DiffersFromMajority)).open(&host)), Some(Ok(())));
}

#[test]
fn a_candidate_that_lacks_more_revisions_than_entries_gets_no_vote() {
    // This member has revision 1000 at index 20.
    let bumped = has(Sample { hash: 7, compact_revision: 999, revision: 1000 });
    let bumped = Script { position: Position { index: 20, term: 2 }, ..bumped };
    for (rank, revision, index, outcome) in [
        (Rank::Ours, 995, 15, PASSES),
        (Rank::Ours, 994, 15, IS_DROPPED),
        (Rank::Ours, 999, 80, IS_DROPPED),
        (Rank::Ours, 1, 0, PASSES),
        (Rank::OfficialFollower, 980, 80, PASSES),
        (Rank::OfficialFollower, 979, 80, IS_DROPPED),
    ] {
        let position = Position { index, term: 2 };
        let candidate = Script { rank, position, ..leaderless(Sample { revision, ..SAME }) };
        let host = Scripted::beside(&[candidate, bumped]);
        host.members.lock().insert(1, bumped);
        assert_eq!(passes(&host, MsgVote, 2), outcome, "revision {revision} at index {index}");
    }
}

#[test]
fn an_unlisted_peer_must_have_heard_of_every_member() {
    for kind in [MsgVote, MsgHeartbeat] {
        for (missing, outcome) in [(&[][..], PASSES), (&[(2, true)], PASSES), (&[(2, false)], IS_DROPPED)] {
            let host = Scripted {
                unlisted: vec![3],
                missing: missing.iter().copied().collect(),
                ..Scripted::beside(&[FROZEN, has(COMPACTED)])
            };
            assert_eq!(passes(&host, kind, 3), outcome);
        }
        let host = Scripted { unlisted: vec![3], ..Scripted::beside(&[has(SAME), has(DAMAGED)]) };
        assert_eq!(passes(&host, kind, 3), IS_DROPPED);
    }
    // A newcomer that does not list itself yet is still replaying the log.
    let missing = [(2, false), (3, false)].into();
    let host = Scripted { unlisted: vec![3], missing, ..Scripted::beside(&[has(SAME); 2]) };
    assert_eq!(passes(&host, MsgVote, 3), PASSES);
}

#[test]
fn a_sole_voter_compares_an_unlisted_peer_as_soon_as_it_has_added_a_member() {
    for applied_term in [1, 2] {
        let mut host = Scripted { applied_term, unlisted: vec![2], ..Scripted::beside(&[has(DAMAGED)]) };
        let gate = host.gate(None);
        assert_eq!(passes_at(&gate, &host, MsgVote, 2), PASSES);
        host.applied_term = 2;
        host.members.lock().insert(3, FROZEN);
        assert_eq!(passes_at(&gate, &host, MsgVote, 2), IS_DROPPED);
    }
}

#[test]
fn held_messages_of_a_removed_member_are_dropped() {
    let mut host = Scripted::beside(&[]);
    assert_eq!(passes(&host, MsgHeartbeat, REMOVED), IS_DROPPED);
    host.settings.is_enabled = false;
    assert_eq!(passes(&host, MsgHeartbeat, REMOVED), IS_DROPPED);
}

#[test]
fn a_newcomer_or_learner_is_compared_once_it_campaigns() {
    let empty = Sample { hash: 1, compact_revision: -1, revision: 1 };
    for (data, outcome) in [(DAMAGED, IS_DROPPED), (SAME, PASSES), (empty, PASSES)] {
        let peer = leaderless(data);
        for peer in [Script { has_served: false, ..peer }, Script { is_learner: true, ..peer }] {
            let host = Scripted::beside(&[peer, has(SAME)]);
            assert_eq!(passes(&host, MsgVote, 2), outcome);
            let gate = host.gate(None);
            assert_eq!([MsgAppResp, MsgVote].map(|kind| passes_at(&gate, &host, kind, 2)), [PASSES, outcome]);
        }
    }
}

#[test]
fn a_lagging_voter_does_not_prove_the_leader_damaged_and_is_asked_again() {
    let outvoted = Err(Stop::Refused(Refusal::DiffersFromMajority));
    for (caught_up, result) in [(DAMAGED, outvoted), (SAME, Ok(()))] {
        let host = Scripted::beside(&[has(DAMAGED), leaderless(LAGGING)]);
        let gate = host.gate(None);
        let sender = gate.receive(message(MsgHeartbeat, 2), host.now(), &|_| true).unwrap();
        let mut admitted = pin!(gate.admit(&host, sender));
        assert_eq!(host.run_for(8 * SECOND, &mut admitted), None);
        assert_eq!((&*host.effects(), host.delivered.lock().len()), ("Disputed lift", 0));
        host.members.lock().insert(3, has(caught_up));
        assert_eq!(host.run(admitted), Some(result));
    }
}

#[test]
fn an_unlisted_official_leader_is_asked_although_the_voters_agree() {
    let leader = Script { rank: Rank::OfficialLeader, ..has(DAMAGED) };
    let host = Scripted { unlisted: vec![3], ..Scripted::beside(&[has(SAME), leader]) };
    assert_eq!(passes(&host, MsgHeartbeat, 3), IS_DROPPED);
}

#[test]
fn an_official_leader_that_is_listed_as_never_started_is_asked() {
    for (remembers, outcome) in [(true, PASSES), (false, IS_DROPPED)] {
        let data = if remembers { SAME } else { COMPACTED };
        let leader = Script { rank: Rank::OfficialLeader, has_served: false, remembers, ..has(data) };
        let host = Scripted::beside(&[has(SAME), leader]);
        assert_eq!(passes(&host, MsgHeartbeat, 3), outcome);
        assert!(host.requests.lock().contains(&(3, 9)));
    }
}

#[test]
fn an_official_leader_that_is_not_asked_stays_known_as_damaged() {
    let host = Scripted::beside(&[has(DAMAGED), has(SAME)]);
    let gate = host.gate(None);
    assert_eq!(passes_at(&gate, &host, MsgApp, 2), PASSES);
    host.members.lock().insert(2, Script { rank: Rank::OfficialLeader, ..has(DAMAGED) });
    *host.clock.lock() += 3 * SECOND;
    assert_eq!(passes_at(&gate, &host, MsgSnap, 2), IS_DROPPED);
}

#[test]
fn a_repaired_leader_sends_snapshots_again_once_a_majority_has_its_hash() {
    let idle = Sample { compact_revision: 30, ..COMPACTED };
    let caching = Script { cached: Some(Sample { hash: 1, ..COMPACTED }), ..has(idle) };
    for (leader, voter, outcome) in [
        (COMPACTED, has(COMPACTED), PASSES),
        (idle, caching, PASSES),
        (COMPACTED, has(Sample { hash: 9, ..COMPACTED }), IS_DROPPED),
        (COMPACTED, FROZEN, IS_DROPPED),
    ] {
        let host = Scripted::beside(&[has(DAMAGED), has(SAME)]);
        let gate = host.gate(None);
        assert_eq!(passes_at(&gate, &host, MsgApp, 2), PASSES);
        host.members.lock().extend([(2, has(leader)), (3, voter)]);
        *host.clock.lock() += 3 * SECOND;
        assert_eq!(passes_at(&gate, &host, MsgSnap, 2), outcome);
    }
}

#[test]
fn a_lost_alarm_for_a_damaged_leader_is_proposed_again_a_few_times() {
    for (lost_alarms, proposals) in [(0, 1), (2, 3), (100, 4)] {
        let host = Scripted { lost_alarms, ..Scripted::beside(&[has(DAMAGED), has(SAME)]) };
        assert_eq!(passes(&host, MsgHeartbeat, 2), PASSES);
        assert_eq!(*host.effects.lock(), vec!["alarm for 2"; proposals]);
    }
}

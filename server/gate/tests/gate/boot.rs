//! The decisions before raft runs.

use oxetcd_consensus::{
    Node, NodeConfig, RestoredLog,
    node::bootstrap,
    raftpb::{Message, MessageType},
};
use oxetcd_gate::{
    Peer,
    Refusal::{self, *},
    Stored, Subject,
    boot::{self, ForceFlag, Listening, Log, Memory, Start},
};

const ALL: [Refusal; 7] =
    [Wiped, LostEntries, ConflictingLog, UnlistedPeer, Disputed, OtherHistory, DiffersFromMajority];

fn stored(refusals: &[Refusal]) -> Stored {
    Stored { refusals: refusals.iter().map(|refusal| (*refusal, None)).collect(), ..Stored::default() }
}

fn flag(address: &str) -> Option<ForceFlag<'_>> {
    Some(ForceFlag { address, is_as_listed: true, has_pending_change: false })
}

/// Member 1's log of 10 entries in term 2, which has lost those up to `snapshot_index`.
fn log(snapshot_index: u64, members: &[Peer]) -> Log<'_> {
    Log {
        id: 1,
        snapshot_index,
        last_index: 10,
        term_at: &|index| (5..=10).contains(&index).then_some(2),
        members,
    }
}

#[test]
fn only_an_answer_lifts_the_refusal_of_a_wiped_founder() {
    let may_found = |refusals| {
        [Memory::HasServed, Memory::Silence, Memory::NeverServed]
            .map(|it| boot::may_found(&stored(refusals), it))
    };
    assert_eq!(may_found(&[]), [false, true, true]);
    assert_eq!(may_found(&[Wiped]), [false, false, true]);
}

#[test]
fn refusals_end_with_the_log_or_the_records_that_they_concern() {
    let left = |has_records, has_log| {
        let mut stored = Stored { is_bootstrapped_empty: true, ..stored(&ALL) };
        boot::forget_missing(&mut stored, has_records, has_log);
        assert_eq!(stored.is_bootstrapped_empty, has_log);
        Vec::from_iter(stored.refusals.into_keys())
    };
    assert_eq!(left(true, true), ALL[1..]);
    assert_eq!(left(false, true), ALL[1..6]);
    assert_eq!(left(true, false), [DiffersFromMajority]);
}

#[test]
fn only_proof_of_another_log_lifts_a_refusal() {
    let peer = |id, is_learner| Peer { id, is_learner, ..Peer::default() };
    let stands = |subject, other: Option<Peer>| {
        let mut stored = Stored { refusals: [(Disputed, subject)].into(), ..Stored::default() };
        boot::forget_replaced(
            &mut stored,
            &log(4, &Vec::from_iter([peer(1, false)].into_iter().chain(other))),
        );
        stored.has(Disputed)
    };
    assert!(stands(None, Some(peer(2, false))));
    assert_eq!([10, 11].map(|index| stands(Some(Subject::Lacks { index }), None)), [false, true]);
    let holds = [(7, 2), (7, 3), (3, 3), (11, 3)]
        .map(|(index, term)| stands(Some(Subject::Holds { index, term }), None));
    assert_eq!(holds, [true, false, true, true]);
    let others = [None, Some(peer(3, true)), Some(peer(2, true)), Some(peer(3, false))];
    assert_eq!(
        others.map(|other| stands(Some(Subject::Omits { peer: 2 }), other)),
        [true, true, false, false]
    );
}

#[test]
fn a_torn_or_unknown_subject_is_none() {
    for subject in [
        Subject::Lacks { index: 120 },
        Subject::Holds { index: 34, term: 56 },
        Subject::Omits { peer: 0xabc },
    ] {
        let text = subject.to_string();
        assert_eq!(Subject::parse(&text), Some(subject));
        assert!((0..text.len()).all(|end| Subject::parse(&text[..end]).is_none()));
    }
    assert_eq!(["lacks x\n", "lacks 1 2\n", "has 1\n", "\0\0\n"].map(Subject::parse), [None; 4]);
}

#[test]
fn refusals_of_the_log_stop_a_start() {
    let start = |stored: &Stored, snapshot_index| {
        boot::decide(stored, &log(snapshot_index, &[]), None, || unreachable!())
    };
    for refusal in ALL {
        let stops = [LostEntries, ConflictingLog, UnlistedPeer].contains(&refusal);
        assert_eq!(
            start(&stored(&[refusal]), 0),
            if stops { Start::Refused(refusal) } else { Start::Ordinary }
        );
    }
    assert_eq!(start(&stored(&[UnlistedPeer]), 4), Start::Ordinary, "it was restored");
    let founded = Stored { is_bootstrapped_empty: true, ..stored(&[UnlistedPeer]) };
    assert_eq!(start(&founded, 4), Start::Refused(UnlistedPeer));
}

#[test]
fn a_first_forced_start_overrules_all_but_damage() {
    for refusal in ALL {
        let mut stored = stored(&[refusal]);
        let start = boot::decide(&stored, &log(0, &[]), flag("a"), || unreachable!());
        assert_eq!(
            start,
            if refusal == DiffersFromMajority { Start::Refused(refusal) } else { Start::Forced }
        );
        boot::note_start(&mut stored, flag("a"), start);
        assert_eq!(
            (stored.has(refusal), stored.forced_at.is_none()),
            (refusal == DiffersFromMajority, refusal == DiffersFromMajority)
        );
    }
}

#[test]
fn a_repeated_force_flag_overrules_nothing_and_yields_to_a_quorum() {
    let start = |refusals: &[Refusal], has_quorum| {
        let mut stored = Stored { forced_at: Some("a".into()), ..stored(refusals) };
        let before = stored.clone();
        let start = boot::decide(&stored, &log(4, &[]), flag("a"), || has_quorum);
        boot::note_start(&mut stored, flag("a"), start);
        assert_eq!(stored, before);
        boot::note_start(&mut stored, None, start);
        assert_eq!(stored.forced_at, None);
        start
    };
    assert_eq!([true, false].map(|has_quorum| start(&[], has_quorum)), [Start::IgnoringFlag, Start::Forced]);
    assert_eq!(start(&[LostEntries], true), Start::Refused(LostEntries));
    assert_eq!(start(&[Wiped], false), Start::Forced);
    assert_eq!(start(&[Disputed], true), Start::IgnoringFlag);
    assert_eq!(start(&[Disputed, OtherHistory], false), Start::Refused(OtherHistory));
    let quorums = [(0, 1), (0, 2), (1, 2), (0, 3), (1, 3), (1, 4), (2, 4)]
        .map(|(others, all)| boot::has_quorum(others, all));
    assert_eq!(quorums, [false, false, true, false, true, false, true]);
}

#[test]
fn a_repeated_flag_is_obeyed_only_by_a_member_that_has_every_acknowledged_write() {
    let stored = Stored { forced_at: Some("a".to_owned()), ..Stored::default() };
    let start = |learners: &[bool], has_pending_change| {
        let members: Vec<_> =
            (1..).zip(learners).map(|(id, &is_learner)| Peer { id, is_learner, ..Peer::default() }).collect();
        let flag = ForceFlag { address: "a", is_as_listed: true, has_pending_change };
        boot::decide(&stored, &log(0, &members), Some(flag), || false)
    };
    assert_eq!(start(&[false, false, true], false), Start::Forced);
    assert_eq!(start(&[false, false], true), Start::IgnoringFlag);
    assert_eq!(start(&[false, false, false], false), Start::IgnoringFlag);
    assert_eq!(start(&[true, false], false), Start::IgnoringFlag);
}

#[test]
fn a_forced_copy_never_joins_the_original() {
    // The start, and the address that it leaves.
    let voters = [1, 2].map(|id| Peer { id, ..Peer::default() });
    let start_among = |members: &[Peer], earlier: &str, is_as_listed, has_quorum| {
        let mut stored = Stored { forced_at: Some(earlier.to_owned()), ..Stored::default() };
        let flag = Some(ForceFlag { address: "here", is_as_listed, has_pending_change: false });
        let start = boot::decide(&stored, &log(0, members), flag, || has_quorum);
        boot::note_start(&mut stored, flag, start);
        (start, stored.forced_at.unwrap())
    };
    let start = |earlier, is_as_listed, has_quorum| start_among(&voters, earlier, is_as_listed, has_quorum);
    assert_eq!(start("there", true, true), (Start::ForcedCopy, "there".into()));
    assert_eq!(start("there", true, false), (Start::ForcedCopy, "there".into()), "silence changes nothing");
    assert_eq!(start_among(&voters[..1], "there", true, false), (Start::Forced, "here".into()));
    assert_eq!(start("here", false, true), (Start::IgnoringFlag, "here".into()));
    assert_eq!(start("", false, true), (Start::ForcedCopy, String::new()));
    assert_eq!(start("", true, true), (Start::IgnoringFlag, "here".into()));
}

/// Member 1 among `voters` in `term`, after a restore if `is_restored`.
fn node(voters: u64, term: u64, is_restored: bool) -> Node {
    let mut log = bootstrap(&Vec::from_iter((1..=voters).map(|id| (id, Default::default()))));
    if is_restored {
        log = RestoredLog { entries: Vec::new(), snapshot_index: voters, snapshot_term: 1, ..log };
    }
    log.hard_state.term = Some(term);
    Node::new(&NodeConfig::new(1), log).unwrap()
}

#[test]
fn a_sole_voter_listens_if_it_has_never_led_or_was_addressed_before() {
    // Whether it halts when a peer dials it after a tick, and whether it has noted an empty bootstrap.
    let listens = |mut stored: Stored, mut node: Node, ticks| {
        let snapshot_index = node.first_index() - 1;
        boot::listen_if_alone(
            &mut stored,
            &mut node,
            snapshot_index,
            Listening { ticks, election_ticks: 10 },
        );
        node.tick();
        node.dialed_by(9);
        (
            Refusal::of_halted(&node) == Some((UnlistedPeer, Some(Subject::Omits { peer: 9 }))),
            stored.is_bootstrapped_empty,
        )
    };
    assert_eq!(listens(stored(&[]), node(1, 1, false), Some(3)), (true, true));
    assert_eq!(listens(stored(&[]), node(1, 1, false), None), (false, false));
    assert_eq!(listens(stored(&[]), node(1, 2, false), Some(3)), (false, false));
    assert_eq!(listens(stored(&[]), node(3, 1, false), Some(3)), (false, false));
    assert_eq!(listens(stored(&[]), node(1, 1, true), Some(3)), (false, false));
    assert_eq!(listens(stored(&[UnlistedPeer]), node(1, 2, true), None), (true, false));
}

#[test]
fn lost_entries_are_stored_unless_the_log_is_freshly_restored() {
    let halted = |mut node: Node| {
        let from = Some(2);
        let to = Some(1);
        let term = Some(5);
        let commit = Some(40);
        let heartbeat = Message {
            r#type: Some(MessageType::MsgHeartbeat.into()),
            from,
            to,
            term,
            commit,
            ..Message::default()
        };
        assert!(node.step(heartbeat).is_err());
        Refusal::of_halted(&node)
    };
    let lost = Some((LostEntries, Some(Subject::Lacks { index: 40 })));
    assert_eq!([node(3, 1, false), node(3, 2, true), node(3, 1, true)].map(halted), [lost, lost, None]);
}

#[test]
fn a_conflict_of_logs_is_stored_with_its_entry() {
    let mut node = node(3, 1, false);
    let from = Some(2);
    let to = Some(1);
    let term = Some(5);
    let index = Some(2);
    let log_term = Some(4);
    let r#type = Some(MessageType::MsgApp.into());
    assert!(node.step(Message { r#type, from, to, term, index, log_term, ..Message::default() }).is_err());
    assert_eq!(Refusal::of_halted(&node), Some((ConflictingLog, Some(Subject::Holds { index: 2, term: 1 }))));
}

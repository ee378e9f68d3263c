//! A replica's waiting and retrying, seen through its work. The simulator tests its safety.

use super::*;
use crate::node::{NodeConfig, RestoredLog};
use crate::pb::raftpb::Entry;
use bytes::Bytes;

/// A host that has applied every entry, and whose clients all wait, except that of proposal 0.
struct TestHost;

impl Host<()> for TestHost {
    fn applied(&self) -> u64 {
        u64::MAX
    }
    fn is_awaited(&self, id: u64) -> bool {
        id != 0
    }
    fn is_abandoned(&self, _: &()) -> bool {
        false
    }
    fn is_connected(&self, _: u64) -> bool {
        true
    }
    fn is_removed(&self) -> bool {
        false
    }

    fn declares_failover(&self, _peer: u64) -> bool {
        false
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.is_awaited(id)
    }

    fn mark_sent(&self, _ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        Vec::new()
    }

    fn mark_unsent(&self, _id: u64) {}

    fn repeats_appended(&self) -> bool {
        false
    }
}

/// Starts member 1, and returns it with the work of its first round.
fn start(voters: &[u64], learners: &[u64]) -> (Replica<()>, Vec<Work<()>>) {
    let conf_state = ConfState { voters: voters.to_vec(), learners: learners.to_vec(), ..Default::default() };
    let node = Node::new(&NodeConfig::new(1), RestoredLog { conf_state, ..Default::default() }).unwrap();
    let config = ReplicaConfig {
        tick: Duration::from_millis(100),
        start: Start::Bootstrap,
        early_election: None,
        read_timeout: Duration::from_secs(7),
        first_read_id: 0,
        catchup_entries: 0,
    };
    let mut replica = Replica::new(node, config);
    let work = round(&mut replica, 0, []);
    (replica, work)
}

fn round<const N: usize>(replica: &mut Replica<()>, now_ms: u64, inputs: [Input<()>; N]) -> Vec<Work<()>> {
    let now = Duration::from_millis(now_ms);
    for input in inputs {
        replica.input(input, now, &TestHost).unwrap();
    }
    std::iter::from_fn(|| replica.work(now, &TestHost).unwrap()).collect()
}

fn message(kind: MessageType, from: u64) -> Message {
    Message { r#type: Some(kind.into()), from: Some(from), to: Some(1), ..Default::default() }
}

fn heartbeat(from: u64, term: u64) -> Input<()> {
    Input::Step(Box::new(Message { term: Some(term), ..message(MessageType::MsgHeartbeat, from) }))
}

fn propose(id: u64, data: &'static str, term: Option<u64>) -> Input<()> {
    Input::Propose { id, data: data.into(), term }
}

fn sent(work: Vec<Work<()>>, kind: MessageType) -> Vec<Message> {
    let messages =
        work.into_iter().flat_map(|work| if let Work::Send(all) = work { all } else { Vec::new() });
    messages.filter(|message| message.r#type() == kind).collect()
}

fn payloads(messages: &[Message]) -> Vec<Bytes> {
    messages.iter().flat_map(|message| &message.entries).filter_map(|entry| entry.data.clone()).collect()
}

fn failed(work: &[Work<()>]) -> Vec<u64> {
    work.iter().filter_map(|work| if let Work::FailProposal(id) = work { Some(*id) } else { None }).collect()
}

#[test]
fn proposals_wait_for_a_leader_and_are_forwarded_once() {
    let (mut replica, _) = start(&[1, 2, 3], &[]);
    let entries = vec![Entry { data: Some("a peer's".into()), ..Default::default() }];
    let peers = Input::Step(Box::new(Message { entries, ..message(MessageType::MsgProp, 3) }));
    assert!(round(&mut replica, 0, [propose(7, "mine", None), peers]).is_empty());
    let forwarded = sent(round(&mut replica, 1, [heartbeat(2, 1)]), MessageType::MsgProp);
    assert_eq!(payloads(&forwarded), ["a peer's", "mine"]);
    assert!(
        sent(round(&mut replica, 2, [Input::Unreachable(2), heartbeat(3, 2)]), MessageType::MsgProp)
            .is_empty()
    );
}

#[test]
fn undelivered_proposals_go_to_the_next_leader() {
    let (mut replica, _) = start(&[1, 2, 3], &[]);
    let change = Input::ConfChange(ConfChange { id: Some(9), node_id: Some(5), ..Default::default() });
    let first = sent(
        round(&mut replica, 0, [heartbeat(2, 1), propose(7, "mine", None), change]),
        MessageType::MsgProp,
    );
    let back = [0, 1].map(|at| Input::Undelivered(Box::new(first[at].clone())));
    assert!(round(&mut replica, 1, back).is_empty(), "not to the same leader at once");
    let second = sent(round(&mut replica, 2, [heartbeat(3, 2)]), MessageType::MsgProp);
    assert_eq!(payloads(&second), payloads(&first));
    assert!(second.iter().all(|message| message.to() == 3));
}

#[test]
fn a_proposal_bound_to_an_earlier_term_fails() {
    let (mut replica, _) = start(&[1], &[]);
    let term = replica.node().term();
    let work = round(&mut replica, 0, [propose(7, "old", Some(term - 1)), propose(8, "new", Some(term))]);
    assert_eq!(failed(&work), [7]);
    assert!(
        work.iter().any(|work| matches!(work, Work::Apply(all) if all.len() == 1 && all[0].data() == b"new"))
    );
}

#[test]
fn a_forwarded_proposal_is_not_failed_by_a_leader_change() {
    let (mut replica, _) = start(&[1, 2, 3], &[]);
    assert!(failed(&round(&mut replica, 0, [heartbeat(2, 1), propose(7, "old", None)])).is_empty());
    assert!(failed(&round(&mut replica, 200, [heartbeat(3, 2), propose(8, "new", None)])).is_empty());
    assert!(failed(&round(&mut replica, 1000, [])).is_empty(), "it may be committed yet");
    let entries = vec![Entry { index: Some(1), term: Some(2), ..Default::default() }];
    let append = Message { term: Some(2), commit: Some(1), entries, ..message(MessageType::MsgApp, 3) };
    assert!(
        failed(&round(&mut replica, 1200, [Input::Step(Box::new(append))])).is_empty(),
        "it may be passed on"
    );
    assert!(failed(&round(&mut replica, 6000, [])).is_empty(), "the former leader may only be paused");
}

#[test]
fn a_read_waits_for_a_leader_until_its_timeout() {
    let (mut replica, _) = start(&[1, 2, 3], &[]);
    assert!(round(&mut replica, 0, [Input::Read(())]).is_empty());
    assert!(!sent(round(&mut replica, 1, [heartbeat(2, 1)]), MessageType::MsgReadIndex).is_empty());
    assert!(matches!(round(&mut replica, 7000, [])[..], [Work::FailReads(_)]));
}

#[test]
fn only_a_member_without_learners_reads_locally() {
    let local = |work: Vec<_>| work.iter().any(|work| matches!(work, Work::Report(Event::LocalReads(true))));
    assert!(local(start(&[1], &[]).1));
    assert!(!local(start(&[1], &[2]).1));
}

#[test]
fn proposal_abandoned_during_a_stall_is_not_appended() {
    let (mut replica, _) = start(&[1], &[]);
    let work = round(&mut replica, 1000, [propose(0, "given up", None), propose(8, "retried", None)]);
    assert!(
        work.iter()
            .any(|work| matches!(work, Work::Apply(all) if all.len() == 1 && all[0].data() == b"retried"))
    );
}

#[test]
fn the_log_in_memory_is_bounded_by_size() {
    const LIMIT_BYTES: usize = 2 << 20;
    let data = Bytes::from(vec![0; 1 << 20]);
    // A sole member keeps nothing, and one with a learner that never answers four times the limit.
    for (learners, kept_bytes) in [(&[][..], 0), (&[2], 4 * LIMIT_BYTES)] {
        let mut replica = start(&[1], learners).0.with_log_limit(LIMIT_BYTES);
        for id in 1..=20 {
            round(&mut replica, 0, [Input::Propose { id, data: data.clone(), term: None }]);
        }
        round(&mut replica, 0, []);
        assert_eq!(replica.node().log_bytes(), kept_bytes);
    }
}

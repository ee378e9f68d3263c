//! One replica of three voters, with a scripted host and scripted peers.

use oxetcd_consensus::raftpb::{ConfState, Entry, Message, MessageType};
use oxetcd_consensus::replica::{Host, Input, ReplicaConfig, Start, Work};
use oxetcd_consensus::{Node, NodeConfig, Replica, RestoredLog};
use std::{cell::Cell, time::Duration};

/// The member under test. Member 1 has a lower id, and [`LEADER`] a higher one.
pub(super) const ME: u64 = 2;
/// The leader of term 1.
pub(super) const LEADER: u64 = 3;
pub(super) const TIMEOUT_MS: u64 = 7000;

pub(super) struct Script {
    pub(super) peers_declare: bool,
    pub(super) clients_wait: bool,
    pub(super) withdrawn: Option<u64>,
    /// The latest mark of any proposal.
    pub(super) is_sent: Cell<bool>,
}

impl Host<u64> for Script {
    fn applied(&self) -> u64 {
        0
    }
    fn is_awaited(&self, _: u64) -> bool {
        true
    }
    fn is_client_waiting(&self, _: u64) -> bool {
        self.clients_wait
    }
    fn is_abandoned(&self, _: &u64) -> bool {
        false
    }
    fn is_connected(&self, _: u64) -> bool {
        true
    }
    fn is_removed(&self) -> bool {
        false
    }
    fn declares_failover(&self, _: u64) -> bool {
        self.peers_declare
    }
    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        self.is_sent.set(true);
        ids.filter(|id| self.withdrawn == Some(*id)).collect()
    }
    fn mark_unsent(&self, _: u64) {
        self.is_sent.set(false);
    }
    fn repeats_appended(&self) -> bool {
        true
    }
}

pub(super) struct Member {
    pub(super) replica: Replica<u64>,
    pub(super) host: Script,
    pub(super) now_ms: u64,
}

impl Member {
    /// A member without a leader, whose election timer runs for 19 ticks of 100 ms.
    pub(super) fn start(start: Start, config: NodeConfig) -> Member {
        let conf_state = ConfState { voters: vec![1, 2, 3], ..Default::default() };
        let config = NodeConfig { fixed_election_ticks: Some(19), ..config };
        let node = Node::new(&config, RestoredLog { conf_state, ..Default::default() }).unwrap();
        Member::of(node, start)
    }

    pub(super) fn of(node: Node, start: Start) -> Member {
        let config = ReplicaConfig {
            tick: Duration::from_millis(100),
            start,
            early_election: None,
            read_timeout: Duration::from_millis(TIMEOUT_MS),
            first_read_id: 0,
            catchup_entries: 100,
        };
        let host =
            Script { peers_declare: true, clients_wait: true, withdrawn: None, is_sent: Cell::new(false) };
        let mut member = Member { replica: Replica::new(node, config), host, now_ms: 0 };
        member.round([]);
        member
    }

    /// A follower of [`LEADER`].
    pub(super) fn follower() -> Member {
        Member::start(Start::Bootstrap, NodeConfig::new(ME)).following()
    }

    pub(super) fn following(mut self) -> Member {
        self.receive(heartbeat(LEADER, 1));
        self
    }

    /// The leader of term 2. Its first entry is logged, and not committed.
    pub(super) fn leader() -> Member {
        let mut member = Member::follower();
        member.receive(message(MessageType::MsgTimeoutNow, LEADER, 1));
        member.receive(message(MessageType::MsgVoteResp, 1, 2));
        assert!(member.replica.node().leads_in(2));
        member
    }

    pub(super) fn round<const N: usize>(&mut self, inputs: [Input<u64>; N]) -> Vec<Work<u64>> {
        let now = Duration::from_millis(self.now_ms);
        for input in inputs {
            self.replica.input(input, now, &self.host).unwrap();
        }
        std::iter::from_fn(|| self.replica.work(now, &self.host).unwrap()).collect()
    }

    pub(super) fn receive(&mut self, message: Message) -> Vec<Work<u64>> {
        self.round([Input::Step(Box::new(message))])
    }

    /// Runs a round at each deadline up to `end_ms`. Returns the times of those that sent a message of this
    /// kind.
    pub(super) fn times_of(&mut self, kind: MessageType, end_ms: u64) -> Vec<u64> {
        let mut times = Vec::new();
        while self.replica.deadline() <= Duration::from_millis(end_ms) {
            let deadline_ms = self.replica.deadline().as_micros().div_ceil(1000) as u64;
            assert!(deadline_ms > self.now_ms, "the host would spin");
            self.now_ms = deadline_ms;
            if !sent(&self.round([]), kind).is_empty() {
                times.push(self.now_ms);
            }
        }
        self.now_ms = end_ms;
        times
    }
}

pub(super) fn message(kind: MessageType, from: u64, term: u64) -> Message {
    Message { r#type: Some(kind.into()), from: Some(from), term: Some(term), ..Default::default() }
}

pub(super) fn heartbeat(from: u64, term: u64) -> Message {
    message(MessageType::MsgHeartbeat, from, term)
}

/// An append of a whole log, given as terms and payloads, from the leader of its last term.
pub(super) fn append(from: u64, log: &[(u64, &'static str)], commit: u64) -> Message {
    let entry = |(index, &(term, data)): (u64, &(u64, &'static str))| Entry {
        index: Some(index),
        term: Some(term),
        data: Some(data.into()),
        ..Default::default()
    };
    let entries = (1..).zip(log).map(entry).collect();
    Message { entries, commit: Some(commit), ..message(MessageType::MsgApp, from, log[log.len() - 1].0) }
}

pub(super) fn propose(data: &'static str) -> Input<u64> {
    Input::Propose { id: 7, data: data.into(), term: None }
}

pub(super) fn sent(work: &[Work<u64>], kind: MessageType) -> Vec<Message> {
    let messages = work.iter().flat_map(|work| if let Work::Send(all) = work { &all[..] } else { &[] });
    messages.filter(|message| message.r#type() == kind).cloned().collect()
}

//! A state machine that appends text, replicated by drivers in one thread.

use std::io;

use bytes::Bytes;
use oxetcd_consensus::driver::{MemoryLog, contract};
use oxetcd_consensus::node::bootstrap;
use oxetcd_consensus::raftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, Snapshot};
use oxetcd_consensus::{Driver, Node, NodeConfig, RestoredLog, StateMachine, Transport};

#[derive(Default)]
struct Text {
    bytes: Vec<u8>,
    applied: u64,
}

impl StateMachine for Text {
    fn apply(&mut self, entries: Vec<Entry>) -> io::Result<()> {
        for entry in entries {
            if entry.r#type() == EntryType::EntryNormal {
                self.bytes.extend_from_slice(entry.data());
            }
            self.applied = entry.index();
        }
        Ok(())
    }

    fn restore(&mut self, snapshot: &Snapshot) -> io::Result<()> {
        self.applied = snapshot.metadata.as_ref().ok_or(io::ErrorKind::InvalidData)?.index();
        self.bytes = snapshot.data().to_vec();
        Ok(())
    }

    fn applied(&self) -> u64 {
        self.applied
    }
}

struct Outbox(Vec<Message>);

impl Transport for Outbox {
    fn send(&mut self, messages: Vec<Message>) {
        self.0.extend(messages);
    }
}

struct Peer {
    driver: Driver<MemoryLog>,
    text: Text,
}

fn peer(id: u64, log: RestoredLog) -> Peer {
    let node = Node::new(&NodeConfig::new(id), log.clone()).unwrap();
    Peer { driver: Driver { node, log: MemoryLog::new(log) }, text: Text::default() }
}

/// Turns every driver and delivers its messages, until there are none.
fn settle(peers: &mut [Peer]) {
    loop {
        let mut outbox = Outbox(Vec::new());
        for peer in &mut *peers {
            peer.driver.turn(&mut outbox, &mut peer.text).unwrap();
        }
        if outbox.0.is_empty() {
            return;
        }
        for message in outbox.0 {
            let to = peers.iter_mut().find(|peer| peer.driver.node.id() == message.to()).unwrap();
            to.driver.node.step(message).unwrap();
        }
    }
}

#[test]
fn three_members_agree_and_a_fourth_catches_up() {
    let log = bootstrap(&[1, 2, 3].map(|id| (id, Bytes::new())));
    let mut peers: Vec<_> = (1..=3).map(|id| peer(id, log.clone())).collect();
    settle(&mut peers);
    peers[0].driver.node.campaign().unwrap();
    settle(&mut peers);
    peers[1].driver.node.propose(vec!["a".into()]).unwrap();
    settle(&mut peers);
    assert!(peers.iter().all(|peer| peer.text.bytes == b"a"));

    peers.push(peer(4, RestoredLog::default()));
    let mut change = ConfChange { node_id: Some(4), ..ConfChange::default() };
    change.set_type(ConfChangeType::ConfChangeAddNode);
    peers[0].driver.node.propose_conf_change(&change).unwrap();
    settle(&mut peers);
    peers[0].driver.node.propose(vec!["b".into()]).unwrap();
    settle(&mut peers);
    for peer in &peers {
        assert_eq!(peer.text.bytes, b"ab");
        assert_eq!(peer.driver.node.conf_state().voters.len(), 4);
    }
}

#[test]
fn the_log_keeps_its_contract() {
    contract::log_store(MemoryLog::default(), |mut log| {
        let found = log.crash();
        (log, found)
    });
}

#[test]
fn the_machine_keeps_its_contract() {
    contract::state_machine(Text::default, &["a".into(), "b".into()], |text| text.bytes.clone().into());
}

//! A custom state machine, replicated by raft. The whole cluster runs in one thread.

use bytes::Bytes;
use oxetcd_consensus::{
    Driver, Node, NodeConfig, RestoredLog, StateMachine, Transport,
    driver::MemoryLog,
    node::bootstrap,
    raftpb::{Entry, EntryType, Message, Snapshot},
};
use std::{collections::BTreeMap, io};

/// The replicated state: all proposals, concatenated.
#[derive(Default)]
pub struct Journal {
    /// Also the data of its snapshots.
    pub text: Vec<u8>,
    applied: u64,
}

impl StateMachine for Journal {
    fn apply(&mut self, entries: Vec<Entry>) -> io::Result<()> {
        for entry in entries {
            if entry.r#type() == EntryType::EntryNormal {
                self.text.extend(entry.data());
            }
            self.applied = entry.index();
        }
        Ok(())
    }

    fn restore(&mut self, snapshot: &Snapshot) -> io::Result<()> {
        let metadata =
            snapshot.metadata.as_ref().ok_or_else(|| io::Error::other("a snapshot without metadata"))?;
        *self = Journal { text: snapshot.data().to_vec(), applied: metadata.index() };
        Ok(())
    }

    fn applied(&self) -> u64 {
        self.applied
    }
}

/// One member.
pub struct Replica {
    /// Proposals go to this driver's node.
    pub driver: Driver<MemoryLog>,
    /// The applied state.
    pub journal: Journal,
}

impl Replica {
    /// Starts from `log`: the default one for a member that joins.
    pub fn new(id: u64, log: RestoredLog) -> io::Result<Replica> {
        let config = NodeConfig { election_seed: Some(id), ..NodeConfig::new(id) };
        let node = Node::new(&config, log.clone()).map_err(io::Error::other)?;
        Ok(Replica { driver: Driver { node, log: MemoryLog::new(log) }, journal: Journal::default() })
    }
}

struct Network(Vec<Message>);

impl Transport for Network {
    fn send(&mut self, messages: Vec<Message>) {
        self.0.extend(messages);
    }
}

/// The running members, by id.
pub struct Cluster(pub BTreeMap<u64, Replica>);

impl Cluster {
    /// A new cluster of these voters.
    pub fn new(ids: &[u64]) -> io::Result<Cluster> {
        let log = bootstrap(&ids.iter().map(|&id| (id, Bytes::new())).collect::<Vec<_>>());
        ids.iter().map(|&id| Ok((id, Replica::new(id, log.clone())?))).collect::<io::Result<_>>().map(Cluster)
    }

    /// Advances time. A message takes one tick.
    pub fn run(&mut self, ticks: usize) -> io::Result<()> {
        for _ in 0..ticks {
            let mut network = Network(Vec::new());
            for Replica { driver, journal } in self.0.values_mut() {
                driver.node.tick();
                driver.turn(&mut network, journal)?;
            }
            for message in network.0 {
                if let Some(replica) = self.0.get_mut(&message.to()) {
                    // A message that is refused counts as lost, which raft tolerates.
                    let _ = replica.driver.node.step(message);
                }
            }
        }
        Ok(())
    }
}

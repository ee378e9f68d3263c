//! Consensus: the raft algorithm with its files, but without network, clock or threads.
//!
//! ```
//! use oxetcd_consensus::{Node, NodeConfig, node::bootstrap};
//!
//! let config = NodeConfig { applied: 1, ..NodeConfig::new(1) };
//! let mut node = Node::new(&config, bootstrap(&[(1, "first".into())])).unwrap();
//! node.campaign().unwrap();
//! node.propose(vec!["hello".into()]).unwrap();
//! // The node does no I/O: it returns the entry that the caller must store.
//! assert_eq!(node.ready().unwrap().entries.last().unwrap().data(), b"hello");
//! ```
//!
//! * [`node`]: one member of a raft group, as a state machine. Input goes in, work comes out as data.
//! * [`wal`]: the write-ahead log. [`snap`]: the snapshot files. Both in etcd's format, byte for byte.
//! * [`replica`]: a node with everything that a server needs around it, still as a state machine.
//! * [`driver`]: a minimal way to run a node over your own log, transport and state machine.
//! * [`disk`]: the file system as a trait, so that tests can inject faults.
//!
//! Time is the caller's: it counts ticks. The same input gives the same output, provided that election
//! timeouts are pinned ([`NodeConfig::fixed_election_ticks`]), which makes whole clusters repeatable in one
//! thread.

mod deprecated;
pub mod disk;
pub mod driver;
pub mod node;
mod pb;
pub mod replica;
pub mod snap;
pub mod wal;

pub use disk::{Disk, OsDisk};
pub use driver::{Driver, LogStore, StateMachine, Transport};
pub use node::{Node, NodeConfig, NodeError, Ready, RestoredLog};
pub use pb::{raftpb, snappb, walpb};
pub use replica::Replica;
pub use snap::{SnapError, SnapStore};
pub use wal::{Replay, Wal, WalError, WalOptions};

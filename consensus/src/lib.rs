//! Consensus: the raft algorithm with its files, but without network, clock or threads.
//!
//! ```
//! use oxetcd_consensus::{Member, MemberConfig, Replicated, Reply};
//! use std::{io, time::Duration};
//!
//! struct Text(Vec<u8>);
//!
//! impl Replicated for Text {
//!     type Output = usize;
//!
//!     fn apply(&mut self, command: &[u8]) -> io::Result<usize> {
//!         self.0.extend(command);
//!         Ok(self.0.len())
//!     }
//!     fn snapshot(&self) -> io::Result<Vec<u8>> {
//!         Ok(self.0.clone())
//!     }
//!     fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
//!         self.0 = snapshot.to_vec();
//!         Ok(())
//!     }
//! }
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let dir = tempfile::tempdir()?;
//!     let open = || Member::open(&dir, MemberConfig::new(1, [1]), Text(Vec::new()));
//!     let mut member = open()?;
//!     let request = member.propose("hello")?;
//!     // A turn takes the time and the transport; a sole member needs neither.
//!     assert_eq!(member.turn(Duration::ZERO, &mut ())?, [(request, Reply::Applied(5))]);
//!     drop(member);
//!     assert_eq!(open()?.state().0, b"hello");
//!     Ok(())
//! }
//! ```
//!
//! * [`member`]: your state on raft in one call, with a fixed membership. Start here.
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
pub mod member;
pub mod node;
mod pb;
pub mod replica;
pub mod snap;
pub mod wal;

pub use disk::{Disk, OsDisk};
pub use driver::{Driver, LogStore, StateMachine, Transport, decode_message, encode_message};
pub use member::{Member, MemberConfig, MemberError, Replicated, Reply, RequestId};
pub use node::{Node, NodeConfig, NodeError, Ready, RestoredLog};
pub use pb::{raftpb, snappb, walpb};
pub use replica::Replica;
pub use snap::{SnapError, SnapStore};
pub use wal::{Replay, Wal, WalError, WalOptions};

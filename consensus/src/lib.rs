//! Consensus: the raft algorithm with its files, but without network, clock or threads.
//!
//! * [`Member`]: you have a state, and want it replicated. It owns the files, snapshots and membership. Start here.
//! * [`Driver`]: you bring your own log store, or a state that is durable by itself, and handle snapshots and restarts.
//! * [`Replica`]: you write a server with its own threads, or stream large snapshots. It orders the work, and you do it.
//! * [`Node`]: you want only the algorithm, and keep its rules for saving and sending yourself.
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
//! [`member`] says how to replace a member that has lost its disk. [`wal`] and [`snap`] are the write-ahead log and the snapshot
//! files, in etcd's format byte for byte. [`disk`] is the file system as a trait, so that tests can inject faults.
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
pub use member::{ChangeError, Member, MemberConfig, MemberError, Membership, Replicated, Reply, RequestId};
pub use node::{Node, NodeConfig, NodeError, Ready, RestoredLog};
pub use pb::{raftpb, snappb, walpb};
pub use replica::Replica;
pub use snap::{SnapError, SnapStore};
pub use wal::{Replay, Wal, WalError, WalOptions};

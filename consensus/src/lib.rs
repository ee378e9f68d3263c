#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

pub mod disk;
pub mod driver;
pub mod member;
pub mod node;
mod pb;
pub mod replica;
pub mod snap;
pub mod wal;

pub use disk::Disk;
#[cfg(unix)]
pub use disk::OsDisk;
pub use driver::{Driver, LogStore, StateMachine, Transport, decode_message, encode_message};
pub use member::{ChangeError, Member, MemberConfig, MemberError, Membership, Replicated, Reply, RequestId};
pub use node::{Node, NodeConfig, NodeError, Ready, RestoredLog};
pub use pb::{raftpb, snappb, walpb};
pub use replica::Replica;
pub use snap::{SnapError, SnapStore};
pub use wal::{Replay, Wal, WalError, WalOptions};

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    #[cfg(feature = "sabotage")]
    pub use crate::replica::sabotage::{Sabotage, Shortcut};
    pub use crate::{
        node::{shedding::shed, sole_voter::Witness},
        wal::entries::WalEntries,
    };
}

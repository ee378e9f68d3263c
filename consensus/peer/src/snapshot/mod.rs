//! Snapshot transfers. The body of `POST /raft/snapshot` is a framed `MsgSnap`, followed by the database.
//!
//! The body has no declared length; only chunked encoding distinguishes a complete body from a truncated
//! one. So a read error in the database aborts the request instead of ending it.
//!
//! A peer that declares it gets the database in [`blocks`] instead. That form has its own path, so that a peer which
//! has just been downgraded refuses it, and never saves blocks as a database.

mod blocks;
mod input;
mod receive;
mod send;

pub(crate) use receive::{ReceiveError, Received, receive};
pub(crate) use send::send;

use std::time::Duration;

/// Where etcd takes a snapshot.
pub(crate) const PATH: &str = "/raft/snapshot";
/// Where oxetcd takes one whose database is in [`blocks`].
pub(crate) const BLOCKS_PATH: &str = "/raft/snapshot-blocks";

/// A transfer is aborted after this long without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Announces the length of the database, so that a receiver without room refuses it before its disk fills.
/// etcd neither sends nor reads it.
const LENGTH_HEADER: &str = "x-oxetcd-database-bytes";

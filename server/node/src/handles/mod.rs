//! The member's API: one handle per kind of request.
//!
//! Invariants:
//! * A method that takes a [`Context`](crate::Context) authorizes its request when it runs, so a client
//!   cannot keep a permission by opening a call early and completing it late. The others, for probes, peers
//!   and v2, check nothing.
//! * Every client's read of keys passes [`read::read`], and every v3 write [`write::write`].

mod clients;
mod cluster;
mod deferred;
mod estimates;
mod event_reader;
mod keys;
mod leases;
mod maintenance;
mod range_stream;
mod read;
mod response;
mod snapshot;
mod users;
mod v2;
mod v2_peers;
mod watches;
mod write;

pub use clients::{CallPurpose, Clients};
pub use cluster::Cluster;
pub use estimates::Estimates;
pub use keys::Keys;
pub use leases::Leases;
pub use maintenance::Maintenance;
pub use range_stream::RangePages;
pub(crate) use read::ReadPath;
pub use response::{Encoded, Remainder};
pub use snapshot::SnapshotStream;
pub use users::Users;
pub use v2::V2;
pub use watches::{LaterEvents, OnCreate, WatchStreamOptions};
pub use watches::{WatchStream, Watches};
pub(crate) use write::WritePath;

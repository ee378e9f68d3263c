//! Continuous backups of an oxetcd cluster to a directory or an object store, and point-in-time restores to
//! any revision or time. `etcd --archive-url` and `etcdutl archive` are built on it. The feature
//! `object-stores` adds S3, Google Cloud Storage, Azure and WebDAV.
//!
//! A member feeds the entries that it applies to an `Archiver`, which uploads them as log segments between
//! base snapshots. `Archive` lists and verifies those, and replays them through the state machine into a
//! snapshot file.
//!
//! No object is ever rewritten with other content, and none is locked: names hold a checksum, and only
//! committed entries are uploaded. Two members that upload at once therefore make duplicates, never
//! conflicts.
//!
//! `Archiver` and `Archive` both block, so call them outside an async runtime.

mod error;
mod format;
mod protocol;
mod read;
mod store;
mod write;

pub use error::{Damage, Error, KeyError};
pub use format::{Identities, Moment, Recipients};
pub use protocol::Target;
pub use read::{Archive, History, Restored, Span, Verified};
pub use store::Store;
pub use write::{Archiver, Batch, Options, Source, Status, View};

#![doc = include_str!("../README.md")]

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

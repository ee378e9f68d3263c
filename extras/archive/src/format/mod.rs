//! Format 1 of the archive: the names of objects, their encoding, and the records of the log. See
//! docs/design/archive.md.

mod codec;
mod keys;
mod names;
mod record;

pub(crate) use codec::{checksum, decode, encode};
pub use keys::{Identities, Recipients};
pub(crate) use names::{HEADS, HistoryId, Part, ROOT, Segment, Sum};
pub use record::Moment;
pub(crate) use record::{Change, Mark, Record, SavedTail};

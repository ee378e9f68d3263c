#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

// A bbolt file is a copy-on-write B+tree in fixed-size pages (4096 bytes, or the page size of the machine
// that created it). All numbers are little-endian:
//
//   page 0, page 1     two metas; the valid one with the higher transaction id is current
//   page 2 ...         branches, leaves, perhaps a list of free pages, in any order
//
//   page     id u64 | kind u16 | count u16 | overflow u32 | elements | keys and values
//   meta     magic, version, page size, flags, root bucket, free list, high water, transaction id, FNV-1a
//   branch   elements of (distance to the key u32, key length u32, child page u64)
//   leaf     elements of (flags u32, distance to the key u32, key length u32, value length u32)
//
// `overflow` is the number of extra pages that follow a page, so a large value simply makes its leaf longer:
// a *run* of pages. A leaf element with flag 1 is a bucket; its value holds the page id of another tree's
// root or, with id 0, a small *inline* leaf. etcd uses one level: a root tree of named buckets. The
// high-water mark is the number of pages in use. A file may be longer: bbolt grows it in steps, and a saved
// snapshot ends with a checksum (`has_trailer`).

mod bulk;
mod check;
mod checksum;
mod engine;
mod error;
mod format;
mod meta;
mod page;
mod page_set;
mod plan;
mod prefetch;
mod read_ahead;
mod reader;
mod source;
mod tree;
mod walk;
mod writer;

pub use bulk::{Visit, plan, write};
pub use check::Report;
pub use engine::{Bolt, ReadOnlyBolt};
pub use error::{Error, ExportError, Result};
pub use format::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
pub use plan::{Layout, Plan};
pub use reader::Reader;
pub use source::{LockedFile, ReadAt};
pub use writer::{SeekWriter, Writer};

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{
        bulk::import,
        checksum::{TRAILER_BYTES, has_trailer},
        meta::sign,
    };

    /// The checksum that follows the pages of a backup.
    pub mod checksum {
        pub use crate::checksum::*;
    }
}

#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod decoded_size;
mod event;
mod limits;
mod pb;
mod range;
mod requests;
mod responses;
mod revision;
#[cfg(feature = "proptest")]
pub mod testing;

pub use event::{Event, EventBatch, EventKind};
pub use pb::{authpb, etcdserverpb, leasepb, membershippb, mvccpb, v3electionpb, v3lockpb};
pub use range::KeyRange;
pub use revision::Revision;

/// The descriptors of all messages and services: an encoded `google.protobuf.FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!("../generated/descriptors.bin");

/// Identifies a lease; any value but 0, which means "no lease".
pub type LeaseId = i64;

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    #[cfg(feature = "proptest")]
    pub use crate::testing::panics::check_rule;

    /// The memory that a request takes once it is decoded.
    pub mod decoded_size {
        pub use crate::decoded_size::*;
    }

    /// The limits on the size of requests.
    pub mod limits {
        pub use crate::limits::*;
    }
}

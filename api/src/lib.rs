//! etcd's basic types and protobuf messages.
//!
//! All other crates share these types: [`Revision`], [`KeyRange`], [`LeaseId`], [`Event`], and the messages of etcd's
//! API. The messages are generated from the `.proto` files in `proto/`, with `bytes` fields as [`bytes::Bytes`], so
//! that decoding never copies a key or a value. The generated code is part of the package, which has no build script.

mod event;
pub mod limits;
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

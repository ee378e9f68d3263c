//! The generated protobuf messages of the peer protocol and of a member's files.
//!
//! All three packages are proto2, so every field has presence. etcd writes zero values up to 3.6 and omits
//! them since 3.7. The accessors (`entry.index()`) return the default for an absent field, and so read
//! both.

/// Messages between members, and the parts of them that are logged.
#[allow(missing_docs, clippy::all)]
pub mod raftpb {
    include!("../generated/raftpb.rs");
}

/// Records of the write-ahead log.
#[allow(missing_docs, clippy::all)]
pub mod walpb {
    include!("../generated/walpb.rs");
}

/// The wrapper of a snapshot file.
#[allow(missing_docs, clippy::all)]
pub mod snappb {
    include!("../generated/snappb.rs");
}

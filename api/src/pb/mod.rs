//! Generated protobuf messages, one module per package.
#![allow(missing_docs, clippy::all, unreachable_pub)]

// Written by hand, so the lints apply.
#[warn(missing_docs, clippy::all, unreachable_pub)]
mod operation;

/// Records and events of the key-value store.
pub mod mvccpb {
    include!("../../generated/mvccpb.rs");
}
/// Users, roles, permissions.
pub mod authpb {
    include!("../../generated/authpb.rs");
}
/// The client API and the replicated request.
pub mod etcdserverpb {
    include!("../../generated/etcdserverpb.rs");
    pub use super::operation::{RequestOp, ResponseOp, request_op, response_op};
}
/// Leases as stored.
pub mod leasepb {
    include!("../../generated/leasepb.rs");
}
/// Membership as replicated.
pub mod membershippb {
    include!("../../generated/membershippb.rs");
}
/// The lock service's messages.
pub mod v3lockpb {
    include!("../../generated/v3lockpb.rs");
}
/// The election service's messages.
pub mod v3electionpb {
    include!("../../generated/v3electionpb.rs");
}

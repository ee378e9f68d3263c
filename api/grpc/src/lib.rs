#![doc = include_str!("../README.md")]
#![allow(missing_docs, clippy::all, unreachable_pub)]

/// Services of package `etcdserverpb`: KV, Watch, Lease, Cluster, Maintenance, Auth.
pub mod etcdserverpb {
    include!("../generated/etcdserverpb.rs");
}
/// The lock service.
pub mod v3lockpb {
    include!("../generated/v3lockpb.rs");
}
/// The election service.
pub mod v3electionpb {
    include!("../generated/v3electionpb.rs");
}

//! The gRPC services of etcd: client and server stubs over [`oxetcd_api`]'s messages, and nothing else. A crate that
//! needs only the messages depends on `oxetcd-api` and never compiles tonic.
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

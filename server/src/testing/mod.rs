//! Members and clusters for tests, with faults (feature `testing`).

mod cluster;
mod member;
mod network;

pub use cluster::TestCluster;
pub use member::TestMember;

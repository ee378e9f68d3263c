//! Cluster coordination other than replication: leadership, and requests between peers over plain HTTP.

pub mod contact;
pub mod corruption;
pub mod discover;
pub mod downgrade;
pub mod forgotten;
pub mod join;
mod lists;
pub mod membership;
pub mod publish;
mod transfer;
pub mod version_monitor;
pub(crate) mod versions;

pub use transfer::{hand_over_before_stopping, transfer};

/// Where other members ask whether this one reads entries of the v2 API; etcd's own servers have nothing there.
pub const V2_SPOKEN: &str = "/v2/spoken";

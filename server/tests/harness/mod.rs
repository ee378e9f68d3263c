//! Clusters for fault injection: member processes, the network between them, and clients that record a
//! history.

pub(crate) mod ask;
pub(crate) mod autopilot;
mod changes;
pub(crate) mod cluster;
mod config_file;
#[cfg(feature = "postgres")]
pub(crate) mod database;
pub(crate) mod load;
pub(crate) mod member;
pub(crate) mod network;
mod owner;
mod proxy;
pub(crate) mod recovery;
pub(crate) mod timers;
pub(crate) mod tls;
pub(crate) mod v2;
pub(crate) mod verdict;

pub(crate) use crate::support::failpoints;

//! Cluster coordination other than replication: leadership, and requests between peers over plain HTTP.

pub(crate) mod contact;
pub(crate) mod data_loss;
pub(crate) mod discover;
pub(crate) mod discovery_service;
pub(crate) mod downgrade;
pub(crate) mod enrol;
pub(crate) mod join;
pub(crate) mod lenient_peers;
pub(crate) mod lists;
pub(crate) mod membership;
pub(crate) mod origin;
pub(crate) mod publish;
pub(crate) mod quorum;
pub(crate) mod restore;
mod transfer;
pub(crate) mod version_monitor;
pub(crate) mod versions;

pub(crate) use transfer::{transfer, transfer_before_shutdown};

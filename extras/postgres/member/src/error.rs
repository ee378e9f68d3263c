//! Errors of a member on an external database.

use oxetcd_datastore::{Stop, StoreError};
use oxetcd_node::FatalError;
use std::{path::PathBuf, time::Duration};

/// Why a member cannot start or continue on its database.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DatastoreError {
    /// The data directory belongs to a raft member.
    #[error(
        "{} holds the data of a raft member, which --datastore-endpoint would ignore; migrate the data with `etcdctl snapshot \
         save` and `etcdutl snapshot restore --datastore-endpoint`, then use another --data-dir",
        .0.display()
    )]
    RaftData(PathBuf),
    /// The database refused a call.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The records cannot be used, or this member has lost its claim on them.
    #[error(transparent)]
    Records(#[from] oxetcd_storage_cached::Error),
    /// The database did not respond.
    #[error("the database did not respond within {0:?}")]
    Timeout(Duration),
    /// A member has halted the cluster, for this reason.
    #[error("the cluster is halted ({0}); to resume with the current data, stop all members, and {how}", how = how_to_lift(.0))]
    Halted(String),
    /// The log contradicts what this member knows.
    #[error(transparent)]
    Protocol(Stop),
}

impl DatastoreError {
    /// The suffix of a halt's reason if a member already had `--force-new-cluster` when the cluster was
    /// halted. The flag does not lift such a halt. The text is stored in databases, so it must not change.
    pub(crate) const FORCED_SUFFIX: &str = " [a member already had --force-new-cluster]";

    /// Whether `--force-new-cluster` lifts the halt with this reason.
    pub(crate) fn is_lifted_by_flag(reason: &str) -> bool {
        !reason.ends_with(Self::FORCED_SUFFIX)
    }
}

fn how_to_lift(reason: &str) -> &'static str {
    if DatastoreError::is_lifted_by_flag(reason) {
        "start one member once with --force-new-cluster"
    } else {
        "run `UPDATE head SET halted = 'accepted'` in the cluster's schema, because --force-new-cluster was set before \
         this halt and does not clear it. Then start one member once with that flag, and remove the flag"
    }
}

impl From<DatastoreError> for FatalError {
    fn from(error: DatastoreError) -> Self {
        FatalError::Extra(error.into())
    }
}

impl From<Stop> for DatastoreError {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Halted(reason) => DatastoreError::Halted(reason),
            other => DatastoreError::Protocol(other),
        }
    }
}

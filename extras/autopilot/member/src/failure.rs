//! Decides which fatal errors autopilot may repair by replacing the member.
//!
//! A diverged member is not replaced, because it may hold writes that the others lack. Neither is a member
//! that failed on a wrong setting, a missing permission or a full disk.

use super::MemberFiles;
use crate::error::AutopilotError;
use oxetcd_config::Config;
use oxetcd_consensus::{NodeError, replica::ReplicaError};
use oxetcd_datadir::DatadirError;
use oxetcd_machine::Failure;
use oxetcd_node::{DataError, DataLoss, FatalError, MembershipError};
use std::io::ErrorKind;

/// If autopilot can replace a member that has stopped with `error`, notes that in its data directory, and
/// returns true: the member should be launched again.
pub fn note_failure(config: &Config, error: &FatalError) -> bool {
    if let FatalError::Failed(cause) = error {
        return note_failure(config, cause);
    }
    let files = MemberFiles::of(config);
    if config.member.force_new_cluster || !files.can_set_aside() {
        return false;
    }
    let Ok(mut record) = files.load().map(Option::unwrap_or_default) else { return false };
    let is_lost = match error {
        // Data that an operator has restored must not be replaced. A restore creates a directory without an
        // autopilot record, so the ids differ in that case.
        FatalError::Membership(MembershipError::DataLoss { id, kind: DataLoss::Restored }) => {
            id.get() == record.id
        }
        error if matches!(error.of_extra(), Some(AutopilotError::Replaced { .. })) => {
            record.has_applied = true;
            true
        }
        error => matches!(error, FatalError::Membership(MembershipError::DataLoss { .. })),
    };
    if !is_lost && !is_damage(error) {
        return false;
    }
    record.condemn(error.to_string(), is_lost);
    files.save(&record).inspect_err(|error| tracing::error!(%error, "cannot prepare the replacement")).is_ok()
}

fn is_damage(error: &FatalError) -> bool {
    match error {
        FatalError::Data(DataError::Load { source, .. }) => is_damage(source),
        FatalError::Data(DataError::Files(DatadirError::OpenEngine { source, .. }))
        | FatalError::Engine(source)
        | FatalError::Machine(Failure::Storage(source)) => is_engine_damage(source),
        FatalError::Store(source) | FatalError::Machine(Failure::Store(source)) => match source {
            oxetcd_mvcc::Error::Storage(source) => is_engine_damage(source),
            source => !source.is_deterministic(),
        },
        FatalError::Data(error) => matches!(
            error,
            DataError::Damaged { .. }
                | DataError::WalDamaged { .. }
                | DataError::WalMetadata { .. }
                | DataError::WalBehindEngine { .. }
                | DataError::EngineBehindWal { .. }
                | DataError::SnapshotMissing { .. }
                | DataError::SnapshotBehind { .. }
                | DataError::NoVoters
                | DataError::V2Store(_)
        ),
        error => matches!(error, FatalError::Replica(ReplicaError::Node(NodeError::InvalidLog(_)))),
    }
}

fn is_engine_damage(error: &oxetcd_storage::Error) -> bool {
    match error {
        oxetcd_storage::Error::Io(error) => {
            matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData)
        }
        error => matches!(error, oxetcd_storage::Error::Corrupt(_)),
    }
}

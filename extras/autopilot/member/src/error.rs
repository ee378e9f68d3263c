//! Why autopilot keeps a member from starting, or stops it.

use oxetcd_gotext::os::error_text;
use oxetcd_machine::MemberId;
use oxetcd_node::FatalError;
use std::{io, path::PathBuf};

#[derive(Debug, thiserror::Error)]
pub(crate) enum AutopilotError {
    #[error("autopilot cannot access {}: {}", path.display(), error_text(source))]
    File { path: PathBuf, source: io::Error },
    #[error("{fault}. Autopilot does not replace this member: {reason}")]
    NotReplaced { fault: String, reason: String },
    #[error(
        "member {id:x} has been replaced, so this data dir is outdated. If that is unexpected, check that the right volume is \
         mounted: the newer data may be hidden below it"
    )]
    Replaced { id: MemberId },
}

impl From<AutopilotError> for FatalError {
    fn from(error: AutopilotError) -> Self {
        match error {
            // The server explains a failure of the files by their file system.
            AutopilotError::File { .. } => FatalError::System(io::Error::other(error)),
            _ => FatalError::Extra(error.into()),
        }
    }
}

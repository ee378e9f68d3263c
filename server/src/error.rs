//! Why a member cannot start, or has failed.

use oxetcd_node::FatalError;
use oxetcd_services::AuditError;
use oxetcd_transport::server::{BindError, FileLimitError};
use std::{io, path::PathBuf};

/// Why a [`Member`](crate::Member) cannot start, or has failed. The message includes the cause.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The member's settings, data or cluster are unusable, or it failed while running.
    #[error(transparent)]
    Node(#[from] FatalError),
    /// A listen address cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The limit on open files is too low.
    #[error(transparent)]
    FileLimit(#[from] FileLimitError),
    /// The audit log cannot be opened.
    #[error(transparent)]
    Audit(#[from] AuditError),
    /// The async runtime cannot be created.
    #[error("cannot start the runtime: {0}")]
    Runtime(#[source] io::Error),
    /// `--memory-mlock` was refused.
    #[error(
        "--memory-mlock: memory cannot be locked: {0} (it takes CAP_IPC_LOCK, or no limit on locked memory: \
         LimitMEMLOCK=infinity in a systemd unit)"
    )]
    LockMemory(#[source] io::Error),
    /// `--root-password-file` or `ETCD_ROOT_PASSWORD` holds no usable password.
    #[error(transparent)]
    #[doc(hidden)]
    RootPassword(#[from] oxetcd_checks::RootPasswordError),
    /// The member would start empty beside its data.
    #[error(transparent)]
    #[doc(hidden)]
    DataDir(Box<oxetcd_config::ConfigError>),
    /// The member's files are unusable, and on an SMB share.
    #[error("{source} ({} is on an SMB share, which is not supported)", dir.display())]
    #[doc(hidden)]
    Smb {
        /// The directory on the share.
        dir: PathBuf,
        /// The failure.
        source: Box<FatalError>,
    },
}

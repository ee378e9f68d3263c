//! Errors that keep a member from starting, or stop it. Their messages are for the operator.

mod cluster;
mod data;

pub use cluster::{DataLoss, DiscoveryError, Divergence, MembershipError};
pub use data::{ConfChangeError, DataError};

use oxetcd_config::Url;
use oxetcd_consensus::{NodeError, SnapError, WalError, replica::ReplicaError};
use oxetcd_datadir::{DatadirError, members::EstablishError};
use std::{io, path::PathBuf, sync::Arc};

/// Why a member cannot start or continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FatalError {
    /// A setting, or a file that it names, is unusable.
    #[error(transparent)]
    Setting(#[from] SettingError),
    /// A certificate, key or cipher suite is unusable.
    #[error(transparent)]
    Tls(#[from] oxetcd_tls::TlsError),
    /// `--auth-token` is malformed.
    #[error(
        "auth: invalid auth options; expected simple, or a list such as jwt,sign-method=RS256,priv-key=FILE"
    )]
    TokenOptions,
    /// The JWT keys are unusable.
    #[error(transparent)]
    Jwt(#[from] oxetcd_auth::JwtError),
    /// The data directory is in use, damaged, incomplete or another member's.
    #[error(transparent)]
    Data(#[from] DataError),
    /// An extra cannot start or continue.
    #[error(transparent)]
    Extra(Box<dyn std::error::Error + Send + Sync>),
    /// The other members cannot be found, or are inconsistent with this one.
    #[error(transparent)]
    Membership(#[from] MembershipError),
    /// The storage engine failed.
    #[error(transparent)]
    Engine(#[from] oxetcd_storage::Error),
    /// The key-value store failed.
    #[error(transparent)]
    Store(#[from] oxetcd_mvcc::Error),
    /// The state machine failed.
    #[error(transparent)]
    Machine(#[from] oxetcd_machine::Failure),
    /// The write-ahead log failed.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// A snapshot file cannot be read or written.
    #[error(transparent)]
    Snapshot(#[from] SnapError),
    /// The database cannot be exported.
    #[error(transparent)]
    Export(#[from] oxetcd_datadir::ExportFailure),
    /// Raft cannot continue with this log.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    /// A membership change in the log cannot be decoded.
    #[error("log entry {index} is not a valid configuration change: {source}")]
    ConfChange {
        /// The entry's index.
        index: u64,
        /// What is wrong with it.
        source: ConfChangeError,
    },
    /// The operating system refused a thread or a file.
    #[error(transparent)]
    System(#[from] io::Error),
    /// The task or thread of this name panicked.
    #[error("task {0} panicked")]
    Panic(String),
    /// A task panicked or was cancelled.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
    /// The apply loop has ended, and has reported why.
    #[error("the apply loop has stopped")]
    ApplyEnded,
    /// The member was stopped before the operation finished.
    #[error("the member is stopping")]
    Stopped,
    /// The running member failed with this error.
    #[error(transparent)]
    Failed(Arc<FatalError>),
    /// The log has left out entries. Nothing after them was applied.
    #[error("the log continues with entry {next}, but the last applied entry is {applied}")]
    LogGap {
        /// The index of the last applied entry.
        applied: u64,
        /// The index of the entry that was delivered next.
        next: u64,
    },
}

impl FatalError {
    /// The error of an extra, if this is one of type `E`.
    pub fn of_extra<E: std::error::Error + 'static>(&self) -> Option<&E> {
        match self {
            FatalError::Extra(error) => error.downcast_ref(),
            FatalError::Failed(cause) => cause.of_extra(),
            _ => None,
        }
    }
}

impl From<NodeError> for FatalError {
    fn from(error: NodeError) -> Self {
        FatalError::Replica(error.into())
    }
}

impl From<DatadirError> for FatalError {
    fn from(error: DatadirError) -> Self {
        DataError::Files(error).into()
    }
}

impl From<EstablishError> for FatalError {
    fn from(error: EstablishError) -> Self {
        match error {
            EstablishError::Storage(error) => error.into(),
            EstablishError::Files(error) => error.into(),
            EstablishError::Refused(refusal) => DataError::NotTakenOver(Box::new(refusal)).into(),
        }
    }
}

impl From<oxetcd_config::ClusterError> for FatalError {
    fn from(error: oxetcd_config::ClusterError) -> Self {
        MembershipError::InitialCluster(error).into()
    }
}

/// A setting that parses, but cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SettingError {
    /// A client URL needs TLS, and there is no certificate.
    #[error("TLS key/cert (--cert-file, --key-file) must be provided for client url {0} with HTTPS scheme")]
    NoClientCertificate(Box<Url>),
    /// A metrics URL needs TLS, and there is no certificate.
    #[error("client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")]
    NoMetricsCertificate,
    /// A JWT key cannot be read.
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    /// Tracing cannot be enabled.
    #[error(transparent)]
    Traces(#[from] oxetcd_metrics::TracesError),
}

/// A key file that cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", path.display())]
#[non_exhaustive]
pub struct KeyFileError {
    /// The file.
    pub path: PathBuf,
    /// The operating system's error.
    pub source: io::Error,
}

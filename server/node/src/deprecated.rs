//! The API of earlier releases, over today's. Nothing in this workspace uses it, and no new code belongs
//! here.
//!
//! First come `MemberError` and the old methods of types that still exist, then one module per formerly
//! public module, in alphabetical order. Each item re-exports, or converts arguments and errors. Types that
//! moved to `oxetcd-transport` (`net`) are defined again, because cargo-semver-checks cannot follow a
//! re-export from another crate.

use self::state::Shared;
use crate::{
    Error, FatalError,
    authn::{Logins, passwords::Passwords},
    authz::Credentials,
    coordination::data_loss::Returning,
    peer::PeerClient,
    tasks::Shutdown,
    tls::Secure,
};
use oxetcd_config::Config;
use oxetcd_consensus::{NodeError, SnapError, WalError, replica::ReplicaError};
use std::sync::Arc;
use tonic::{Code, Status};

// Earlier releases implemented `UnwindSafe` for these types. That is still sound: the errors that they now
// hold are only ever replaced whole.
impl std::panic::UnwindSafe for Logins {}
impl std::panic::UnwindSafe for Shutdown {}

fn to_status(error: impl Into<Error>) -> Status {
    let error = error.into();
    Status::new(Code::from(error.kind() as i32), error.to_string())
}

// Hidden by its module and its re-export: rustdoc omits the auto traits of a hidden type, which fails
// cargo-semver-checks.
#[deprecated(note = "use `FatalError`")]
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    #[error("{0}")]
    Config(String),
    #[error(transparent)]
    Tls(#[from] oxetcd_tls::TlsError),
    #[error("auth: invalid auth options")]
    TokenOptions,
    #[error(transparent)]
    Jwt(#[from] oxetcd_auth::JwtError),
    #[error("{0}")]
    DataDir(String),
    #[error("{0}")]
    Cluster(String),
    #[error(transparent)]
    Engine(#[from] oxetcd_storage::Error),
    #[error(transparent)]
    Store(#[from] oxetcd_mvcc::Error),
    #[error(transparent)]
    Machine(#[from] oxetcd_machine::Failure),
    #[error(transparent)]
    Wal(#[from] WalError),
    #[error(transparent)]
    Snapshot(#[from] SnapError),
    #[error(transparent)]
    Export(#[from] oxetcd_datadir::ExportFailure),
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    #[error("log entry {index} is no configuration change: {cause}")]
    ConfChange { index: u64, cause: String },
    #[error(transparent)]
    System(#[from] std::io::Error),
    #[error("thread {0} panicked")]
    Panic(String),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
    #[error("entries are no longer applied")]
    ApplyEnded,
}

impl From<NodeError> for MemberError {
    fn from(error: NodeError) -> Self {
        MemberError::Replica(error.into())
    }
}

impl From<MemberError> for String {
    fn from(error: MemberError) -> Self {
        error.to_string()
    }
}

fn to_member_error(error: FatalError) -> MemberError {
    match error {
        FatalError::Setting(error) => MemberError::Config(error.to_string()),
        FatalError::Data(error) => MemberError::DataDir(error.to_string()),
        FatalError::Membership(_)
        | FatalError::Datastore(_)
        | FatalError::Stopped
        | FatalError::LogGap { .. }
        | FatalError::Failed(_) => MemberError::Cluster(error.to_string()),
        FatalError::ConfChange { index, source } => {
            MemberError::ConfChange { index, cause: source.to_string() }
        }
        FatalError::TokenOptions => MemberError::TokenOptions,
        FatalError::ApplyEnded => MemberError::ApplyEnded,
        FatalError::Tls(cause) => MemberError::Tls(cause),
        FatalError::Jwt(cause) => MemberError::Jwt(cause),
        FatalError::Engine(cause) => MemberError::Engine(cause),
        FatalError::Store(cause) => MemberError::Store(cause),
        FatalError::Machine(cause) => MemberError::Machine(cause),
        FatalError::Wal(cause) => MemberError::Wal(cause),
        FatalError::Snapshot(cause) => MemberError::Snapshot(cause),
        FatalError::Export(cause) => MemberError::Export(cause),
        FatalError::Replica(cause) => MemberError::Replica(cause),
        FatalError::System(cause) => MemberError::System(cause),
        FatalError::Panic(cause) => MemberError::Panic(cause),
        FatalError::Task(cause) => MemberError::Task(cause),
    }
}

impl Shutdown {
    #[deprecated(note = "use `RunningNode::finish`")]
    #[doc(hidden)]
    pub fn cause(&self) -> Option<String> {
        self.failure().map(|error| error.to_string())
    }
}

impl crate::bootstrap::StopExport {
    #[deprecated(note = "use `RunningNode::finish`")]
    #[doc(hidden)]
    pub fn write(&self, buffer: &oxetcd_storage::Buffer) {
        self.write_if_feasible(buffer, || 0);
    }
}

impl Secure {
    #[deprecated(note = "use `PreparedNode`")]
    #[doc(hidden)]
    pub fn of(config: &Config) -> Result<Secure, MemberError> {
        Secure::load(config).map_err(to_member_error)
    }
}

impl Logins {
    #[deprecated(note = "use `check_auth_tokens`")]
    #[doc(hidden)]
    pub fn new(config: &Config) -> Result<Logins, MemberError> {
        Logins::from_config(config).map_err(to_member_error)
    }
}

impl Returning {
    #[deprecated(note = "use `PreparedNode::open`")]
    #[doc(hidden)]
    pub async fn check(self, config: &Config, client: &PeerClient) -> Result<(), MemberError> {
        self.verify(config, client).await.map_err(to_member_error)
    }
}

impl Credentials {
    #[deprecated(note = "use `Credentials::from_request`")]
    #[doc(hidden)]
    pub fn of<B>(member: &Shared, request: &http::Request<B>) -> Option<Credentials> {
        member.machine().auth().is_enabled().then(|| Credentials::from_request(request))
    }

    #[deprecated(note = "use `Credentials::from_request`")]
    #[doc(hidden)]
    pub fn of_stream<B>(request: &http::Request<B>) -> Credentials {
        Credentials::from_request(request)
    }
}

impl Passwords {
    #[deprecated(note = "use `Users::identify_by_password`")]
    #[doc(hidden)]
    pub async fn check(&self, user: &str, password: &str, hash: Vec<u8>) -> Result<bool, Status> {
        self.verify(user, password, hash).await.map_err(to_status)
    }

    #[deprecated(note = "use `Users::user_add`")]
    #[doc(hidden)]
    pub async fn hash(&self, password: String) -> Result<String, Status> {
        self.hash_new(password).await.map_err(to_status)
    }
}

#[deprecated(note = "use `Context` and the handles of `Node`")]
#[doc(hidden)]
pub mod access;

#[deprecated(note = "the handles of `Node` admit their own work")]
#[doc(hidden)]
pub mod admission;
pub(crate) use admission::Wrappers;

#[deprecated(note = "use `oxetcd_server::Member`")]
#[doc(hidden)]
pub mod assemble {
    use crate::deprecated::{Arc, Config, MemberError, Shared, to_member_error};
    pub use crate::startup::boot_options;
    use crate::{
        bootstrap::{Booted, StopExport},
        peer::Dialer,
        startup::Started,
        workers::Watching,
    };
    use oxetcd_metrics::Metrics;
    use std::thread::JoinHandle;

    pub struct Running {
        pub shared: Arc<Shared>,
        pub threads: Vec<JoinHandle<()>>,
        pub watching: Watching,
        pub stop_export: StopExport,
    }

    pub fn run(
        config: &Config,
        booted: Booted,
        metrics: Arc<Metrics>,
        dialer: Dialer,
    ) -> Result<Running, MemberError> {
        let (Started { member, threads, watching, .. }, stop_export) =
            crate::startup::run(config, booted, metrics, dialer).map_err(to_member_error)?;
        Ok(Running { shared: Arc::new(Shared::over(member)), threads, watching, stop_export })
    }
}

#[deprecated(note = "the handles of `Node` run their own background work")]
#[doc(hidden)]
pub mod background {
    #[cfg(feature = "failpoints")]
    pub use crate::overload::background::failpoint;
    pub use crate::overload::background::{on_thread, run, with_low_priority};
}

#[deprecated(note = "use `oxetcd_server::Member`")]
#[doc(hidden)]
pub mod boot {
    pub use crate::bootstrap::{BootOptions, Booted, Joining, StopExport};
    use crate::deprecated::{MemberError, to_member_error};

    pub fn boot(options: &BootOptions) -> Result<Booted, MemberError> {
        crate::bootstrap::boot(options, usize::MAX, &Default::default()).map_err(to_member_error)
    }
}

#[deprecated(note = "use `Cluster` and `Maintenance`")]
#[doc(hidden)]
pub mod cluster;

#[deprecated(note = "an internal of the log")]
#[doc(hidden)]
pub mod conf_change {
    use crate::deprecated::{MemberError, to_member_error};
    use oxetcd_consensus::raftpb::{ConfChange, Entry};

    pub fn decode(entry: &Entry) -> Result<(ConfChange, oxetcd_machine::MemberChange), MemberError> {
        crate::log::raft::conf_change::decode(entry).map_err(to_member_error)
    }
}

#[deprecated(note = "use `describe_request`")]
#[doc(hidden)]
pub mod describe {
    pub use crate::observe::describe::request;
}

#[deprecated(note = "use `Node::progress` and `Node::leader_lost`")]
#[doc(hidden)]
pub mod leadership {
    pub use crate::leader::{LeaderView, Leadership, Lost};
}

#[deprecated(note = "use `Leases`")]
#[doc(hidden)]
pub mod lease_leader;

#[deprecated(note = "use `Users`")]
#[doc(hidden)]
pub mod logins {
    pub use crate::authn::Logins;
}

#[deprecated(note = "use `oxetcd_server::Member`")]
#[doc(hidden)]
pub mod loops {
    use super::Shared;
    pub use crate::workers::{StoreHistory, Watching};

    pub async fn finish_downgrade_snapshot(shared: &Shared) {
        crate::workers::finish_downgrade_snapshot(
            &shared.inner.database,
            &shared.inner.log,
            &shared.shutdown,
        )
        .await;
    }

    pub async fn write_leases_down(shared: &Shared, timeout: std::time::Duration) {
        crate::workers::checkpoint_leases(&shared.inner.leases, &shared.inner.log, timeout).await;
    }
}

#[deprecated(note = "use `oxetcd_transport::server`")]
#[doc(hidden)]
pub mod net;

#[deprecated(note = "use `Maintenance::snapshot`")]
#[doc(hidden)]
pub mod open_view {
    pub use crate::database::OpenView;
}

#[deprecated(note = "an internal of the member")]
#[doc(hidden)]
pub mod peer_client {
    pub use crate::peer::{AskError, PeerClient, PeerRequest, PeerResponse};
}

#[deprecated(note = "the handles of `Node` check the quota")]
#[doc(hidden)]
pub mod quota {
    use super::{Shared, Status, to_status};
    pub use crate::space::quota::{LEASE_BYTES, of_put, of_txn};

    pub async fn check(member: &Shared, cost_bytes: u64) -> Result<(), Status> {
        crate::space::quota::check(&member.inner.database, &member.inner.log, &member.metrics, cost_bytes)
            .await
            .map_err(to_status)
    }
}

#[deprecated(note = "use `Node`")]
#[doc(hidden)]
pub mod state;

#[deprecated(note = "use `Error`")]
#[doc(hidden)]
pub mod status;

#[cfg(test)]
mod tests;

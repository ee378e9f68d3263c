//! The API of earlier releases, over today's. Nothing in this workspace uses it, and no new code belongs here.
//!
//! First come `MemberError` and the old methods of types that still exist, then one module per formerly public module, in
//! alphabetical order. Each item re-exports, or converts arguments and errors. Types that moved to `oxetcd-transport`
//! (`net`) are defined again, because cargo-semver-checks cannot follow a re-export from another crate.

use crate::{
    Error, FatalError, Node,
    authn::Logins,
    authn::passwords::Passwords,
    authz::Credentials,
    coordination::data_loss::Returning,
    overload::{Admission, Client, ClientId, Permit},
    peer::PeerClient,
    shared::{ReadBarrier, Shared, Shutdown},
    tls::Secure,
};
use futures::{TryFutureExt, future::BoxFuture};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, Request};
use oxetcd_config::Config;
use oxetcd_consensus::{NodeError, SnapError, WalError, replica::ReplicaError};
use std::sync::Arc;
use tonic::{Code, Status};

// Earlier releases had these. The types now hold errors, which are only ever replaced whole.
impl std::panic::UnwindSafe for Logins {}
impl std::panic::UnwindSafe for Shutdown {}

fn to_status(error: impl Into<Error>) -> Status {
    let error = error.into();
    Status::new(Code::from(error.kind() as i32), error.to_string())
}

#[doc(hidden)]
impl From<Arc<Shared>> for Node {
    fn from(shared: Arc<Shared>) -> Self {
        Node(shared)
    }
}

// Hidden by its module and its re-export: rustdoc omits the auto traits of a hidden type, which fails cargo-semver-checks.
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

impl Shared {
    #[deprecated(note = "use `Cluster::replication`")]
    #[doc(hidden)]
    pub fn raft_status(&self) -> BoxFuture<'static, Option<oxetcd_consensus::node::Status>> {
        let raft = (&*self.log as &dyn std::any::Any).downcast_ref::<crate::log::raft::RaftLog>();
        let status = raft.map(|raft| raft.status(|status| status));
        Box::pin(async move { status?.await.ok() })
    }

    #[deprecated(note = "use the handles of `Node`")]
    #[doc(hidden)]
    pub fn propose(&self, request: InternalRaftRequest) -> Result<state::Proposal, Status> {
        Ok(state::Proposal(self.submit(request).map_err(to_status)?.0))
    }

    #[deprecated(note = "use the handles of `Node`")]
    #[doc(hidden)]
    pub fn propose_in_term(
        &self,
        request: InternalRaftRequest,
        term: u64,
    ) -> Result<state::Proposal, Status> {
        Ok(state::Proposal(self.submit_in_term(request, term).map_err(to_status)?.0))
    }

    #[deprecated(note = "use `V2::write`")]
    #[doc(hidden)]
    pub fn propose_v2(&self, request: Request, term: Option<u64>) -> Result<state::Proposal, Status> {
        Ok(state::Proposal(self.submit_v2(request, term).map_err(to_status)?.0))
    }

    #[deprecated(note = "use the handles of `Node`")]
    #[doc(hidden)]
    pub fn barrier(&self) -> state::Barrier {
        to_barrier(self.read_barrier())
    }

    #[deprecated(note = "use `Maintenance::check_health`")]
    #[doc(hidden)]
    pub fn raft_barrier(&self) -> state::Barrier {
        to_barrier(self.log_barrier())
    }

    #[deprecated(note = "use `Keys::compact`")]
    #[doc(hidden)]
    pub fn when_compacted(&self, revision: i64) -> BoxFuture<'static, Result<(), Status>> {
        Box::pin(self.compaction_finished(revision).map_err(to_status))
    }
}

fn to_barrier(barrier: ReadBarrier) -> state::Barrier {
    match barrier {
        ReadBarrier::Ready => state::Barrier::Ready,
        ReadBarrier::Unavailable => state::Barrier::Waiting(tokio::sync::oneshot::channel().1),
        ReadBarrier::Waiting(receiver) => state::Barrier::Waiting(receiver),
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

impl Admission {
    #[deprecated(note = "use `Keys::range`, which takes turns")]
    #[doc(hidden)]
    pub async fn turn(&self, client: net::Remote) -> Permit<ClientId> {
        self.acquire(Client::new(None, client.into()).id()).await
    }
}

#[deprecated(note = "use `Context` and the handles of `Node`")]
#[doc(hidden)]
pub mod access {
    use super::{Shared, Status, to_status};
    use crate::authz::{self, Context};
    pub use crate::authz::{AsUser, Credentials, UserSlot, permissions};
    use oxetcd_auth::Caller;

    pub async fn admit(member: &Shared, path: &str, shown: Option<&Credentials>) -> Result<(), Status> {
        let (Some(credentials), Some(method)) = (shown, path.trim_start_matches('/').split_once('/')) else {
            return Ok(());
        };
        let context = Context::new(credentials.clone());
        let admitted = match method {
            (
                "etcdserverpb.Maintenance",
                "Defragment" | "Snapshot" | "Hash" | "HashKV" | "MoveLeader" | "Downgrade",
            )
            | ("etcdserverpb.Cluster", "MemberAdd" | "MemberRemove" | "MemberUpdate" | "MemberPromote")
            | ("etcdserverpb.KV", "Compact") => context.require_admin(member).await,
            ("etcdserverpb.Maintenance", "Alarm" | "Status")
            | ("etcdserverpb.Cluster", "MemberList")
            | ("etcdserverpb.Lease", "LeaseGrant" | "LeaseRevoke" | "LeaseTimeToLive" | "LeaseLeases") => {
                context.require_user(member).await.map(drop)
            }
            _ => Ok(()),
        };
        admitted.map_err(to_status)
    }

    pub async fn identify(member: &Shared, shown: Option<&Credentials>) -> Result<Option<Caller>, Status> {
        let Some(credentials) = shown else { return Ok(None) };
        authz::identify(member, credentials).await.map_err(to_status)
    }

    pub async fn caller(member: &Shared, extensions: &http::Extensions) -> Result<Option<Caller>, Status> {
        identify(member, extensions.get()).await
    }

    pub fn is_unchanged(machine: &oxetcd_machine::Machine, caller: Option<&Caller>) -> Result<(), Status> {
        authz::check_unchanged(machine, caller).map_err(to_status)
    }
}

#[deprecated(note = "the handles of `Node` pace their own work")]
#[doc(hidden)]
pub mod admission {
    pub use crate::overload::{Admission, Pacer};
}

#[deprecated(note = "use `oxetcd_server::Member`")]
#[doc(hidden)]
pub mod assemble {
    use crate::deprecated::{Arc, Config, MemberError, to_member_error};
    pub use crate::startup::{Running, boot_options};
    use crate::{bootstrap::Booted, peer::Dialer};
    use oxetcd_metrics::Metrics;

    pub fn run(
        config: &Config,
        booted: Booted,
        metrics: Arc<Metrics>,
        dialer: Dialer,
    ) -> Result<Running, MemberError> {
        crate::startup::run(config, booted, metrics, dialer).map_err(to_member_error)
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
        crate::bootstrap::boot(options).map_err(to_member_error)
    }
}

#[deprecated(note = "use `Cluster` and `Maintenance`")]
#[doc(hidden)]
pub mod cluster {
    use super::{Shared, Status, to_status};
    pub use crate::coordination::hand_over_before_stopping;

    pub const V2_SPOKEN: &str = crate::peer::routes::V2_SUPPORTED;

    pub async fn transfer(member: &Shared, to: u64, timeout: std::time::Duration) -> Result<(), Status> {
        crate::coordination::transfer(member, to, timeout).await.map_err(to_status)
    }

    pub mod contact {
        pub use crate::coordination::contact::watch;
    }

    pub mod corruption {
        use crate::deprecated::{Arc, MemberError, Shared, to_member_error};

        pub async fn check_at_start(member: &Arc<Shared>) -> Result<(), MemberError> {
            crate::coordination::corruption::StartCheck::begin(member)
                .await
                .map(drop)
                .map_err(to_member_error)
        }
    }

    pub mod discover {
        use crate::deprecated::{Config, MemberError, to_member_error};

        pub async fn first_members(config: Config) -> Result<Config, MemberError> {
            crate::coordination::discover::first_members(config).await.map_err(to_member_error)
        }
    }

    pub mod downgrade {
        use super::{Shared, Status, to_status};
        use crate::coordination::downgrade;
        pub use crate::coordination::downgrade::{cancel, watch};

        pub async fn validate(here: &Shared, target: &str) -> Result<String, Status> {
            downgrade::validate(here, target).await.map_err(to_status)
        }

        pub async fn enable(here: &Shared, target: &str) -> Result<String, Status> {
            downgrade::enable(here, target).await.map_err(to_status)
        }
    }

    pub mod forgotten {
        pub use crate::coordination::data_loss::Returning;
    }

    pub mod join {
        use crate::bootstrap::Joining;
        pub use crate::coordination::join::has_log;
        use crate::deprecated::{Config, MemberError, PeerClient, to_member_error};

        pub async fn prepare(config: &Config, client: &PeerClient) -> Result<Option<Joining>, MemberError> {
            crate::coordination::join::prepare(config, client).await.map_err(to_member_error)
        }
    }

    pub mod membership {
        use super::{Shared, Status, to_status};
        use crate::coordination::membership;
        use oxetcd_machine::Member;

        pub async fn add(
            here: &Shared,
            peer_urls: &[String],
            is_learner: bool,
        ) -> Result<(Member, Vec<Member>), Status> {
            membership::add(here, peer_urls, is_learner).await.map_err(to_status)
        }

        pub async fn remove(here: &Shared, id: u64) -> Result<Vec<Member>, Status> {
            membership::remove(here, id).await.map_err(to_status)
        }

        pub async fn update(here: &Shared, id: u64, peer_urls: Vec<String>) -> Result<Vec<Member>, Status> {
            membership::update(here, id, peer_urls).await.map_err(to_status)
        }

        pub async fn promote(here: &Shared, id: u64) -> Result<Vec<Member>, Status> {
            membership::promote(here, id, None).await.map_err(to_status)
        }
    }

    pub mod publish {
        use crate::deprecated::{MemberError, Shared, to_member_error};

        pub async fn publish(here: &Shared, name: &str, client_urls: &[String]) -> Result<(), MemberError> {
            crate::coordination::publish::publish(here, name, client_urls).await.map_err(to_member_error)
        }
    }

    pub mod version_monitor {
        use super::{Shared, Status, to_status};
        use crate::coordination::version_monitor;
        pub use crate::coordination::version_monitor::watch;

        pub async fn update(here: &Shared, raise: bool) -> Result<(), Status> {
            version_monitor::update(here, raise).await.map_err(to_status)
        }

        pub async fn raise(here: &Shared) -> Result<String, Status> {
            version_monitor::raise(here).await.map_err(to_status)
        }
    }
}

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
pub mod lease_leader {
    use super::{Shared, Status, to_status};
    use crate::lessor::{self, LessorError};
    use oxetcd_api::{
        LeaseId,
        etcdserverpb::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse},
    };

    pub const RENEWALS: &str = crate::peer::routes::LEASE_RENEW;
    pub const PROTOBUF: &str = crate::peer::routes::PROTOBUF;

    #[derive(Debug)]
    pub enum Refusal {
        NotFound,
        NotNow(&'static str),
        Failed(Status),
    }

    fn to_refusal(error: LessorError) -> Refusal {
        match error {
            LessorError::NotFound => Refusal::NotFound,
            LessorError::Retry(reason) => Refusal::NotNow(reason),
            LessorError::Failed(error) => Refusal::Failed(to_status(error)),
        }
    }

    pub async fn renew(member: &Shared, id: LeaseId) -> Result<i64, Refusal> {
        lessor::renew(member, id).await.map_err(to_refusal)
    }

    pub async fn renew_here(member: &Shared, id: LeaseId) -> Result<i64, Refusal> {
        lessor::renew_here(member, id).await.map_err(to_refusal)
    }

    pub async fn time_to_live(
        member: &Shared,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Refusal> {
        lessor::time_to_live(member, request, crate::overload::ClientId::of(()))
            .await
            .map(|found| found.into_response(&|| {}))
            .map_err(to_refusal)
    }

    pub async fn time_to_live_here(
        member: &Shared,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Refusal> {
        lessor::time_to_live_here(member, request)
            .await
            .map(|found| found.into_response(&|| {}))
            .map_err(to_refusal)
    }
}

#[deprecated(note = "use `Users`")]
#[doc(hidden)]
pub mod logins {
    pub use crate::authn::Logins;
}

#[deprecated(note = "use `oxetcd_server::Member`")]
#[doc(hidden)]
pub mod loops {
    pub use crate::workers::{StoreHistory, Watching, finish_downgrade_snapshot, write_leases_down};
}

#[deprecated(note = "use `oxetcd_transport::server`")]
#[doc(hidden)]
pub mod net {
    use crate::MemberError;
    pub use crate::{observe::transport::count_reloads, tls::Secure};
    use futures::future::BoxFuture;
    use hyper::{Request, Response, body::Incoming};
    pub use oxetcd_tls::Identity;
    use oxetcd_tls::ServerTls;
    use oxetcd_transport::server as transport;
    use std::{
        fmt, io,
        net::SocketAddr,
        sync::Arc,
        task::{Context, Poll},
        time::Duration,
    };
    use tokio::sync::Semaphore;
    use tokio_util::sync::CancellationToken;
    use tonic::body::Body;

    pub type Answer = transport::ResponseFuture;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub enum Remote {
        Tcp(SocketAddr),
        Unix,
    }

    impl From<Remote> for transport::Remote {
        fn from(remote: Remote) -> Self {
            match remote {
                Remote::Tcp(address) => Self::Tcp(address),
                Remote::Unix => Self::Unix,
            }
        }
    }

    impl From<transport::Remote> for Remote {
        fn from(remote: transport::Remote) -> Self {
            match remote {
                transport::Remote::Tcp(address) => Self::Tcp(address),
                transport::Remote::Unix => Self::Unix,
            }
        }
    }

    impl fmt::Display for Remote {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            transport::Remote::from(*self).fmt(f)
        }
    }

    pub trait Handler: Send + Sync + 'static {
        fn handle(self: &Arc<Self>, request: Request<Incoming>, remote: Remote) -> Answer;

        fn audience(&self) -> &'static str {
            "client"
        }
    }

    struct Adapter<H>(Arc<H>);

    impl<H: Handler> transport::Handler for Adapter<H> {
        fn handle(self: &Arc<Self>, request: Request<Incoming>, remote: transport::Remote) -> Answer {
            self.0.handle(request, remote.into())
        }

        fn audience(&self) -> &'static str {
            self.0.audience()
        }
    }

    #[derive(Clone, Copy, Debug)]
    pub struct ConnectionLimits {
        pub max_concurrent_streams: u32,
        pub keepalive_interval: Duration,
        pub keepalive_timeout: Duration,
    }

    pub struct Listener {
        inner: transport::Listener,
        pub plain: bool,
        pub tls: Option<Arc<ServerTls>>,
        pub room: Option<Arc<Semaphore>>,
    }

    impl Listener {
        pub fn tcp_address(&self) -> Option<SocketAddr> {
            self.inner.tcp_address()
        }

        pub fn address(&self) -> String {
            self.inner.address()
        }
    }

    pub async fn bind_all<'a>(
        urls: impl IntoIterator<Item = &'a str>,
        options: oxetcd_config::SocketOptions,
        tls: Option<&Arc<ServerTls>>,
    ) -> io::Result<Vec<Listener>> {
        let wrap = |inner: transport::Listener| Listener {
            plain: inner.plain,
            tls: inner.tls.clone(),
            room: None,
            inner,
        };
        Ok(transport::bind_all(urls, options.reuse_port, tls).await?.into_iter().map(wrap).collect())
    }

    pub fn serve<H: Handler>(
        listener: Listener,
        handler: Arc<H>,
        limits: ConnectionLimits,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let Listener { mut inner, plain, tls, room } = listener;
        (inner.plain, inner.tls, inner.permits) = (plain, tls, room);
        let ConnectionLimits { max_concurrent_streams, keepalive_interval, keepalive_timeout } = limits;
        let limits =
            transport::ConnectionLimits { max_concurrent_streams, keepalive_interval, keepalive_timeout };
        transport::serve(inner, Arc::new(Adapter(handler)), limits, stop)
    }

    pub fn boxed(answer: impl Future<Output = Response<Body>> + Send + 'static) -> Answer {
        transport::boxed(answer)
    }

    pub fn raise_limit() {
        transport::raise_limit();
    }

    pub fn room_for_connections() -> Result<Arc<Semaphore>, MemberError> {
        transport::connection_permits().map_err(|error| MemberError::Config(error.to_string()))
    }

    #[derive(Default)]
    pub struct Burst(transport::Burst);

    impl Burst {
        pub fn add(&mut self, bytes: usize) {
            self.0.add(bytes);
        }

        pub fn poll_yield(&mut self, context: &mut Context<'_>) -> Poll<()> {
            self.0.poll_yield(context)
        }
    }

    pub mod timeout {
        use http::HeaderMap;
        use oxetcd_transport::server::timeout;
        use std::time::Duration;
        use tokio::time::Instant;
        use tonic::Status;

        pub fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, String> {
            timeout::timeout(headers).map_err(|error| error.value().to_owned())
        }

        pub fn deadline(headers: &HeaderMap) -> Result<Option<Instant>, Status> {
            timeout::deadline(headers)
        }

        pub fn late() -> Status {
            timeout::deadline_exceeded()
        }

        pub fn within<T>(
            deadline: Option<Instant>,
            answer: impl Future<Output = Result<T, Status>>,
        ) -> impl Future<Output = Result<T, Status>> {
            timeout::within(deadline, answer)
        }

        pub fn end<F>(
            told: Option<F>,
            deadline: Option<Instant>,
        ) -> Option<impl Future<Output = Status> + Send + use<F>>
        where
            F: Future<Output = Status> + Send,
        {
            timeout::end(told, deadline)
        }
    }

    pub mod unary {
        use bytes::{Bytes, BytesMut};
        use oxetcd_transport::server::unary;
        use prost::Message;
        use std::collections::VecDeque;
        use tokio::sync::mpsc;
        use tonic::{Status, body::Body};

        pub const PREFIX_BYTES: usize = unary::PREFIX_BYTES;

        pub fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
            unary::decode(message)
        }

        pub async fn read<B>(body: B, limit_bytes: usize) -> Result<Bytes, Status>
        where
            B: hyper::body::Body<Data = Bytes, Error: std::fmt::Display> + Unpin,
        {
            unary::read(body, limit_bytes).await
        }

        pub fn begin(length: usize, room: usize) -> BytesMut {
            unary::begin(length, room)
        }

        pub struct Reply {
            pub first: Bytes,
            pub rest: VecDeque<Bytes>,
            pub later: Option<mpsc::Receiver<Result<Vec<Bytes>, Status>>>,
        }

        impl Reply {
            pub fn of<T: Message>(message: &T) -> Self {
                let unary::Reply { first, rest, later } = unary::Reply::of(message);
                Reply { first, rest, later }
            }

            pub fn message_bytes(&self) -> usize {
                unary::Reply { first: self.first.clone(), rest: VecDeque::new(), later: None }.message_bytes()
            }

            pub fn into_response(self) -> http::Response<Body> {
                unary::Reply { first: self.first, rest: self.rest, later: self.later }.into_response()
            }
        }
    }
}

#[deprecated(note = "use `Maintenance::snapshot`")]
#[doc(hidden)]
pub mod open_view {
    pub use crate::shared::OpenView;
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
        crate::space::quota::check(member, cost_bytes).await.map_err(to_status)
    }
}

#[deprecated(note = "use `Node`")]
#[doc(hidden)]
pub mod state {
    use super::{Error, Status, to_status};
    use crate::leader::Lost;
    pub use crate::shared::{Progress, RequestLimits, Shared, Shutdown, unix_nanos};
    use oxetcd_machine::{Outcome, Response};
    use std::{
        pin::Pin,
        task::{Context, Poll},
    };
    use tokio::sync::oneshot;

    pub struct Proposal(pub oneshot::Receiver<Result<Outcome, Lost>>);

    impl Future for Proposal {
        type Output = Result<Response, Status>;

        fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
            Pin::new(&mut self.0).poll(context).map(|settled| {
                settled.map_err(|_| to_status(Error::Stopped))?.map_err(to_status)?.map_err(to_status)
            })
        }
    }

    pub enum Barrier {
        Ready,
        Waiting(oneshot::Receiver<()>),
    }

    impl Future for Barrier {
        type Output = Result<(), Status>;

        fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
            match &mut *self {
                Barrier::Ready => Poll::Ready(Ok(())),
                Barrier::Waiting(receiver) => {
                    Pin::new(receiver).poll(context).map_err(|_| to_status(Error::Timeout))
                }
            }
        }
    }
}

#[deprecated(note = "use `Error`")]
#[doc(hidden)]
pub mod status {
    use super::{Code, Error, Status, to_status};
    use oxetcd_auth::AuthError;
    use oxetcd_machine::ApplyError;
    use oxetcd_mvcc::{Error as StoreError, check::Invalid};
    use tonic::body::Body;

    macro_rules! statuses {
        ($($name:ident = $error:expr;)*) => { $(pub fn $name() -> Status { to_status($error) })* };
    }

    statuses! {
        compacted = Error::Compacted;
        future_revision = Error::FutureRevision;
        key_not_found = Error::KeyNotFound;
        no_space = Error::NoSpace;
        lease_not_found = Error::LeaseNotFound;
        lease_exists = Error::LeaseExists;
        lease_ttl_too_large = Error::LeaseTtlTooLarge;
        request_too_large = Error::RequestTooLarge;
        too_many_requests = Error::TooManyRequests;
        not_leader = Error::NotLeader;
        bad_leader_transferee = Error::BadLeaderTransferee;
        no_leader = Error::NoLeader;
        leader_changed = Error::LeaderChanged;
        not_supported_for_learner = Error::NotSupportedForLearner;
        stopped = Error::Stopped;
        timeout = Error::Timeout;
        timeout_leader_failed = Error::TimeoutLeaderFailed;
        timeout_disconnected = Error::TimeoutDisconnected;
        timeout_transfer = Error::TimeoutTransfer;
        not_primary = Error::NotPrimary;
        corrupt = Error::Corrupt;
        member_not_found = Error::MemberNotFound;
        member_exists = Error::MemberExists;
        peer_url_exists = Error::PeerUrlExists;
        member_bad_urls = Error::MemberBadUrls;
        member_not_learner = Error::MemberNotLearner;
        learner_not_ready = Error::LearnerNotReady;
        too_many_learners = Error::TooManyLearners;
        not_enough_started_members = Error::NotEnoughStartedMembers;
        unhealthy = Error::Unhealthy;
        downgrade_bad_version = Error::DowngradeBadVersion;
        downgrade_bad_target = Error::DowngradeBadTarget;
        cluster_version_unavailable = Error::ClusterVersionUnavailable;
        downgrade_in_progress = Error::DowngradeInProgress;
        unknown_method = Error::UnknownMethod;
        user_empty = AuthError::UserEmpty;
        invalid_auth_token = AuthError::InvalidToken;
        unexpected_answer = Error::UnexpectedResponse;
    }

    pub fn of_lost(lost: crate::leader::Lost) -> Status {
        to_status(lost)
    }

    pub fn of_apply(error: &ApplyError) -> Status {
        match error {
            ApplyError::Store(error) => of_store(error),
            ApplyError::LeaseNotFound => lease_not_found(),
            ApplyError::LeaseExists => lease_exists(),
            ApplyError::LeaseTtlTooLarge => lease_ttl_too_large(),
            ApplyError::NoSpace => no_space(),
            ApplyError::Corrupt => corrupt(),
            ApplyError::Auth(error) => to_status(*error),
            ApplyError::Member(refusal) => to_status(*refusal),
            ApplyError::V2(error) => to_status(error.clone()),
            ApplyError::Unsupported(what) => to_status(Error::Unsupported(what)),
        }
    }

    pub fn of_auth(error: &AuthError) -> Status {
        to_status(*error)
    }

    pub fn of_store(error: &StoreError) -> Status {
        match error {
            StoreError::Compacted => compacted(),
            StoreError::FutureRevision => future_revision(),
            StoreError::KeyNotFound => key_not_found(),
            StoreError::LeaseNotFound => lease_not_found(),
            error => Status::unavailable(format!("etcdserver: {error}")),
        }
    }

    pub fn of_check(invalid: &Invalid) -> Status {
        to_status(*invalid)
    }

    pub fn of_storage(error: oxetcd_storage::Error) -> Status {
        to_status(error)
    }

    pub fn message_too_large(length: usize, limit: usize) -> Status {
        oxetcd_transport::server::message_too_large(length, limit)
    }

    pub fn in_reference_words(response: http::Response<Body>) -> http::Response<Body> {
        let sizes = Status::from_header_map(response.headers()).and_then(|status| {
            let rest = status.message().strip_prefix("Error, decoded message length too large: found ")?;
            let (length, limit) = rest.strip_suffix(" bytes")?.split_once(" bytes, the limit is: ")?;
            Some((length.parse().ok()?, limit.parse().ok()?))
        });
        sizes.map_or(response, |(length, limit)| message_too_large(length, limit).into_http())
    }

    pub fn client_left(status: &Status) -> bool {
        matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded | Code::Unavailable | Code::Unknown)
    }
}

#[cfg(test)]
mod net_tests {
    use super::net::{Answer, ConnectionLimits, Handler, Remote, bind_all, boxed, serve};
    use hyper::{Request, Response, body::Incoming};
    use std::{sync::Arc, time::Duration};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio_util::sync::CancellationToken;
    use tonic::body::Body;

    #[tokio::test]
    async fn an_old_handler_is_served_and_sees_its_client() {
        struct Echo;
        impl Handler for Echo {
            fn handle(self: &Arc<Self>, _: Request<Incoming>, remote: Remote) -> Answer {
                boxed(async move { Response::new(Body::new(remote.to_string())) })
            }
        }
        let bound = bind_all(["http://127.0.0.1:0"], Default::default(), None).await;
        let listener = bound.expect("a free port").remove(0);
        let mut client = tokio::net::TcpStream::connect(listener.address()).await.expect("it listens");
        let never = Duration::ZERO;
        let limits = ConnectionLimits {
            max_concurrent_streams: 1,
            keepalive_interval: never,
            keepalive_timeout: never,
        };
        tokio::spawn(serve(listener, Arc::new(Echo), limits, CancellationToken::new()));
        client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.expect("an open connection");
        let mut response = String::new();
        client.read_to_string(&mut response).await.expect("a response");
        assert!(response.ends_with(&client.local_addr().expect("an address").to_string()), "{response}");
    }
}

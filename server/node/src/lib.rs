//! A running member of oxetcd without its wire protocols.
//!
//! `Node` is the only entry point. It offers one handle per kind of request (`Keys`, `Leases`, `Watches`,
//! `Users`, `Cluster`, `Maintenance`, `Clients`, `V2`). A request carries a `Context` that identifies its caller, is
//! authorized by its handle, and fails with an `Error`.
//!
//! A member is started through `PreparedNode`, `OpenedNode` and `RunningNode`, which fail with a
//! `FatalError`.

mod advice;
mod authn;
mod authz;
mod autopilot;
mod bootstrap;
mod clock;
mod cluster_view;
mod coordination;
mod database;
mod datastore_log;
mod error;
mod fatal;
mod handles;
mod health;
mod integrity;
mod leader;
mod lessor;
mod lifecycle;
mod log;
mod log_client;
mod log_sink;
mod node;
mod observe;
mod overload;
mod peer;
pub mod protocol;
mod raft_log;
mod sharing;
mod space;
mod startup;
mod tasks;
mod timeline;
mod tls;
mod workers;

pub use authz::{Context, Credentials, Login, UserSlot, Written};
pub use autopilot::{PendingMember, Unreached, note_failure};
pub use clock::unix_nanos;
pub use coordination::restore::RestoreAgreement;
pub use error::{Error, ErrorKind};
pub use fatal::{
    ConfChangeError, DataError, DataLoss, DatastoreError, Divergence, EarlierData, FatalError, KeyFileError,
    MembershipError, SettingError,
};
pub use handles::{
    CallPurpose, Clients, Cluster, Encoded, Estimates, Keys, Leases, Maintenance, RangePages, Remainder,
    SnapshotStream, Users, V2, WatchStream, Watches,
};
pub use handles::{LaterEvents, OnCreate, WatchStreamOptions};
pub use lifecycle::{
    Closer, OpenedNode, PreparedNode, RunningNode, check_archive, check_auth_tokens, check_datastore,
    check_initial_cluster, check_tls, probe_archive,
};
pub use lifecycle::{DataCheck, Served, check_data, open_copy, scan_limit_bytes};
pub use log::{MemberProgress, Replication};
pub use log_client::{Progress, RequestLimits};
pub use node::Node;
pub use observe::RequestNames;
pub use observe::describe::request as describe_request;
#[cfg(feature = "failpoints")]
pub use overload::background::failpoint;
pub use overload::background::{offload, offload_unless_small};
pub use overload::{async_workers, datastore_cache_bytes, free_memory_bytes};
pub use peer::routes as peer_routes;
pub use sharing::CallUsage;
pub use timeline::{RevisionAt, Times};
pub use workers::StoreHistory;

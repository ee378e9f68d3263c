//! A running member of oxetcd without its wire protocols.
//!
//! `Node` is the only entry point for requests. It offers one handle per kind of request (`Keys`, `Leases`,
//! `Watches`, `Users`, `Cluster`, `Maintenance`, `Clients`, `V2`). A request carries a `Context` that identifies its
//! caller, is authorized by its handle, and fails with an `Error`.
//!
//! A member is started through `PreparedNode`, `OpenedNode` and `RunningNode`, which fail with a
//! `FatalError`.
//!
//! This crate knows no extra. Those plug in at two seams: `extra` adds to a member, and `log` replaces raft.

mod advice;
mod authn;
mod authz;
mod bootstrap;
mod clock;
mod cluster_view;
mod coordination;
mod database;
mod error;
pub mod extra;
mod fatal;
mod handles;
mod health;
mod host;
mod integrity;
mod leader;
mod lessor;
mod lifecycle;
pub mod log;
mod log_client;
mod log_link;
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
mod tls;
mod workers;

pub use authz::{Context, Credentials, Login, UserSlot, Written};
pub use clock::unix_nanos;
pub use coordination::restore::RestoreAgreement;
pub use error::{Error, ErrorKind};
pub use fatal::{
    ConfChangeError, DataError, DataLoss, Divergence, FatalError, KeyFileError, MembershipError, SettingError,
};
pub use handles::{
    CallPurpose, Clients, Cluster, Encoded, Estimates, Keys, Leases, Maintenance, RangePages, Remainder,
    SnapshotStream, Users, V2, WatchStream, Watches,
};
pub use handles::{LaterEvents, OnCreate, WatchStreamOptions};
pub use host::{Fitness, Host};
pub use lifecycle::{
    Closer, DataCheck, OpenedNode, PreparedNode, RunningNode, check_auth_tokens, check_data,
    check_initial_cluster, check_tls, open_copy,
};
pub use log::{MemberProgress, Replication};
pub use log_client::{Progress, RequestLimits};
pub use log_link::{LogLink, OpenedLog};
pub use node::Node;
pub use observe::RequestNames;
pub use observe::describe::request as describe_request;
#[cfg(feature = "failpoints")]
pub use overload::background::failpoint;
pub use overload::background::{offload, offload_unless_small};
pub use overload::{MemoryBudget, async_workers, free_memory_bytes, peak_memory_bytes};
pub use peer::{PeerLink, routes as peer_routes};
pub use raft_log::conf_change;
pub use sharing::CallUsage;
pub use workers::StoreHistory;

/// What an extra needs in order to bootstrap or join a cluster in the core's place.
pub mod joining {
    pub use crate::{
        bootstrap::{Joining, earlier_data},
        coordination::{
            join::has_log,
            lists::{ListError, PeerList, ask_for_lists, parse_list},
            origin::inherit as inherit_origin,
            versions::check_versions,
        },
        peer::{PeerClient, PeerRequest, PeerRequestError, PeerResponse},
        startup::lease_config,
    };
}

//! The member's API: one handle per kind of request.
//!
//! Invariants:
//! * A method that takes a [`Context`] authorizes its request when it runs, so a client cannot keep a
//!   permission by opening a call early and completing it late. The others, for probes, peers and v2, check nothing.
//! * Every client's read of keys passes [`read::read`], and every v3 write [`write::write`].

mod cluster;
mod deferred;
mod event_reader;
mod keys;
mod large_range;
mod leases;
mod maintenance;
mod previous_len;
mod range;
mod range_stream;
mod read;
mod regrant;
mod segments;
mod sender;
mod snapshot;
mod sort_size;
mod spool;
mod txn;
mod users;
mod v2;
mod v2_readers;
mod watches;
mod write;

pub use cluster::Cluster;
pub use deferred::Reread;
pub use keys::Keys;
pub use large_range::RangeRemainder;
pub use leases::Leases;
pub use maintenance::Maintenance;
pub use range::EncodedRange;
pub use range_stream::RangePages;
pub use snapshot::SnapshotStream;
pub use txn::{Encoded, EncodedTxn};
pub use users::Users;
pub use v2::V2;
#[doc(hidden)]
pub use watches::{LaterEvents, WatchStreamOptions};
pub use watches::{WatchStream, Watches};

use crate::{
    Error,
    authz::Context,
    shared::{Progress, RequestLimits, Shared},
};
use oxetcd_admission::Memory;
use oxetcd_metrics::Metrics;
use std::{sync::Arc, time::Instant};

/// A running member. Clones refer to the same member; after it has stopped, requests fail.
#[derive(Clone)]
pub struct Node(pub(crate) Arc<Shared>);

impl Node {
    /// Reads, writes and compacts keys.
    pub fn keys(&self) -> Keys<'_> {
        Keys(&self.0)
    }

    /// Grants, renews and revokes leases.
    pub fn leases(&self) -> Leases<'_> {
        Leases(&self.0)
    }

    /// Watches keys.
    pub fn watches(&self) -> Watches<'_> {
        Watches(&self.0)
    }

    /// Authenticates users, and manages users and roles.
    pub fn users(&self) -> Users<'_> {
        Users(&self.0)
    }

    /// Lists and changes the members and the cluster version.
    pub fn cluster(&self) -> Cluster<'_> {
        Cluster(&self.0)
    }

    /// Alarms, status, hashes, snapshots and other operations on this member.
    pub fn maintenance(&self) -> Maintenance<'_> {
        Maintenance(&self.0)
    }

    /// The v2 store.
    pub fn v2(&self) -> V2<'_> {
        V2(&self.0)
    }

    /// This member's id.
    pub fn member_id(&self) -> u64 {
        self.0.member_id
    }

    /// The cluster's id.
    pub fn cluster_id(&self) -> u64 {
        self.0.cluster_id
    }

    /// The term, the leader, and the committed and applied indexes.
    pub fn progress(&self) -> Progress {
        self.0.progress()
    }

    /// Whether this member is a learner.
    pub fn is_learner(&self) -> bool {
        self.0.is_learner()
    }

    /// When this member last saw a leader elected.
    pub fn leader_since(&self) -> Option<Instant> {
        self.0.leadership().seen().elected
    }

    /// Whether this member has had no leader for an election timeout, or since its start.
    #[doc(hidden)]
    pub fn is_leaderless(&self) -> bool {
        // The first check takes no lock.
        self.progress().leader == 0 && self.0.leadership().is_leaderless()
    }

    /// Fails if the caller is to be redirected. For the start of a call of several requests, which cannot be redirected later.
    #[doc(hidden)]
    pub async fn admit(&self, context: &Context) -> Result<(), Error> {
        self.0.redirection.admit(context.retries).await
    }

    /// Resolves after three election timeouts without a leader.
    pub fn leader_lost(&self) -> impl Future<Output = ()> + Send + use<> {
        self.0.leadership().given_up()
    }

    /// The limits on requests.
    pub fn limits(&self) -> &RequestLimits {
        self.0.limits()
    }

    /// The memory that client connections may hold.
    #[doc(hidden)]
    pub fn memory(&self) -> &Arc<Memory> {
        &self.0.admission.connections
    }

    /// This member's metrics.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.0.metrics
    }
}

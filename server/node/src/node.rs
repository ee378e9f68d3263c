//! The public face of a running member. It lends each handle the components that the handle uses.

use crate::{
    Error,
    authz::Context,
    handles::{Clients, Cluster, Estimates, Keys, Leases, Maintenance, Users, V2, Watches},
    log_client::{Progress, RequestLimits},
    startup::Components,
};
use oxetcd_admission::Memory;
use oxetcd_machine::{ClusterId, MemberId};
use oxetcd_metrics::Metrics;
use std::{sync::Arc, time::Instant};

/// A running member. Clones refer to the same member; after it has stopped, requests fail.
#[derive(Clone)]
pub struct Node(pub(crate) Arc<Components>);

impl Node {
    /// Reads, writes and compacts keys.
    pub fn keys(&self) -> Keys<'_> {
        let Components { authorizer, database, reads, writes, .. } = &*self.0;
        Keys { authorizer, database, reads, writes }
    }

    /// Estimates the memory of requests for keys.
    pub fn estimates(&self) -> Estimates<'_> {
        Estimates { authorizer: &self.0.authorizer, reads: &self.0.reads }
    }

    /// Grants, renews and revokes leases.
    pub fn leases(&self) -> Leases<'_> {
        let Components { authorizer, leases, log, reads, writes, .. } = &*self.0;
        Leases { authorizer, leases, log, reads, writes, redirection: self.0.health.redirection() }
    }

    /// Watches keys.
    pub fn watches(&self) -> Watches<'_> {
        let Components { authorizer, health, hub, reads, sharing, .. } = &*self.0;
        Watches { authorizer, health, hub, reads, sharing }
    }

    /// Authenticates users, and manages users and roles.
    pub fn users(&self) -> Users<'_> {
        let Components { authorizer, writes, .. } = &*self.0;
        Users { authorizer, writes }
    }

    /// Lists and changes the members and the cluster version.
    pub fn cluster(&self) -> Cluster<'_> {
        let Components { authorizer, cluster, database, health, log, .. } = &*self.0;
        Cluster { authorizer, cluster, database, health, log }
    }

    /// Alarms, status, hashes, snapshots and other operations on this member.
    pub fn maintenance(&self) -> Maintenance<'_> {
        let Components { authorizer, cluster, database, health, integrity, log, metrics, writes, .. } =
            &*self.0;
        Maintenance { authorizer, cluster, database, health, integrity, log, metrics, writes }
    }

    /// Admits calls by the limits of their users, and reports who does what.
    pub fn clients(&self) -> Clients<'_> {
        let Components { authorizer, database, log, sharing, .. } = &*self.0;
        Clients { authorizer, database, log, sharing }
    }

    /// The v2 store.
    pub fn v2(&self) -> V2<'_> {
        let Components { cluster, database, log, metrics, .. } = &*self.0;
        V2 {
            cluster,
            database,
            log,
            metrics,
            first_write: self.0.first_v2_write,
            logins: self.0.authorizer.logins(),
        }
    }

    /// This member's id.
    pub fn member_id(&self) -> MemberId {
        self.0.log.member_id()
    }

    /// The cluster's id.
    pub fn cluster_id(&self) -> ClusterId {
        self.0.cluster.cluster_id()
    }

    /// The term, the leader, and the committed and applied indexes.
    pub fn progress(&self) -> Progress {
        self.0.log.progress()
    }

    /// Whether this member is a learner.
    pub fn is_learner(&self) -> bool {
        self.0.cluster.is_learner()
    }

    /// Whether this member is a learner without `--replica`, which refuses most calls.
    pub fn is_plain_learner(&self) -> bool {
        self.0.cluster.is_plain_learner()
    }

    /// When this member last saw a leader elected.
    pub fn leader_since(&self) -> Option<Instant> {
        self.0.log.leadership().seen().elected
    }

    /// Whether this member has had no leader for an election timeout, or since its start.
    pub fn is_leaderless(&self) -> bool {
        // The first check takes no lock.
        self.progress().leader.is_none() && self.0.log.leadership().is_leaderless()
    }

    /// Fails if the caller is to be redirected. For the start of a call of several requests, which cannot be
    /// redirected later.
    pub async fn admit(&self, context: &Context) -> Result<(), Error> {
        self.0.health.redirection().admit(context.retries).await
    }

    /// Resolves after three election timeouts without a leader.
    pub fn leader_lost(&self) -> impl Future<Output = ()> + Send + use<> {
        self.0.log.leadership().given_up()
    }

    /// The limits on requests.
    pub fn limits(&self) -> &RequestLimits {
        self.0.log.limits()
    }

    /// The memory that client connections may hold.
    pub fn memory(&self) -> &Arc<Memory> {
        &self.0.admission.connections
    }

    /// This member's metrics.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.0.metrics
    }
}

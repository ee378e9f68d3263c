//! The handle for membership and the cluster version.

use crate::{
    Error,
    authz::{Authorizer, Context},
    cluster_view::ClusterView,
    coordination::{membership, version_monitor},
    database::Database,
    health::Health,
    log::Replication,
    log_client::LogClient,
};
use oxetcd_api::etcdserverpb::ResponseHeader;
use oxetcd_machine::{Member, MemberId};
use oxetcd_peer::Peers;

/// Lists and changes the members. With auth enabled, changes need the root role. They return the members
/// after the change.
#[derive(Clone, Copy)]
pub struct Cluster<'a> {
    pub(crate) authorizer: &'a Authorizer,
    pub(crate) cluster: &'a ClusterView,
    pub(crate) database: &'a Database,
    pub(crate) health: &'a Health,
    pub(crate) log: &'a LogClient,
}

impl<'a> Cluster<'a> {
    /// Lists the members for a client, which must be authenticated.
    pub async fn list(self, context: &Context, linearizable: bool) -> Result<Vec<Member>, Error> {
        if !self.authorizer.may_be_setup_script(context) {
            context.require_user(self.authorizer).await?;
        }
        if linearizable {
            context.read_barrier(self.authorizer).await?;
        }
        Ok(self.members())
    }

    /// Adds a member. Returns that member and the new member list.
    pub async fn add(
        self,
        context: &Context,
        peer_urls: &[String],
        is_learner: bool,
    ) -> Result<(Member, Vec<Member>), Error> {
        context.require_admin_to_propose(self.authorizer).await?;
        membership::add(self.log, self.cluster, peer_urls, is_learner).await
    }

    /// Removes a member.
    pub async fn remove(self, context: &Context, id: MemberId) -> Result<Vec<Member>, Error> {
        context.require_admin_to_propose(self.authorizer).await?;
        membership::remove(self.log, self.cluster, id).await
    }

    /// Changes a member's peer URLs.
    pub async fn update(
        self,
        context: &Context,
        id: MemberId,
        peer_urls: Vec<String>,
    ) -> Result<Vec<Member>, Error> {
        context.require_admin_to_propose(self.authorizer).await?;
        membership::update(self.log, id, peer_urls).await
    }

    /// Makes a learner a voter. A follower forwards the request, with the caller's token, to the leader.
    ///
    /// A replica is refused here and not at the leader, because the leader may run etcd.
    pub async fn promote(self, context: &Context, id: MemberId) -> Result<Vec<Member>, Error> {
        context.require_admin_to_propose(self.authorizer).await?;
        if self.cluster.member(id).is_some_and(|member| member.is_learner) {
            self.health.update_declaration(id).await;
        }
        if self.health.is_replica(id) {
            return Err(Error::ReplicaNotPromotable);
        }
        membership::promote(self.database, self.log, self.cluster, id, context.token()).await
    }

    /// Checks that a learner could be promoted now. Only the leader can tell; others fail with
    /// [`Error::NotLeader`].
    pub async fn check_promotable(self, id: MemberId) -> Result<(), Error> {
        membership::may_promote(self.log, self.cluster, id).await?.then_some(()).ok_or(Error::NotLeader)
    }

    /// Raises the cluster version to the lowest version among the members.
    pub async fn raise_version(self, context: &Context) -> Result<(), Error> {
        context.require_admin_to_propose(self.authorizer).await?;
        version_monitor::raise(self.log, self.cluster).await.map(drop)
    }

    /// Whether a downgrade is in progress, by a linearizable read.
    pub async fn is_downgrading(self) -> Result<bool, Error> {
        self.log.read_barrier().await?;
        Ok(self.cluster.downgrade().is_some())
    }

    /// The members in this member's state, without an authorization check.
    pub fn members(self) -> Vec<Member> {
        self.cluster.members()
    }

    /// Whether a member with this id has been removed.
    pub fn is_removed(self, id: MemberId) -> bool {
        self.cluster.is_removed(id)
    }

    /// The cluster version; `None` until the first leader has set it.
    pub fn version(self) -> Option<String> {
        self.cluster.version()
    }

    /// The header of membership responses, which has no revision.
    pub fn header(self) -> ResponseHeader {
        self.log.header()
    }

    /// The replication progress of each member, known only to the leader; `None` after the member has
    /// stopped.
    pub async fn replication(self) -> Option<Replication> {
        self.log.replication().await
    }

    /// What this member tells its leader about itself, as JSON.
    pub fn report(self) -> String {
        serde_json::to_string(&self.health.own_report()).unwrap_or_default()
    }

    /// The transport that serves the `/raft` routes of the peer listener.
    pub fn transport(self) -> &'a Peers {
        self.cluster.transport()
    }
}

//! The member, as its extras see it.

use crate::{
    CallPurpose, CallUsage, Context, Error, Node,
    coordination::{membership, publish::publish, transfer},
    database::OpenView,
    log::ClusterRules,
    overload::background,
    peer::PeerClient,
};
use http::Request;
use oxetcd_datadir::Export;
use oxetcd_machine::{Machine, MemberChange, MemberId};
use oxetcd_transport::server::Account;
use std::{io, ops::Deref, path::Path, sync::Arc};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// What an extra may do in the member's own name. To act as a caller, it uses the [`Node`].
///
/// It keeps the engine open, so an extra must not leave it to a thread that outlives the member.
#[derive(Clone)]
pub struct Host {
    pub(crate) node: Node,
}

/// What speaks for or against this member as a leader.
#[derive(Clone, Copy, Debug)]
pub struct Fitness {
    /// The latency of its log's syncs, once that is known.
    pub sync_ms: Option<u64>,
    /// Whether it has recently given up the leadership because of its disk.
    pub is_demoted: bool,
}

impl Host {
    /// The member's API, which authorizes each caller.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Admits a request to a route as the API admits a call. It refuses an anonymous caller while authentication is
    /// enabled, and a user who is suspended or exceeds the limit on requests.
    pub fn admit<B>(
        &self,
        request: &Request<B>,
    ) -> impl Future<Output = Result<Context, Error>> + use<'_, B> {
        let connection =
            request.extensions().get::<Account>().map(|account| account.inner().connection().clone());
        let context = Context::of(request).with_usage(CallUsage::new(connection));
        async move {
            context.require_user(&self.node.0.authorizer).await?;
            self.node.clients().admit(&context, CallPurpose::Administration).await?;
            Ok(context)
        }
    }

    /// The applied state, for reading. A snapshot replaces it, so do not keep it.
    pub fn machine(&self) -> Arc<Machine> {
        self.node.0.database.owned_machine()
    }

    /// A consistent view of all applied data. It blocks, and a scan that finds damage stops the member.
    pub fn view(&self) -> oxetcd_storage::Result<Box<dyn Deref<Target = Export> + Send>> {
        Ok(Box::new(OpenView::guarded(&self.node.0.database)?))
    }

    /// The size of the database, as last measured.
    pub fn database_bytes(&self) -> u64 {
        self.node.0.database.size().total_bytes
    }

    /// The directory `member/snap`; `None` if the member stores no data, or the directory has been replaced.
    pub fn snap_dir(&self) -> Option<&Path> {
        let database = &self.node.0.database;
        database.check_files().ok().and(database.dir())
    }

    /// The rules of this member's log.
    pub fn rules(&self) -> ClusterRules {
        self.node.0.log.rules()
    }

    /// Resolves once this member has applied every write that any member acknowledged before the call.
    pub fn read_barrier(&self) -> impl Future<Output = Result<(), Error>> + use<> {
        self.node.0.log.read_barrier()
    }

    /// The leader and its term, as one consistent pair.
    pub fn leader(&self) -> (Option<MemberId>, u64) {
        let seen = self.node.0.log.leadership().seen();
        (seen.leader, seen.term)
    }

    /// Makes the log commit an entry that changes nothing, by publishing this member's URLs again.
    pub async fn touch_log(&self) {
        let member = &self.node.0;
        if let Some(own) = member.cluster.member(self.node.member_id()) {
            let shutdown = member.tasks.shutdown();
            let _ = publish(
                &member.database,
                &member.log,
                &member.cluster,
                shutdown,
                &own.name,
                &own.client_urls,
            )
            .await;
        }
    }

    /// Changes the membership, with the checks that an operator's request gets. Only the leader can promote, and
    /// only learners can be added.
    pub async fn change_members(&self, change: MemberChange) -> Result<(), Error> {
        let log = &self.node.0.log;
        let cluster = &self.node.0.cluster;
        match change {
            MemberChange::Add(learner) => membership::add_learner(log, learner).await,
            MemberChange::Promote(id) => {
                membership::promote_here(log, cluster, id).await.unwrap_or(Err(Error::NotLeader)).map(drop)
            }
            MemberChange::Remove(id) => membership::remove(log, cluster, id).await.map(drop),
            MemberChange::Update { id, peer_urls } => membership::update(log, id, peer_urls).await.map(drop),
        }
    }

    /// Transfers the leadership from this member to another.
    pub async fn transfer_leadership(&self, to: MemberId) -> Result<(), Error> {
        transfer(&self.node.0.log, to, self.node.limits().request_timeout).await
    }

    /// This member's fitness to lead.
    pub fn fitness(&self) -> Fitness {
        let health = &self.node.0.health;
        Fitness { sync_ms: health.sync_ms(), is_demoted: health.is_demoted() }
    }

    /// Reports each successor to which this member hands over because of its disk, and the reason.
    pub fn demotions(&self) -> watch::Receiver<(MemberId, String)> {
        self.node.0.health.demotions()
    }

    /// The members that this one is connected to.
    pub fn connected(&self) -> Vec<MemberId> {
        self.node.0.cluster.connected()
    }

    /// The HTTP client for requests to peers.
    pub fn peer_client(&self) -> &PeerClient {
        self.node.0.cluster.peer_client()
    }

    /// Whether this member was removed from the cluster.
    pub fn is_removed(&self) -> bool {
        self.node.0.tasks.shutdown().is_removed()
    }

    /// Is cancelled when the member begins to stop.
    pub fn stopping(&self) -> &CancellationToken {
        self.node.0.health.stopping()
    }

    /// Runs the future from `start` until it returns or the member stops. After a panic, runs another one.
    pub fn monitor<F: Future<Output = ()> + Send + 'static>(
        &self,
        name: &'static str,
        start: impl FnMut() -> F + Send + 'static,
    ) {
        self.node.0.tasks.monitor(name, start);
    }

    /// Runs `work` until it returns or the member stops. A panic stops the member.
    pub fn essential(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.node.0.tasks.essential(name, work);
    }

    /// Runs `work` on a new thread of low priority. A panic ends only that thread.
    pub fn in_background(&self, name: &'static str, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        background::with_low_priority(name, work)
    }
}

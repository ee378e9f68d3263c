//! Ends a stream while this member [redirects](crate::health::Redirection), so that its client resumes it at
//! another member.
//!
//! etcd never ends a stream for this reason, so a stream stays if the move could harm any of its watchers:
//! see `docs/design/degraded-members.md`.

use super::Session;
use crate::{
    authz::Context,
    health::{Health, Retries},
    overload::background,
};
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_transport::server::Remote;
use oxetcd_watch::internal::Resumption;
use parking_lot::Mutex;
use std::sync::{Arc, atomic::Ordering};
use tokio::{sync::Notify, time::Instant};

/// The redirection of one stream.
pub(super) struct Redirector {
    health: Arc<Health>,
    session: Arc<Session>,
    client: Remote,
    /// The token with which the stream was opened.
    token: Option<String>,
    requires_leader: bool,
    /// When the client last asked for a watcher that this member's history can serve.
    history_requested: Mutex<Option<Instant>>,
    /// Notified each time that the stream was considered, and stays.
    stays: Notify,
}

impl Redirector {
    /// `None` for a client that would not resume its stream.
    pub(super) fn new(
        health: &Arc<Health>,
        session: &Arc<Session>,
        context: &Context,
        requires_leader: bool,
    ) -> Option<Self> {
        (context.retries != Retries::Never).then(|| Redirector {
            health: health.clone(),
            session: session.clone(),
            client: context.client,
            token: context.token().map(str::to_owned),
            requires_leader,
            history_requested: Mutex::default(),
            stays: Notify::new(),
        })
    }

    /// Resolves when a watcher may be created here.
    ///
    /// A watcher that asks for no stored history gains nothing at a degraded member. Without a start revision
    /// it would even begin at this member's stale revision, and then get past events or end as compacted. So
    /// its creation waits for the stream to be redirected. The exception is a client that keeps coming back:
    /// without a quorum, its watcher must open here, as with etcd.
    pub(super) async fn admit(&self, create: &WatchCreateRequest) {
        let redirection = self.health.redirection();
        let start = create.start_revision;
        let current = self.session.stream.history().current_revision();
        // A later start revision shows that the other members work, and have what the client wants.
        if (1..=current + 1).contains(&start) {
            *self.history_requested.lock() = Some(Instant::now());
        }
        let has_no_history = start == 0 || start > current;
        if has_no_history && redirection.is_on() && !redirection.insists_on_watch(self.client) {
            tokio::select! {
                () = self.stays.notified() => {}
                () = redirection.becomes(false) => {}
            }
        }
    }

    /// Resolves once the stream was ended. A stream that stays is considered again whenever a redirection is
    /// due.
    pub(super) async fn run(&self) {
        loop {
            self.health.redirection().due(Retries::Promptly).await;
            // Boxed, because every stream would pay for its size.
            if Box::pin(self.may_redirect()).await {
                break;
            }
            self.stays.notify_waiters();
        }
        self.session.stream.prepare_resumption();
        self.session.is_redirected.store(true, Ordering::SeqCst);
        self.session.queue.close();
    }

    async fn may_redirect(&self) -> bool {
        let Session { stream, .. } = &*self.session;
        // The limit is for a client that never stops creating watchers.
        let _ = tokio::time::timeout(self.health.redirection().election_timeout(), self.until_idle()).await;
        // Such a stream loses nothing, and its first watcher may wait for a login that this member has not
        // applied.
        if stream.is_empty() {
            return self.health.redirection().is_on();
        }
        if !self.would_be_admitted().await {
            return false;
        }
        if stream.resumption() == Resumption::Unchecked {
            let session = self.session.clone();
            background::run(move || session.stream.check_creations()).await;
        }
        self.health.redirection().is_on() && stream.resumption() == Resumption::Safe
    }

    /// Waits until the client has stopped asking for stored history. A client resumes its watchers one by
    /// one, and without a quorum no other member would keep the stream longer.
    async fn until_idle(&self) {
        let hold = self.health.redirection().shortest_hold();
        let idle_at = || self.history_requested.lock().map(|requested| requested + hold);
        while let Some(at) = idle_at().filter(|at| *at > Instant::now()) {
            tokio::time::sleep_until(at).await;
        }
    }

    /// Whether every member that the client may pick would accept its watchers. clientv3 gives them up after
    /// a refusal.
    async fn would_be_admitted(&self) -> bool {
        !self.health.has_started_plain_learner()
            && self.session.permissions.can_recreate_watchers(self.token.as_deref())
            && (!self.requires_leader || self.health.do_all_have_leader().await)
    }
}

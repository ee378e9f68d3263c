//! Ends a stream while this member [redirects](crate::shared::Redirection), so that its client resumes it at another.
//!
//! etcd ends no stream for that, so a stream stays whenever the move could harm one of its watchers: see
//! `docs/design/sick-members.md`.

use super::Session;
use crate::{
    overload::background,
    shared::{Retries, Shared},
};
use oxetcd_watch::Resumption;
use std::sync::{Arc, atomic::Ordering};
use tokio::time::Instant;

/// The redirection of one stream.
pub(super) struct Redirector {
    pub(super) shared: Arc<Shared>,
    pub(super) session: Arc<Session>,
    /// The token with which the stream was opened.
    pub(super) token: Option<String>,
    pub(super) requires_leader: bool,
}

impl Redirector {
    /// Resolves when it has ended the stream. A stream that stays is considered again after each hold.
    pub(super) async fn run(&self) {
        loop {
            self.shared.redirection.due(Retries::Promptly).await;
            // Boxed, because every stream would pay for its size.
            if Box::pin(self.may_move()).await {
                break;
            }
        }
        self.session.stream.prepare_resumption();
        self.session.is_redirected.store(true, Ordering::SeqCst);
        self.session.queue.close();
    }

    async fn may_move(&self) -> bool {
        let Session { stream, .. } = &*self.session;
        self.until_idle().await;
        // Such a stream loses nothing, and its first watcher may wait for a login that this member has not applied.
        if stream.is_empty() {
            return self.shared.redirection.is_on();
        }
        if !self.would_be_admitted().await {
            return false;
        }
        if stream.resumption() == Resumption::Unchecked {
            let session = self.session.clone();
            background::run(move || session.stream.check_creations()).await;
        }
        self.shared.redirection.is_on() && stream.resumption() == Resumption::Safe
    }

    /// Waits until the client has asked for no history for a hold. It resumes its watchers one by one, and without a quorum no
    /// other member would keep the stream longer.
    async fn until_idle(&self) {
        let hold = self.shared.redirection.shortest_hold();
        let idle_at = || self.session.history_requested.lock().map(|requested| requested + hold);
        while let Some(at) = idle_at().filter(|at| *at > Instant::now()) {
            tokio::time::sleep_until(at).await;
        }
    }

    /// Whether every member that the client may pick would accept its watchers. clientv3 gives them up after a refusal.
    async fn would_be_admitted(&self) -> bool {
        !self.shared.has_started_learner()
            && self.session.permissions.would_pass_again(self.token.as_deref())
            && (!self.requires_leader || self.shared.do_all_have_leader().await)
    }
}

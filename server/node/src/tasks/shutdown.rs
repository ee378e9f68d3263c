//! Shutdown of a member: on request, or after a fatal error.

use crate::{FatalError, MembershipError};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Signals shutdown to every part of the member, and records its cause.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shutdown {
    over: CancellationToken,
    removed: CancellationToken,
    cause: Arc<Mutex<Option<Arc<FatalError>>>>,
}

impl Shutdown {
    /// Stops the member after a fatal error. The first cause is kept.
    pub(crate) fn fail(&self, cause: impl Into<FatalError>) {
        let cause: Arc<FatalError> = Arc::new(cause.into());
        let summary = match &*cause {
            // The member exits with the full error, so the recovery steps are not repeated here.
            FatalError::Membership(MembershipError::Diverged { evidence, .. }) => {
                format!("its data have diverged: {evidence}")
            }
            other => other.to_string(),
        };
        tracing::error!(error = %summary, "the member is stopping after a fatal error");
        let mut kept = self.cause.lock();
        // The log can notice the end of the apply loop before the loop's panic is reported.
        if kept.as_deref().is_none_or(|kept| matches!(kept, FatalError::ApplyEnded)) {
            *kept = Some(cause);
        }
        drop(kept);
        self.over.cancel();
    }

    /// Marks this member as removed from the cluster, which is not a failure. It keeps running briefly, so
    /// that its peers learn that the removal is committed.
    pub(crate) fn remove(&self, has_data_dir: bool) {
        if !self.removed.is_cancelled() {
            tracing::warn!("the member has been permanently removed from the cluster");
            if has_data_dir {
                tracing::warn!("data-dir used by this member must be removed");
                tracing::warn!(
                    "move the data dir aside instead of deleting it: if another member was started with \
                     --force-new-cluster, this data dir may hold the only copy of some writes"
                );
            }
            self.removed.cancel();
        }
    }

    /// Whether this member has been removed.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.is_cancelled()
    }

    /// Is cancelled when this member has been removed.
    pub(crate) fn removed(&self) -> CancellationToken {
        self.removed.clone()
    }

    /// Starts a requested shutdown of the member.
    pub(crate) fn stop(&self) {
        self.over.cancel();
    }

    /// Whether shutdown has begun.
    pub(crate) fn is_over(&self) -> bool {
        self.over.is_cancelled()
    }

    /// A token that is cancelled at shutdown.
    pub(crate) fn token(&self) -> CancellationToken {
        self.over.clone()
    }

    /// The fatal error, if there was one.
    pub(crate) fn failure(&self) -> Option<Arc<FatalError>> {
        self.cause.lock().clone()
    }
}

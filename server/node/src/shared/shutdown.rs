//! Shutdown of a member: on request, or after a fatal error.

use crate::FatalError;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Signals shutdown to every part of the member, and records its cause.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    over: CancellationToken,
    removed: CancellationToken,
    cause: Arc<Mutex<Option<Arc<FatalError>>>>,
}

impl Shutdown {
    /// Stops the member after a fatal error. The first cause is kept.
    pub(crate) fn fail(&self, cause: impl Into<FatalError>) {
        let cause = Arc::new(cause.into());
        tracing::error!(error = %cause, "the member is stopping after a fatal error");
        self.cause.lock().get_or_insert(cause);
        self.over.cancel();
    }

    /// Ends the member if the calling thread panics before it drops this: without one of its loops a member would hang.
    pub(crate) fn fail_on_panic(&self) -> FailOnPanic<'_> {
        FailOnPanic(self)
    }

    /// Marks this member as removed from the cluster, which is not a failure. It keeps running briefly, so that its peers
    /// learn that the removal is committed.
    pub(crate) fn remove(&self, has_data_dir: bool) {
        if !self.removed.is_cancelled() {
            tracing::warn!("the member has been permanently removed from the cluster");
            if has_data_dir {
                tracing::warn!("data-dir used by this member must be removed");
            }
            self.removed.cancel();
        }
    }

    /// Whether this member has been removed.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.is_cancelled()
    }

    /// Is cancelled when this member has been removed.
    pub fn removed(&self) -> CancellationToken {
        self.removed.clone()
    }

    /// Starts a requested shutdown of the member.
    pub fn stop(&self) {
        self.over.cancel();
    }

    /// Whether shutdown has begun.
    pub(crate) fn is_over(&self) -> bool {
        self.over.is_cancelled()
    }

    /// A token that is cancelled at shutdown.
    pub fn token(&self) -> CancellationToken {
        self.over.clone()
    }

    /// The fatal error, if there was one.
    pub(crate) fn failure(&self) -> Option<Arc<FatalError>> {
        self.cause.lock().clone()
    }
}

/// See [`Shutdown::fail_on_panic`].
pub(crate) struct FailOnPanic<'a>(&'a Shutdown);

impl Drop for FailOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail(FatalError::panic());
        }
    }
}

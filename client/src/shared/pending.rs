//! Unconfirmed watches without a start revision.
//!
//! [`Client::watch`](crate::Client::watch) returns before a member has registered the watch, so a write made
//! right after it could be missed. Calls that read or write keys therefore wait until all earlier watches are
//! confirmed.

use super::watch::Confirmation;
use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// The longest wait: a member that never confirms a watch must not block calls to others.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The watches of one client that no member has confirmed.
#[derive(Debug, Default)]
pub(crate) struct PendingWatches {
    any: AtomicBool,
    watches: Mutex<Vec<watch::Receiver<Confirmation>>>,
}

impl PendingWatches {
    pub(crate) fn add(&self, watch: watch::Receiver<Confirmation>) {
        let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
        watches.retain(is_open);
        watches.push(watch);
        self.any.store(true, Ordering::Release);
    }

    /// Whether a watch may be unconfirmed.
    pub(crate) fn any(&self) -> bool {
        self.any.load(Ordering::Acquire)
    }

    /// Waits until each watch requested before this call is confirmed or rejected.
    pub(crate) async fn wait_until_confirmed(&self) {
        let open = {
            let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
            watches.retain(is_open);
            self.any.store(!watches.is_empty(), Ordering::Release);
            watches.clone()
        };
        let end = Instant::now() + MAX_WAIT;
        for mut watch in open {
            // An error means that the watch was dropped.
            if tokio::time::timeout_at(end, watch.wait_for(Option::is_some)).await.is_err() {
                tracing::debug!("timed out waiting for a watch confirmation; sending the call");
                return;
            }
        }
    }
}

fn is_open(watch: &watch::Receiver<Confirmation>) -> bool {
    watch.borrow().is_none() && watch.has_changed().is_ok()
}

//! Watches "from now on" whose *now* is not settled yet.
//!
//! [`Client::watch`](crate::Client::watch) returns before a member has heard of the watch. A change that this program makes
//! right behind it would come first, and be missed. So calls that read or change keys wait until the watches that were asked
//! for before them stand.

use super::watch::Confirmation;
use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// Longest wait: a member that does not answer a watch must not hold up calls to others.
const PATIENCE: Duration = Duration::from_secs(5);

/// The watches of one client that no member has confirmed.
#[derive(Debug, Default)]
pub(crate) struct Begun {
    any: AtomicBool,
    watches: Mutex<Vec<watch::Receiver<Confirmation>>>,
}

impl Begun {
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

    /// Waits until each watch that was asked for before this call stands, or is refused.
    pub(crate) async fn stand(&self) {
        let open = {
            let mut watches = self.watches.lock().unwrap_or_else(PoisonError::into_inner);
            watches.retain(is_open);
            self.any.store(!watches.is_empty(), Ordering::Release);
            watches.clone()
        };
        let end = Instant::now() + PATIENCE;
        for mut watch in open {
            // An error means that the watch is gone.
            if tokio::time::timeout_at(end, watch.wait_for(Option::is_some)).await.is_err() {
                tracing::debug!("a watch is not confirmed yet; the call goes ahead");
                return;
            }
        }
    }
}

fn is_open(watch: &watch::Receiver<Confirmation>) -> bool {
    watch.borrow().is_none() && watch.has_changed().is_ok()
}

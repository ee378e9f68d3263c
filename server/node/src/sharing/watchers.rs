//! Counts the watchers of each stream for its user.

use super::{CallUsage, Sharing};
use crate::Error;
use oxetcd_sharing::Kind;
use oxetcd_watch::Stream;
use parking_lot::Mutex;
use std::{
    ops::Deref,
    sync::{Arc, Weak},
};

/// A watch stream whose watchers count for the user of its call.
pub(crate) struct CountedStream {
    stream: Stream,
    sharing: Arc<Sharing>,
    pub(crate) usage: Arc<CallUsage>,
    /// The watchers that the ledger has for this stream.
    counted: Mutex<i64>,
}

impl Sharing {
    /// Registers a new stream. Without `usage`, it counts as anonymous.
    pub(crate) fn count_stream(
        self: &Arc<Self>,
        stream: Stream,
        usage: Option<Arc<CallUsage>>,
    ) -> Arc<CountedStream> {
        let usage = usage.unwrap_or_else(|| CallUsage::new(None));
        let stream = Arc::new(CountedStream { stream, sharing: self.clone(), usage, counted: Mutex::new(0) });
        self.streams.lock().insert(Arc::as_ptr(&stream).addr(), Arc::downgrade(&stream));
        stream
    }

    /// The caller may drop the last reference to a stream, so the lock of the list is released first.
    pub(super) fn open_streams(&self) -> Vec<Arc<CountedStream>> {
        self.streams.lock().values().filter_map(Weak::upgrade).collect()
    }
}

impl CountedStream {
    fn user(&self) -> &str {
        self.usage.user().unwrap_or_default()
    }

    /// Waits until the user's limits allow another watcher, and counts it. Call [`CountedStream::recount`] after
    /// the attempt to create it.
    pub(crate) async fn admit_watcher(&self) -> Result<(), Error> {
        let CountedStream { sharing, usage, .. } = self;
        sharing.pace(usage, Kind::Requests, 1).await?;
        let limited_user = sharing.limited_user(usage);
        let mut counted = self.counted.lock();
        let mut ledger = sharing.ledger.lock();
        if let Some(user) = limited_user {
            ledger.check_room(Kind::Watchers, user).map_err(|limit| sharing.refuse(Some(usage), limit))?;
        }
        ledger.add_watchers(self.user(), 1);
        *counted += 1;
        Ok(())
    }

    /// Updates the count after watchers were created or have ended.
    pub(crate) fn recount(&self) {
        let mut counted = self.counted.lock();
        let count = self.stream.watcher_count() as i64;
        if count != *counted {
            self.sharing.ledger.lock().add_watchers(self.user(), count - *counted);
            *counted = count;
        }
    }
}

impl Deref for CountedStream {
    type Target = Stream;

    fn deref(&self) -> &Stream {
        &self.stream
    }
}

impl Drop for CountedStream {
    fn drop(&mut self) {
        let counted = *self.counted.get_mut();
        self.sharing.ledger.lock().add_watchers(self.user(), -counted);
        self.sharing.streams.lock().remove(&std::ptr::from_ref(self).addr());
    }
}

//! Decides which markers a round lists.
//!
//! A listing of all markers gets slower with each upload on a bucket with versions. So a member that follows
//! a chain normally lists only the newest markers of its history. It lists all markers when another history
//! could change what it does, and from time to time, which also finds old markers that were not deleted.

use super::Uploader;
use crate::{
    error::Error,
    protocol::{SECOND, host::Host, markers::Markers},
};

const LONGEST_PAUSE_US: i64 = 3600 * SECOND;

/// The schedule of the listings of all markers. The pause between them doubles while the member stays in one
/// chain. It starts short, because two members that start at once may each begin a history.
pub(super) struct FullListings {
    chain_entered_at: i64,
    next: i64,
}

impl FullListings {
    pub(super) fn new(now: i64) -> Self {
        FullListings { chain_entered_at: now, next: now }
    }

    /// Makes the next listing a full one.
    pub(super) fn request(&mut self) {
        self.next = 0;
    }

    fn schedule_next(&mut self, now: i64) {
        self.next = now + (now - self.chain_entered_at).min(LONGEST_PAUSE_US);
    }
}

impl<H: Host> Uploader<H> {
    /// Lists the markers. A failure restarts the takeover timers: an outage does not show that the other
    /// members neglect the archive.
    pub(super) async fn refresh_markers(&mut self) -> Result<(), Error> {
        if let Err(error) = self.list_markers().await {
            self.log_progress_at = self.now();
            self.jobs.base_progress_at = self.now();
            return Err(error);
        }
        self.host.tail().health.highest_revision =
            self.markers.all().map(|head| head.last.revision).max().unwrap_or(0);
        Ok(())
    }

    async fn list_markers(&mut self) -> Result<(), Error> {
        if let Some(head) = self.head
            && !self.is_full_listing_due()
        {
            self.markers.list_newest(self.host.store(), head.history, head.last.index).await?;
            // Without such a marker, objects are lost. An active member that cannot continue the newest
            // marker is about to begin a chain, and chooses its history among all.
            let newest =
                self.markers.of(head.history).last().filter(|newest| newest.last.index >= head.last.index);
            if newest.is_some_and(|newest| !self.is_active || self.host.tail().holds(newest.last)) {
                return Ok(());
            }
        }
        self.markers = Markers::list(self.host.store()).await?;
        self.full_listings.schedule_next(self.now());
        Ok(())
    }

    /// A member that is about to take over the uploads first looks whether they go on in another history.
    fn is_full_listing_due(&self) -> bool {
        let may_take_over = !self.is_active && (self.is_log_neglected() || self.is_base_neglected());
        may_take_over || self.now() >= self.full_listings.next
    }
}

//! The background job that deletes expired objects. It touches only the *history* of the member's own
//! cluster.
//!
//! The archive holds *bases*, which are snapshots of the database, and *segments*, which are runs of log
//! entries. A *chain* is a series of segments without a gap, together with their bases. Its *head* is its
//! newest segment.
//!
//! An object's age is not enough: a state within the retention window needs the base before it, however old.
//! So the job finds the *horizon*, the newest complete base that is older than the window, and deletes what
//! precedes it. Two precautions apply:
//!
//! * The base must be old by both the member's clock and the store's, so that one wrong clock deletes nothing
//!   early.
//! * A segment is restored only from a base of its own chain. A chain whose log passes the horizon therefore
//!   keeps its last base before the horizon, its *floor*, and the log from there on.

use super::{
    Rule,
    catalog::{Base, Catalog, Select, Stored},
    objects::{Directory, Flow, Object, Objects},
};
use crate::{
    error::Error,
    format::{HistoryId, Segment},
};
use std::collections::BTreeMap;

/// The number of expired objects at which a listing stops to delete them, which bounds memory.
const BATCH: usize = 20_000;

pub(crate) struct Retention {
    pub(super) history: HistoryId,
    /// The uploader's head, if it has one in this history.
    pub(super) head: Option<Segment>,
    pub(super) retention_us: i64,
    /// The time by the member's clock.
    pub(super) wall_us: i64,
    /// A time that the store's clock has passed.
    pub(super) store_us: i64,
}

/// The indexes from which objects are kept.
struct Kept {
    horizon: u64,
    /// By chain, for the chains that need objects before the horizon.
    floors: BTreeMap<u32, u64>,
}

impl Kept {
    fn is_expired(&self, chain: u32, index: u64) -> bool {
        index < self.floors.get(&chain).copied().unwrap_or(self.horizon)
    }
}

impl Retention {
    pub(crate) async fn run(self, store: &impl Objects) -> Result<(), Error> {
        let mut catalog = Catalog::new(self.history);
        catalog.list(store, Directory::Bases(self.history, 0), |_| Select::Keep).await?;
        let store_us = self.store_time(store, &catalog).await?;
        let Some(horizon) = self.horizon(&catalog, store_us) else { return Ok(()) };
        let kept = Kept { horizon, floors: self.floors(store, &catalog, horizon).await? };
        debug_assert!(
            kept.floors.values().all(|floor| *floor < horizon),
            "nothing expires at or after the horizon"
        );

        let mut expired = Vec::new();
        for base in &catalog.bases {
            if kept.is_expired(base.chain(), base.mark().index) {
                // The last part goes first, so that a half-deleted base looks like an interrupted upload, not
                // a loss.
                expired.extend(base.0.iter().rev().map(|part| Object::Part(part.object)));
            }
        }
        loop {
            let is_batch_full = self.collect_segments(store, &kept, &mut expired).await?;
            if !expired.is_empty() {
                store.delete(&expired).await?;
                tracing::info!(objects = expired.len(), "deleted expired objects from the archive");
            }
            if !is_batch_full {
                return Ok(());
            }
            expired.clear();
        }
    }

    /// Adds expired segments to `batch`. Returns whether the listing stopped early, because the batch is
    /// full.
    async fn collect_segments(
        &self,
        store: &impl Objects,
        kept: &Kept,
        batch: &mut Vec<Object>,
    ) -> Result<bool, Error> {
        let mut is_full = false;
        let mut visit = |listed: Stored<Object>| match listed.object {
            Object::Segment(segment) if segment.last.index >= kept.horizon => Flow::Beyond,
            Object::Segment(segment) if kept.is_expired(segment.chain, segment.last.index) => {
                batch.push(listed.object);
                is_full = batch.len() >= BATCH;
                if is_full { Flow::Stop } else { Flow::Continue }
            }
            _ => Flow::Continue,
        };
        store.list(Directory::Log(self.history, 0), &mut visit).await?;
        Ok(is_full)
    }

    /// The index of the newest complete base that is older than the window, if the store's clock shows
    /// `store_us`.
    fn horizon(&self, catalog: &Catalog, store_us: i64) -> Option<u64> {
        let cutoff_us = self.wall_us.min(store_us).saturating_sub(self.retention_us);
        let is_old = |base: &Base| base.mark().time_us <= cutoff_us && base.modified_us() <= cutoff_us;
        let (_, base) = catalog.complete_bases().rfind(|(_, base)| is_old(base))?;
        Some(base.mark().index)
    }

    /// Returns a time that the store's clock has passed. If a later time could move the horizon, this reads
    /// the store's clock by writing the head's marker again and listing it.
    async fn store_time(&self, store: &impl Objects, catalog: &Catalog) -> Result<i64, Error> {
        let mut store_us = if Rule::AskStoreClock.holds() { self.store_us } else { i64::MAX };
        let Some(head) = self.head else { return Ok(store_us) };
        let is_recent_enough = self.horizon(catalog, store_us) == self.horizon(catalog, i64::MAX);
        if is_recent_enough && Rule::DeleteWhenFull.holds() {
            return Ok(store_us);
        }
        // A failure is ignored: a full store refuses the write, and needs the deletions most.
        let written = store.put_head(head).await;
        if !Rule::DeleteWhenFull.holds() {
            written?;
        }
        let mut visit = |listed: Stored<Object>| {
            if listed.object == Object::Head(head) {
                store_us = store_us.max(listed.modified_us);
            }
            Flow::Continue
        };
        store.list(Directory::HeadsOf(head.history, head.last.index), &mut visit).await?;
        Ok(store_us)
    }

    /// Finds the floor of each live chain: the head's chain, and any chain with a segment at or after
    /// `horizon`.
    async fn floors(
        &self,
        store: &impl Objects,
        catalog: &Catalog,
        horizon: u64,
    ) -> Result<BTreeMap<u32, u64>, Error> {
        let mut undecided = catalog.bases_before(horizon);
        let mut floors = BTreeMap::new();
        let mut note_live_chain = |chain: u32| {
            if let Some(base_index) = undecided.remove(&chain)
                && Rule::KeepLiveChains.holds()
            {
                floors.insert(chain, base_index);
            }
            if undecided.is_empty() { Flow::Stop } else { Flow::Continue }
        };
        // Usually the head's chain is the only one, which saves the listing.
        if let Some(head) = self.head
            && note_live_chain(head.chain) == Flow::Stop
        {
            return Ok(floors);
        }
        let mut visit = |listed: Stored<Object>| match listed.object {
            Object::Segment(segment) => note_live_chain(segment.chain),
            _ => Flow::Continue,
        };
        store.list(Directory::Log(self.history, horizon), &mut visit).await?;
        Ok(floors)
    }
}

//! Deletes what no kept moment needs, in the member's own history only.

use super::{
    Rule,
    catalog::{Base, Catalog, Stored},
    objects::{Flow, Folder, Object, Objects},
};
use crate::{
    error::Error,
    format::{HistoryId, Segment},
};
use std::collections::BTreeMap;

/// The most segments that are held in memory for deletion.
const BATCH: usize = 20_000;

pub(crate) struct Retention {
    pub(super) history: HistoryId,
    pub(super) head: Option<Segment>,
    pub(super) retention_us: i64,
    /// The time by the member's clock.
    pub(super) wall_us: i64,
    /// A time that the store's clock has passed.
    pub(super) store_us: i64,
}

impl Retention {
    pub(crate) async fn run(self, store: &impl Objects) -> Result<(), Error> {
        let mut catalog = Catalog::new(self.history);
        catalog.list(store, Folder::Bases(self.history, 0), |_| Some(Flow::Continue)).await?;
        let Some(start) = self.start(store, &catalog).await? else { return Ok(()) };
        let floors = self.floors(store, &catalog, start).await?;
        let is_expired = |chain: u32, index: u64| index < floors.get(&chain).copied().unwrap_or(start);
        let bases = catalog.bases.iter().filter(|base| is_expired(base.chain(), base.mark().index));
        // The last part first, so that the rest looks like an interrupted upload.
        let mut expired: Vec<_> =
            bases.flat_map(|base| base.0.iter().rev()).map(|part| Object::Part(part.object)).collect();
        loop {
            let mut is_last = true;
            let mut select = |object| match object {
                Object::Segment(segment) if segment.last.index >= start => Flow::Beyond,
                Object::Segment(segment) if is_expired(segment.chain, segment.last.index) => {
                    expired.push(object);
                    is_last = expired.len() < BATCH;
                    if is_last { Flow::Continue } else { Flow::Stop }
                }
                _ => Flow::Continue,
            };
            store.list(Folder::Log(self.history, 0), &mut |listed| select(listed.object)).await?;
            if !expired.is_empty() {
                store.delete(&expired).await?;
                tracing::info!(objects = expired.len(), "deleted expired objects from the archive");
            }
            if is_last {
                return Ok(());
            }
            expired.clear();
        }
    }

    /// The index of the newest base that is older than the retention by both clocks. No kept moment precedes it.
    async fn start(&self, store: &impl Objects, catalog: &Catalog) -> Result<Option<u64>, Error> {
        let at = |store_us: i64| {
            let cutoff_us = self.wall_us.min(store_us).saturating_sub(self.retention_us);
            let is_old = |base: &&Base| base.mark().time_us <= cutoff_us && base.modified_us() <= cutoff_us;
            catalog.complete_bases().map(|(_, base)| base).rfind(is_old).map(|base| base.mark().index)
        };
        let mut store_us = if Rule::AskStoreClock.holds() { self.store_us } else { i64::MAX };
        if let Some(head) =
            self.head.filter(|_| at(store_us) != at(i64::MAX) || !Rule::DeleteWhenFull.holds())
        {
            // The store stamps the marker when it is written again. A full one refuses.
            match store.put_head(head).await {
                Err(error) if !Rule::DeleteWhenFull.holds() => return Err(error),
                _ => {}
            }
            let mut read = |listed: Stored<Object>| {
                if listed.object == Object::Head(head) {
                    store_us = store_us.max(listed.modified_us);
                }
                Flow::Continue
            };
            store.list(Folder::Heads, &mut read).await?;
        }
        Ok(at(store_us))
    }

    /// For each chain whose log passes `start` and needs an earlier base, the index of that base.
    async fn floors(
        &self,
        store: &impl Objects,
        catalog: &Catalog,
        start: u64,
    ) -> Result<BTreeMap<u32, u64>, Error> {
        let (mut earlier, mut floors) = (catalog.bases_before(start), BTreeMap::new());
        let mut keep = |chain: u32| {
            floors.extend(earlier.remove_entry(&chain).filter(|_| Rule::KeepLiveChains.holds()));
            if earlier.is_empty() { Flow::Stop } else { Flow::Continue }
        };
        if self.head.map(|head| keep(head.chain)) != Some(Flow::Stop) {
            let mut visit = |listed: Stored<Object>| match listed.object {
                Object::Segment(segment) => keep(segment.chain),
                _ => Flow::Continue,
            };
            store.list(Folder::Log(self.history, start), &mut visit).await?;
        }
        Ok(floors)
    }
}

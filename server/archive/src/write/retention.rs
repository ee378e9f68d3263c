//! Deletes what no kept moment needs, in the member's own history only.

use super::{Context, clock};
use crate::{
    catalog::{Base, Catalog},
    error::Error,
    format::{HEADS, Segment},
    store::Store,
};
use bytes::Bytes;

/// Deletes expired objects. Returns whether `head` can still be restored, as far as the listing shows.
pub(super) fn enforce(context: &Context, store: &Store, head: Segment) -> Result<bool, Error> {
    let Some(catalog) = Catalog::all(store.list(&head.history.folder())?).remove(&head.history) else {
        return Ok(false);
    };
    let index = head.last.index;
    let is_intact = catalog.spans().iter().any(|(_, last)| index <= last.index);
    let retention_us = i64::try_from(context.options.retention.as_micros()).unwrap_or(i64::MAX);
    if retention_us > 0 {
        let mut names = expired(&catalog, clock::wall_us() - retention_us);
        if !names.is_empty() {
            // A member whose clock is ahead must not shorten the retention.
            names = expired(&catalog, clock::wall_us().min(store_time_us(store, head)?) - retention_us);
        }
        let objects = names.len();
        store.delete(names)?;
        if objects > 0 {
            tracing::info!(objects, "deleted expired objects from the archive");
        }
    }
    Ok(is_intact)
}

/// The time by the store's clock, which stamps the head when it is written again.
fn store_time_us(store: &Store, head: Segment) -> Result<i64, Error> {
    let name = head.head_name();
    store.put(&name, Bytes::new())?;
    Ok(store.list(HEADS)?.iter().find(|object| object.name == name).map_or(0, |object| object.modified_us))
}

/// The objects before the newest base that is older than `cutoff_us`. Every later moment replays from that base or a newer one.
fn expired(catalog: &Catalog, cutoff_us: i64) -> Vec<String> {
    // The store's clock must agree, so that a member whose clock was behind does not shorten the retention.
    let is_old = |base: &&Base| {
        base.mark().time_us <= cutoff_us && base.0.iter().all(|part| part.modified_us <= cutoff_us)
    };
    let Some(kept) = catalog.complete_bases().map(|(_, base)| base).rfind(is_old) else { return Vec::new() };
    let index = kept.mark().index;
    let parts = catalog.bases.iter().filter(|base| base.mark().index < index).flat_map(|base| &base.0);
    let segments = catalog.segments.iter().filter(|segment| segment.object.last.index < index);
    parts.map(|part| part.object.name()).chain(segments.map(|segment| segment.object.name())).collect()
}

//! The head markers in a store, and which of them are a member's own. Cluster ids do not tell: a restored or recreated cluster
//! may have the same.

use super::{
    catalog::Stored,
    host::Host,
    objects::{Flow, Folder, Object, Objects},
};
use crate::{
    error::Error,
    format::{HistoryId, Segment},
};
use std::collections::BTreeMap;

/// Markers pile up in a store that refuses deletions. Only this many of a history are kept in memory.
const LIMIT: usize = 64;

/// The newest markers of each history, by ascending index.
#[derive(Default)]
pub(super) struct Markers(BTreeMap<HistoryId, Vec<Stored<Segment>>>);

impl Markers {
    pub(super) async fn list(store: &impl Objects) -> Result<Markers, Error> {
        let mut markers = Markers::default();
        let mut visit = |Stored { object, bytes, modified_us }| {
            if let Object::Head(head) = object {
                let own = markers.0.entry(head.history).or_default();
                let order = |head: &Segment| (head.last.index, head.is_empty(), head.chain);
                let at = own.partition_point(|other| order(&other.object) <= order(&head));
                own.insert(at, Stored { object: head, bytes, modified_us });
                own.drain(..own.len().saturating_sub(LIMIT));
            }
            Flow::Continue
        };
        store.list(Folder::Heads, &mut visit).await?;
        Ok(markers)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Segment> {
        self.0.values().flatten().map(|marker| marker.object)
    }

    pub(super) fn stored(&self, history: HistoryId) -> &[Stored<Segment>] {
        self.0.get(&history).map_or(&[], Vec::as_slice)
    }

    pub(super) fn of(&self, history: HistoryId) -> impl Iterator<Item = Segment> {
        self.stored(history).iter().map(|marker| marker.object)
    }

    /// The markers at the highest index of each history.
    pub(super) fn newest(&self) -> impl Iterator<Item = Segment> {
        self.0.values().flat_map(|own| {
            let end = own.last().map(|marker| marker.object.last.index);
            own.iter().map(|marker| marker.object).filter(move |head| Some(head.last.index) == end)
        })
    }
}

/// The history in which a new chain belongs, after a restart or an overflow: one that ended before the tail starts, with a
/// key that this member has too. A mistake here cannot mix two logs, because the chain gets a base of its own, but
/// retention would delete the other cluster's objects.
pub(super) fn ancestor(heads: &[Segment], known: Option<HistoryId>, host: &impl Host) -> Option<HistoryId> {
    let (start, revision) = (host.tail().start()?, host.revision());
    if known
        .is_some_and(|known| heads.iter().all(|head| head.history != known || head.last.index < start.index))
    {
        return known;
    }
    let is_ancestor = |head: &&Segment| {
        let at = head.last.revision;
        let matches = |has_value| host.witness(at, has_value).is_ok_and(|own| own == head.witness);
        // Any cluster that has compacted that revision finds no key there.
        let is_telling = head.witness != 0 || at == revision || at <= 1;
        // Without its value a key proves little, so it counts only if no revision is missing since.
        let is_same = || matches(true) || at == start.revision && matches(false);
        head.last.index < start.index && at <= revision && is_telling && is_same()
    };
    heads.iter().filter(is_ancestor).max_by_key(|head| head.last.time_us).map(|head| head.history)
}

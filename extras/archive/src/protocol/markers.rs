//! The head markers in a store, and the history that a member belongs to.
//!
//! Cluster ids do not identify a history: a restored or recreated cluster may have the same id. Normally a
//! member recognizes its history by a head whose last entry is in its tail. After a crash or an overflow the
//! tail may not reach back that far, and [`ancestor`] compares a key instead: the *witness*, whose hash is in
//! every head's name.

use super::{
    catalog::Stored,
    host::Host,
    objects::{Directory, Flow, Object, Objects},
};
use crate::{
    error::Error,
    format::{HistoryId, Mark, Segment},
};
use std::collections::BTreeMap;

/// Markers pile up in a store that refuses deletions. Only this many of a history are kept in memory.
const MAX_PER_HISTORY: usize = 64;

/// The newest markers of each history, by ascending index.
#[derive(Default)]
pub(super) struct Markers(BTreeMap<HistoryId, Vec<Stored<Segment>>>);

impl Markers {
    /// Lists the markers of all histories.
    pub(super) async fn list(store: &impl Objects) -> Result<Markers, Error> {
        Markers::list_directory(store, Directory::Heads).await
    }

    /// Lists the markers of `history` again: its two newest known ones, and all from the index `from` on.
    ///
    /// Each upload deletes a marker. A bucket with versions keeps the deleted names, and a listing from the
    /// start has to pass them all.
    pub(super) async fn list_newest(
        &mut self,
        store: &impl Objects,
        history: HistoryId,
        from: u64,
    ) -> Result<(), Error> {
        let newest = self.stored(history).iter().rev().take(2);
        let from = newest.map(|marker| marker.object.last.index).fold(from, u64::min);
        let listed = Markers::list_directory(store, Directory::HeadsOf(history, from)).await?;
        self.0.remove(&history);
        self.0.extend(listed.0);
        Ok(())
    }

    async fn list_directory(store: &impl Objects, directory: Directory) -> Result<Markers, Error> {
        let mut markers = Markers::default();
        let mut visit = |Stored { object, bytes, modified_us }| {
            if let Object::Head(head) = object {
                markers.insert(Stored { object: head, bytes, modified_us });
            }
            Flow::Continue
        };
        store.list(directory, &mut visit).await?;
        Ok(markers)
    }

    fn insert(&mut self, marker: Stored<Segment>) {
        // At one index, the start of a new chain sorts after the end of the old chain.
        let order = |head: &Segment| (head.last.index, head.is_empty(), head.chain);
        let markers = self.0.entry(marker.object.history).or_default();
        let at = markers.partition_point(|other| order(&other.object) <= order(&marker.object));
        markers.insert(at, marker);
        markers.drain(..markers.len().saturating_sub(MAX_PER_HISTORY));
    }

    /// Whether `history` has any marker.
    pub(super) fn has_history(&self, history: HistoryId) -> bool {
        !self.stored(history).is_empty()
    }

    /// The highest index that a marker of `history` names.
    pub(super) fn end_index(&self, history: HistoryId) -> Option<u64> {
        self.stored(history).last().map(|marker| marker.object.last.index)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Segment> {
        self.0.values().flatten().map(|marker| marker.object)
    }

    /// The markers of `history`, with their modification times.
    pub(super) fn stored(&self, history: HistoryId) -> &[Stored<Segment>] {
        self.0.get(&history).map_or(&[], Vec::as_slice)
    }

    /// The heads that the markers of `history` name, oldest first.
    pub(super) fn of(&self, history: HistoryId) -> impl Iterator<Item = Segment> {
        self.stored(history).iter().map(|marker| marker.object)
    }

    /// The heads at the highest index of each history.
    pub(super) fn newest(&self) -> impl Iterator<Item = Segment> {
        self.all().filter(|head| Some(head.last.index) == self.end_index(head.history))
    }
}

/// Finds the history in which a new chain belongs, when the tail continues none of the `heads`. That history
/// must end before the tail starts. It is the one `known` to this process, or else the latest whose witness
/// the member has too.
///
/// A mistake here cannot mix two logs, because the chain gets a base of its own. But retention would delete
/// the other cluster's objects.
pub(super) fn ancestor(heads: &[Segment], known: Option<HistoryId>, host: &impl Host) -> Option<HistoryId> {
    let tail_start = host.tail().start()?;
    let own_revision = host.revision();
    let ends_before_tail = |head: &Segment| head.last.index < tail_start.index;
    if let Some(known) = known
        && heads.iter().filter(|head| head.history == known).all(ends_before_tail)
    {
        return Some(known);
    }
    let is_ancestor = |head: &&Segment| {
        ends_before_tail(head)
            && head.last.revision <= own_revision
            && is_witness_meaningful(head, own_revision)
            && has_same_witness(head, tail_start, host)
    };
    heads.iter().filter(is_ancestor).max_by_key(|head| head.last.time_us).map(|head| head.history)
}

/// Whether a match with `head`'s witness would be evidence. A witness of "no key" matches any cluster that
/// has compacted that revision. So it counts only if the member is still at that revision, or the history
/// never had a key.
fn is_witness_meaningful(head: &Segment, own_revision: i64) -> bool {
    let has_key = head.witness != 0;
    has_key || head.last.revision == own_revision || head.last.revision <= 1
}

/// Whether the member has the key that `head` witnesses. An encrypted archive hashes the key without its
/// value. That proves little, so it counts only if no revision is missing between the head and the tail.
fn has_same_witness(head: &Segment, tail_start: Mark, host: &impl Host) -> bool {
    let revision = head.last.revision;
    let matches = |has_value| host.witness(revision, has_value).is_ok_and(|own| own == head.witness);
    matches(true) || (revision == tail_start.revision && matches(false))
}

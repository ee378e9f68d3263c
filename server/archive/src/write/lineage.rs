//! Which history in the store is this member's own. Cluster ids do not tell: a restored or recreated cluster may have the same.

use super::tail::Tail;
use crate::format::{HistoryId, Segment};
use oxetcd_api::{Revision, mvccpb::KeyValue};
use oxetcd_machine::Machine;
use oxetcd_storage::Table;
use prost::Message;
use sha2::{Digest, Sha256};
use std::ops::ControlFlow;

/// The furthest head whose last entry this member has applied itself, so that it can continue the log from there.
pub(super) fn continuable(heads: &[Segment], tail: &Tail) -> Option<Segment> {
    let is_ours =
        |head: &&Segment| tail.mark(head.last.index).is_some_and(|mark| mark.anchor == head.last.anchor);
    heads.iter().filter(is_ours).max_by_key(|head| (head.last.index, head.history)).copied()
}

/// The history in which a new chain belongs, after a restart or an overflow: one that ended before the tail starts, with a
/// key that this member has too. A mistake here cannot mix two logs, because the chain gets a base of its own, but
/// retention would delete the other cluster's objects.
pub(super) fn ancestor(
    heads: &[Segment],
    (start, start_revision): (u64, i64),
    known: Option<HistoryId>,
    machine: &Machine,
) -> Option<HistoryId> {
    if known.is_some_and(|known| heads.iter().all(|head| head.history != known || head.last.index < start)) {
        return known;
    }
    let revision = machine.store().revision();
    let is_ancestor = |head: &&Segment| {
        let at = head.last.revision;
        let matches = |has_value| witness(machine, at, has_value).is_ok_and(|own| own == head.witness);
        // Any cluster that has compacted that revision finds no key there.
        let is_telling = head.witness != 0 || at == revision || at <= 1;
        // Without its value a key proves little, so it counts only if no revision is missing since.
        let is_same = || matches(true) || at == start_revision && matches(false);
        head.last.index < start && at <= revision && is_telling && is_same()
    };
    heads.iter().filter(is_ancestor).max_by_key(|head| head.last.time_us).map(|head| head.history)
}

/// A hash of the first key written at `revision`; 0 if there is none. An encrypted archive leaves out the value, which
/// may be a weak secret.
pub(super) fn witness(machine: &Machine, revision: i64, has_value: bool) -> oxetcd_storage::Result<u32> {
    let (from, to) = (Revision::new(revision, 0).to_bytes(), Revision::new(revision + 1, 0).to_bytes());
    let mut witness = 0;
    machine.buffer().scan(Table::Key, &from, Some(&to), &mut |_, record| {
        let mut found = KeyValue::decode(record).unwrap_or_default();
        let length = found.value.len() as u64;
        if !has_value {
            found.value.clear();
        }
        let digest =
            Sha256::new().chain_update(found.encode_to_vec()).chain_update(length.to_be_bytes()).finalize();
        witness = u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]);
        ControlFlow::Break(())
    })?;
    Ok(witness)
}

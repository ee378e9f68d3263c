//! A consistent view of the records, which reads older ones from the database and the newest from memory.
//!
//! The database is shared by all members, so it does not hold exactly this member's records. It may have
//! newer ones, which the view excludes by revision. It may also have some that this member has compacted,
//! which the view hides. Records are immutable, and the leader deletes none that an open view needs, so a
//! scan can read them page by page without a database transaction.

use crate::{
    Listed,
    census::{Census, report_loss},
    format::{self, Data},
    history::History,
    local::Local,
    read::{Purpose, Slot},
    shared::Shared,
};
use oxetcd_api::Revision;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::{Checkpoint, Result, Table, Visit, VisitMetadata};
use std::{
    ops::{ControlFlow, Range},
    sync::Arc,
};

/// Records per page of a scan with values, and of one without.
const PAGE_RECORDS: usize = 1024;
const METADATA_PAGE_RECORDS: usize = 4096;
/// Bytes that a scan fetches ahead of its visitor.
const READ_AHEAD_BYTES: usize = 1 << 20;

/// A callback that is given a record, possibly without its value, and the record's full length.
type VisitRecord<'a> = dyn FnMut(Revision, &Data, usize) -> ControlFlow<()> + 'a;

/// The records as of one commit. While it exists, the database deletes none of them.
pub(crate) struct View {
    shared: Arc<Shared>,
    /// The number of this member's last commit when the view was opened. Later compactions hide nothing from
    /// it.
    commit: u64,
    /// The highest main revision in the view.
    newest_main: i64,
    /// The last compaction that had finished. The view holds back the deletions of all later ones.
    compacted: i64,
    /// The summary of the records that a scan of the whole view must find.
    census: Option<Census>,
}

/// The position of a scan.
struct Cursor {
    next: Revision,
    last_main: i64,
    /// How many main revisions the next query spans. Each shard returns up to a whole page of rows, so the
    /// window is kept as narrow as the density of the records allows.
    window: i64,
    with_values: bool,
}

impl View {
    pub(crate) fn new(shared: &Arc<Shared>, local: &Local) -> Self {
        *shared.holds.lock().entry(local.compacted).or_default() += 1;
        let Local { commits: commit, newest_main, compacted, census, .. } = *local;
        View { shared: shared.clone(), commit, newest_main, compacted, census }
    }

    /// As [`Engine::scan`](oxetcd_storage::Engine::scan).
    pub(crate) fn scan(&self, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        let next = format::parse_key(from).map_or(Revision::new(main_of(from), 0), |(revision, _)| revision);
        let last_main = to.map_or(i64::MAX, |to| match format::parse_key(to) {
            Ok((Revision { main, sub: 0 }, false)) => main - 1,
            _ => main_of(to),
        });
        self.run(next, last_main, true, &mut |key, record, _| match to {
            Some(to) if key >= to => ControlFlow::Break(()),
            _ if key < from => ControlFlow::Continue(()),
            _ => visit(key, record),
        })
    }

    /// As [`Remote::scan_metadata`](oxetcd_storage::Remote::scan_metadata). A record in memory comes with its
    /// value.
    pub(crate) fn scan_metadata(&self, visit: &mut VisitMetadata<'_>) -> Result<()> {
        self.run(Revision::default(), i64::MAX, false, visit)
    }

    /// Visits the records from `next` to `last_main`. Fails on reaching a lost record of the [`History`]. A
    /// scan of all records also fails at its end if an older record was lost.
    fn run(
        &self,
        next: Revision,
        last_main: i64,
        with_values: bool,
        visit: &mut VisitMetadata<'_>,
    ) -> Result<()> {
        // A bounded scan starts with its whole range as the window: the caller has sized it to the records'
        // density.
        let window =
            if last_main == i64::MAX { PAGE_RECORDS as i64 } else { (last_main - next.main).max(0) + 1 };
        let last_main = last_main.min(self.newest_main);
        let mut cursor = Cursor { next, last_main, window, with_values };
        let is_whole = next == Revision::default() && last_main == self.newest_main;
        let mut expected = self.census.filter(|_| is_whole);
        let mut found = Census::default();
        let mut visit = |revision: Revision, data: &Data, len| {
            found.add(revision);
            let key = revision.to_tombstone_bytes();
            let flow = visit(&key[..key.len() - usize::from(!data.tombstone)], &data.bytes, len);
            // A scan that its visitor has stopped cannot be compared with the census.
            expected.take_if(|_| flow.is_break());
            flow
        };
        while cursor.next.main <= last_main && self.page(&mut cursor, &mut visit)?.is_continue() {}
        expected.and_then(|expected| expected.mismatch(found)).map_or(Ok(()), Err)
    }

    /// Visits the next page of records, from the database or from memory, and advances the cursor.
    fn page(&self, cursor: &mut Cursor, visit: &mut VisitRecord<'_>) -> Result<ControlFlow<()>> {
        let local = self.shared.local.read();
        if cursor.next.main <= local.stored_main {
            let stored_main = local.stored_main;
            let generation = local.removed.generation;
            drop(local);
            return self.stored_page(cursor, stored_main, generation, visit);
        }
        let mut page = Vec::new();
        let mut last = None;
        let in_range =
            local.recent(cursor.next).take_while(|(revision, _)| revision.main <= cursor.last_main);
        for (revision, data) in in_range.take(PAGE_RECORDS / 4) {
            last = Some(revision);
            if !local.removed.hides(revision, self.commit) {
                page.push((revision, data.clone()));
            }
        }
        drop(local);
        let Some(last) = last else { return Ok(ControlFlow::Break(())) };
        cursor.next = format::successor(last);
        Ok(page.iter().try_for_each(|(revision, data)| visit(*revision, data, data.bytes.len())))
    }

    /// Visits the next page of records that the database holds. `stored_main` and `generation` were read
    /// together, before the query.
    fn stored_page(
        &self,
        cursor: &mut Cursor,
        stored_main: i64,
        generation: u64,
        visit: &mut VisitRecord<'_>,
    ) -> Result<ControlFlow<()>> {
        let shared = &self.shared;
        let from = cursor.next;
        let limit = Limit::DatastorePageRecords.cap(if cursor.with_values {
            PAGE_RECORDS
        } else {
            METADATA_PAGE_RECORDS
        });
        let last_main = from.main.saturating_add(cursor.window - 1).min(cursor.last_main).min(stored_main);
        let mut listed = shared.call(|store| store.list(from, last_main, limit))?;
        CodePath::DatastoreInPages.taken_if(listed.len() == limit);
        // If this member's registration has expired, the leader may have deleted rows that the list should
        // have.
        shared.check_registered()?;
        let local = shared.local.read();
        if local.removed.generation != generation {
            // Compacted records were deleted and forgotten during the query. The list may still contain them,
            // and nothing would hide them any more. The cursor has not moved, so the page is read again.
            return Ok(ControlFlow::Continue(()));
        }
        cursor.advance(&listed, last_main, limit);
        let mut lost = first_lost(&local.history, &listed, from..cursor.next);
        // The records before a lost one are still visited, because the visitor may need no more.
        listed.retain(|record| lost.is_none_or(|lost| record.revision < lost));
        listed.retain(|record| !local.removed.hides(record.revision, self.commit));
        // Take each record from memory if possible. Otherwise fetch it, unless the list already has all that
        // is needed.
        let slot = |record: &Listed| match local.get(record.revision, false) {
            Some(data) => Slot::Found(data.clone()),
            None if cursor.with_values && record.len > record.meta.len() => {
                Slot::Wanted(record.revision, Some(record.len))
            }
            None => Slot::Found(Data { tombstone: record.tombstone, bytes: record.meta.clone() }),
        };
        let slots = listed.iter().map(slot).collect();
        drop(local);
        let mut is_finished = false;
        let _ = shared.read(slots, (Purpose::Scan, READ_AHEAD_BYTES), &mut |at, data| {
            let Some(data) = data else {
                lost = Some(listed[at].revision);
                return ControlFlow::Break(());
            };
            let flow = visit(listed[at].revision, &data, listed[at].len);
            is_finished = flow.is_break();
            flow
        })?;
        match lost {
            _ if is_finished => Ok(ControlFlow::Break(())),
            Some(Revision { main, sub }) => {
                Err(report_loss(format_args!("revision {main}.{sub} is missing")))
            }
            None => Ok(ControlFlow::Continue(())),
        }
    }
}

/// The first revision of `history` within `range` that is not `listed`. The list must be in order.
fn first_lost(history: &History, listed: &[Listed], range: Range<Revision>) -> Option<Revision> {
    let mut expected = history.first_from(range.start)?;
    for record in listed {
        if record.revision == expected {
            expected = history.first_from(format::successor(expected))?;
        }
    }
    range.contains(&expected).then_some(expected)
}

impl Cursor {
    /// Moves past a list that was requested up to `last_main`. A full list narrows the window to the
    /// revisions that it spanned, and a short one widens it.
    fn advance(&mut self, listed: &[Listed], last_main: i64, limit: usize) {
        match listed.last() {
            Some(last) if listed.len() >= limit => {
                self.window = last.revision.main - self.next.main + 1;
                self.next = format::successor(last.revision);
            }
            _ => {
                let factor = (limit / (listed.len() + 1)).clamp(1, 16);
                self.window = self.window.saturating_mul(factor as i64);
                self.next = Revision::new(last_main + 1, 0);
            }
        }
    }
}

/// The main revision of a scan bound, which may be any byte string: its first eight bytes, padded with zeros.
fn main_of(bound: &[u8]) -> i64 {
    let mut main = [0; 8];
    for (to, from) in main.iter_mut().zip(bound) {
        *to = *from;
    }
    i64::try_from(u64::from_be_bytes(main)).unwrap_or(i64::MAX)
}

impl Drop for View {
    fn drop(&mut self) {
        let mut holds = self.shared.holds.lock();
        if let Some(count) = holds.get_mut(&self.compacted) {
            *count -= 1;
            if *count == 0 {
                holds.remove(&self.compacted);
            }
        }
    }
}

/// A view of the records, and of the other tables at the same commit.
pub(crate) struct AllTables {
    pub(crate) records: View,
    pub(crate) others: Box<dyn Checkpoint>,
}

impl Checkpoint for AllTables {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        match table {
            Table::Key => self.records.scan(from, None, visit),
            _ => self.others.scan(table, from, visit),
        }
    }
}

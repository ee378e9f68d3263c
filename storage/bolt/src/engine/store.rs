//! The writer of one database file: its commits, and its accounting of pages.
//!
//! The file consists of numbered pages. Pages 0 and 1 are *meta pages*. Each names the root of a tree, the id
//! of the transaction that wrote it, and the *high-water mark*, which is the first page that was never used.
//! Even transactions write page 0 and odd ones page 1. After a crash, the valid meta page with the higher id
//! counts.
//!
//! # A commit
//! 1. It writes copies of the pages that it changes, to free pages or beyond the high-water mark.
//! 2. It syncs the file. That makes its own pages durable, and also the previous commit's meta page.
//! 3. It overwrites the older meta page. If that write is lost or torn, the other meta page still points to a
//!    complete tree.
//! 4. A synced commit syncs again. A buffered one leaves that to step 2 of the next commit.
//!
//! # The life of a page
//! Each page between the meta pages and the high-water mark is in the newest tree, or *replaced*, or *free*.
//! A page that a commit has replaced becomes free only when both of these hold:
//!
//! * That commit's meta page is durable. Until then, a power cut brings back the previous tree.
//! * No reader uses a tree that contains the page.
//!
//! As in etcd, a commit stores no list of free pages. They are found by a *sweep*, which reads all trees at
//! opening or soon after, unless the list was [saved](saved_free) at closing.
//!
//! A meta page may also carry a *token*, which ties the member's cache of its key index to this file. The
//! token stays valid across this writer's commits, because startup reads the records that are newer than the
//! cache, and repeats the later compactions on the index. A commit by any other program invalidates it, as
//! does the first commit after [`Store::open`].

use super::{
    change::{Change, Run},
    edits::Edits,
    file::DbFile,
    free::FreePages,
    node::{self, Fill},
    saved_free,
    space::{SPARE_BYTES, Space},
    sweep::Sweep,
};
use crate::{
    Error, LockedFile, ReadAt, Reader, Result,
    check::mark_visited,
    format::LEAF,
    meta::{Meta, Stamp},
    page::Page,
    page_set::PageSet,
    prefetch::Prefetch,
    walk::Root,
};
use bytes::Bytes;
use oxetcd_hooks::CodePath;
use oxetcd_storage::{Durability, Table};
use std::{collections::BTreeMap, io, ops::ControlFlow, sync::Arc};

/// The writer's state for one file.
pub(super) struct Store {
    pub(super) file: Arc<DbFile>,
    /// The newest commit, which may not be durable yet.
    meta: Meta,
    /// The id of the newest commit that survives a power cut. It is that of `meta`, or the one before.
    durable: u64,
    /// The pages that the next commit may overwrite.
    free: FreePages,
    /// `Some` until the pages that were free at opening have been added to `free`.
    unswept: Option<Unswept>,
    /// The pages that are in no current tree, but may not be overwritten yet.
    replaced: Reclaimer,
    /// The token that each commit writes to its meta page. See [`Stamp`].
    token: Option<u128>,
    space: Space,
    /// Whether a sync, or the write of a meta page, has failed. The state on disk is then unknown.
    pub(super) is_failed: bool,
}

/// The commit at opening, while it is not known which of its pages are free. Meanwhile, commits use only the
/// end of the file and the pages that have become free since.
#[derive(Clone, Copy)]
struct Unswept {
    meta: Meta,
    /// The number of free pages according to the meta page, so that the size in use is exact.
    free_pages: u64,
}

/// How [`Store::commit`] treats a batch.
#[derive(Clone, Copy)]
pub(super) struct CommitOptions {
    /// Whether the commit may use the disk space that is reserved for deletions.
    pub(super) may_use_reserve: bool,
    pub(super) durability: Durability,
}

impl Store {
    /// Opens a file, and finds its free pages. The first commit erases its token.
    pub(super) fn open(locked: LockedFile) -> Result<Self> {
        let mut store = Store::unswept(locked)?;
        store.find_free_pages()?;
        Ok(store)
    }

    /// As [`Store::open`], and passes the key table's records to `visit` in the order of the file.
    pub(super) fn open_visiting(locked: LockedFile, visit: &mut dyn FnMut(&[u8], &[u8])) -> Result<Self> {
        let mut store = Store::unswept(locked)?;
        let free =
            Sweep::plan(Reader::at(&store.file.locked, store.meta))?.find_free_pages(&mut |key, value| {
                visit(key, value);
                ControlFlow::Continue(())
            })?;
        // A file from bbolt's own tools may store a free list. A sweep would report the pages that hold that
        // list as free, but they must stay intact until our first commit is durable.
        match free.filter(|_| store.meta.free_list.is_none()) {
            Some(free) => store.add_free_pages(free),
            None => _ = store.find_free_pages()?,
        }
        Ok(store)
    }

    /// As [`Store::open`], but a file with a token keeps it, and the search for its free pages is left for
    /// later. Until that search ends, the caller must hold a view of the commit at opening, or the tree that
    /// is searched could be overwritten.
    pub(super) fn resume(locked: LockedFile) -> Result<Self> {
        let mut store = Store::unswept(locked)?;
        match Stamp::read(&store.file.locked, &store.meta)? {
            Some(stamp) => {
                store.token = Some(stamp.token);
                store.unswept = Some(Unswept { meta: store.meta, free_pages: stamp.unused_pages });
                if let Some(free) = saved_free::read(&store.file.locked, &store.meta, stamp) {
                    store.add_free_pages(free);
                }
            }
            None => _ = store.find_free_pages()?,
        }
        Ok(store)
    }

    /// Opens a file without looking for its free pages. [`DbFile::open`] makes its newest commit durable.
    fn unswept(locked: LockedFile) -> Result<Self> {
        let (file, meta) = DbFile::open(locked)?;
        Ok(Store {
            space: Space::new(file.locked.total_bytes()?),
            file: Arc::new(file),
            meta,
            durable: meta.transaction,
            free: FreePages::default(),
            unswept: Some(Unswept { meta, free_pages: 0 }),
            replaced: Reclaimer::default(),
            token: None,
            is_failed: false,
        })
    }

    /// Finds the pages that were free at opening. Returns `false` if they were known already.
    fn find_free_pages(&mut self) -> Result<bool> {
        let Some(Unswept { meta, .. }) = self.unswept else { return Ok(false) };
        let reader = Reader::at(&self.file.locked, meta);
        let mut used = used_pages(&reader)?;
        // bbolt's own tools store a free list, which bbolt would read if a power cut undid our first commit.
        // So the list's pages are treated as replaced by that commit.
        if let Some(list) = meta.free_list {
            let overflow = reader.bounds().header(&self.file.locked, list)?.overflow;
            mark_visited(&mut used, list, overflow)?;
            let run = (list, u64::from(overflow) + 1);
            self.replaced.record(meta.transaction.saturating_add(1), vec![run], std::iter::empty());
        }
        let mut free = FreePages::default();
        used.missing(2..meta.high_water, |first, length| free.add(first, length));
        self.add_free_pages(free);
        Ok(true)
    }

    /// Adds the pages that were free at opening. Does nothing if they were added before, because some of them
    /// may be in use again.
    pub(super) fn add_free_pages(&mut self, found: FreePages) {
        if self.unswept.take().is_some() {
            let freed_since = std::mem::replace(&mut self.free, found);
            self.free.merge(freed_since);
        }
    }

    /// Saves the free pages for the next [`Store::resume`], if the file has a token and they are known. No
    /// commit may follow, because the pages that readers still use count as free from now on.
    pub(super) fn close(&mut self) -> Result<()> {
        let (Some(token), None) = (self.token, self.unswept) else { return Ok(()) };
        // The list names its commit by id, so the commit must be durable first. If a power cut undid it,
        // another commit could get the same id, and the list would be taken for that commit's.
        self.sync()?;
        self.replaced.release(self.durable, &[], &mut self.free);
        // A page that was freed twice means that the file is damaged. Without a saved list, the next startup
        // reads the trees, and reports the damage.
        if self.free.freed_twice.is_some() {
            return Ok(());
        }
        Ok(saved_free::write(self.file.locked.file(), &self.meta, token, &self.free)?)
    }

    /// Makes more pages available to a commit that has found the disk full. Returns `false` if there are
    /// none.
    pub(super) fn make_room(&mut self) -> Result<bool> {
        // The pages that the last commit has replaced are reused only once it is durable.
        if self.durable < self.meta.transaction {
            return self.sync().map(|()| true);
        }
        // After `resume`, the pages that were free at opening may still be unknown.
        self.find_free_pages()
    }

    /// Whether the file is a snapshot that no commit has changed.
    pub(super) fn has_checksum(&self) -> bool {
        self.space.has_checksum()
    }

    pub(super) fn token(&self) -> Option<u128> {
        self.token
    }

    /// Durably commits the same tree with another token.
    pub(super) fn set_token(&mut self, token: Option<u128>) -> Result<()> {
        // After `open`, the file may still carry a token although `self.token` is `None`. That token stays
        // correct until the next commit, which erases it in the same meta page as it changes the tree.
        if self.token == token {
            return Ok(());
        }
        let meta = Meta { free_list: None, transaction: self.next_transaction()?, ..self.meta };
        // The older meta page is about to be overwritten, so the newer one must be durable.
        self.sync()?;
        self.token = token;
        self.write_meta(meta).inspect_err(|_| self.is_failed = true)?;
        self.meta = meta;
        self.sync()
    }

    fn next_transaction(&self) -> Result<u64> {
        self.meta.transaction.checked_add(1).ok_or(Error::Meta("the last transaction id"))
    }

    /// The meta page of the newest commit.
    pub(super) fn meta(&self) -> Meta {
        self.meta
    }

    /// The number of pages outside the newest tree, including those that readers still use.
    pub(super) fn unused_pages(&self) -> u64 {
        (self.free.pages() + self.replaced.pages())
            .saturating_add(self.unswept.map_or(0, |unswept| unswept.free_pages))
    }

    /// Commits `edits` and removes them. A large commit may end early, if the edits allow that: it then
    /// removes only those that it has committed, and the caller calls again for the rest. `views` are the ids
    /// of the commits that have readers, in ascending order.
    ///
    /// A commit that ends early holds only deletions of a compaction, whose record an earlier commit has
    /// stored, so startup finishes that compaction after a crash. Puts stay in one commit with the applied
    /// index. The exception is a defragmentation's copy, which a crash discards as a whole.
    ///
    /// # Errors
    /// I/O errors and damaged pages. If the disk is full and `is_failed` is not set, the previous commit is
    /// intact and another may be tried. After any other error the file must not be written again.
    pub(super) fn commit(&mut self, edits: &mut Edits, views: &[u64], options: CommitOptions) -> Result<()> {
        self.check_usable()?;
        let transaction = self.next_transaction()?;
        self.replaced.release(self.durable, views, &mut self.free);
        if oxetcd_hooks::wants_costly_checks() {
            self.audit_pages()?;
        }
        let reader = Reader::at(&self.file.locked, self.meta);
        let page_bytes = self.meta.page_bytes;
        let mut change = Change::new(&self.file.locked, reader.bounds(), &mut self.free, edits.splits_all);
        // Step 1: build the new pages in memory, and write them. No tree points to them yet.
        let written = change_buckets(&reader, &mut change, edits).and_then(|changed| {
            // A damaged file could make this commit overwrite a page that is in use. Check before writing.
            change.check_pages()?;
            // An ordinary commit must leave a reserve for deletions. Unused pages within the file count
            // towards it, because deletions on a full disk turn the space at the file's end into such pages
            // for good. Otherwise no write would succeed again after a compaction.
            let unused_bytes = (change.unused_pages() + self.replaced.pages()) * page_bytes;
            let spare_bytes =
                if options.may_use_reserve { 0 } else { SPARE_BYTES.saturating_sub(unused_bytes) };
            let end = change.high_water * page_bytes;
            if options.may_use_reserve {
                // Deletions copy pages too. A batch that would take the disk's last space is refused, so that
                // it is committed in pieces, which reuse each other's pages.
                self.space.check_deletions(self.file.locked.file(), end)?;
            }
            self.space.take(self.file.locked.file(), end, spare_bytes)?;
            self.file.write(page_bytes, &change.pages)?;
            Ok(changed)
        });
        let (root, separated) = match written {
            Ok(changed) => changed,
            Err(error) => {
                // Whatever was written went to free pages or beyond the high-water mark, so the previous
                // commit is intact.
                change.undo();
                return Err(error);
            }
        };
        let Change { high_water, pages, freed, unused, .. } = change;
        // Step 2: without this sync, the meta page could reach the disk before the pages that it points to. A
        // failure needs no undo, because it sets `is_failed` and no commit follows.
        self.sync()?;
        let meta = Meta { root, free_list: None, high_water, transaction, ..self.meta };
        // Update the accounting first, because the meta page stores the number of unused pages.
        for (first, length) in unused {
            self.free.add(first, length);
        }
        self.replaced.record(transaction, freed, pages.into_keys());
        // Step 3.
        self.write_meta(meta).inspect_err(|_| self.is_failed = true)?;
        self.meta = meta;
        match separated {
            Some(count) => edits.remove_separable(count),
            None => *edits = Edits::default(),
        }
        // Step 4.
        if options.durability == Durability::Synced { self.sync() } else { Ok(()) }
    }

    /// Checks that each page is in exactly one of the newest tree, the free pages and the replaced pages.
    /// Only tests enable this. It reads all trees, so a larger file is checked at fewer commits.
    fn audit_pages(&self) -> Result<()> {
        if self.unswept.is_some() || !self.meta.transaction.is_multiple_of(self.meta.high_water.div_ceil(16))
        {
            return Ok(());
        }
        // Ignore a damaged tree, so that tests see whether the ordinary code finds the damage.
        let Ok(mut known) = used_pages(&Reader::at(&self.file.locked, self.meta)) else { return Ok(()) };
        CodePath::PagesAudited.taken();
        let runs = self.free.runs().chain(self.replaced.runs());
        if let Some(page) =
            runs.flat_map(|(first, length)| first..first + length).find(|page| !known.insert(*page))
        {
            return Err(Error::Page { page, problem: "both free and in use" });
        }
        let mut lost = None;
        known.missing(2..self.meta.high_water, |page, _| lost = Some(page));
        lost.map_or(Ok(()), |page| Err(Error::Page { page, problem: "neither free nor in use" }))
    }

    /// Writes the meta page of `meta`, with our signature and the token. It does not sync.
    pub(super) fn write_meta(&self, meta: Meta) -> io::Result<()> {
        // Commit N overwrites the meta page of N - 2. If N - 1 were not durable, a power cut could leave
        // none.
        assert!(
            meta.transaction.saturating_sub(self.durable) <= 1,
            "the only durable meta page is never overwritten"
        );
        let (id, mut page) = meta.signed_page();
        if let Some(token) = self.token {
            Stamp { token, unused_pages: self.unused_pages() }.encode(&mut page);
        }
        self.file.write(meta.page_bytes, &[(id, page)].into())
    }

    /// Makes all written pages durable, and with them the newest commit.
    pub(super) fn sync(&mut self) -> Result<()> {
        self.check_usable()?;
        self.file.sync().inspect_err(|_| self.is_failed = true)?;
        self.durable = self.meta.transaction;
        Ok(())
    }

    /// Fails if a sync has failed before. The kernel may have dropped the pages that it could not write, so a
    /// second sync would report success without making them durable.
    pub(super) fn check_usable(&self) -> Result<()> {
        if self.is_failed {
            return Err(io::Error::other("an earlier write has failed; the file must be opened again").into());
        }
        Ok(())
    }
}

/// Applies the edits to the *buckets*, which are bbolt's tables, and to the tree that lists the buckets.
/// Returns the new root of that tree. If the commit has ended early, it also returns how many edits of the
/// key table were applied; no other table was changed then, because the key table comes first.
fn change_buckets(
    reader: &Reader<&LockedFile>,
    change: &mut Change<'_, LockedFile>,
    edits: &Edits,
) -> Result<(u64, Option<usize>)> {
    let mut buckets = Vec::new();
    let mut separated = None;
    for (name, edits, separable) in edits.buckets() {
        let root = reader.find_bucket(name.as_bytes())?;
        // A bucket that does not exist yet starts as an empty leaf.
        let root = root.unwrap_or_else(|| Root::Inline(node::encode(0, &[], true, 0)));
        // Records are appended in revision order, so their pages need no room for later inserts.
        let fill = if name == Table::Key.name() { Fill::Packed } else { Fill::Even };
        let (entry, applied) = change.bucket(root, edits, fill, separable)?;
        buckets.push((Bytes::from_static(name.as_bytes()), Some(entry)));
        if applied < edits.len() {
            assert!(applied <= separable, "a commit is divided only where its batch allows");
            separated = Some(applied);
            break;
        }
    }
    buckets.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    Ok((change.buckets(reader.root(), &buckets)?, separated))
}

/// Finds the pages of all trees, level by level. Each level is read in the order of the file, with
/// read-ahead. Of a leaf only the header is read, which gives its length.
pub(super) fn used_pages(reader: &Reader<&LockedFile>) -> Result<PageSet> {
    let source = reader.source();
    let bounds = reader.bounds();
    let mut level = vec![reader.meta().root];
    reader.each_bucket(|name, root| {
        if Table::ALL.iter().all(|table| table.name().as_bytes() != name) {
            // Only another program's bucket could contain nested buckets, whose pages would be taken for free
            // ones. This scan fails if it meets one.
            reader.scan(name, b"", |_, _| ControlFlow::Continue(()))?;
        }
        if let Root::Page(id) = root {
            level.push(id);
        }
        Ok(())
    })?;
    let mut used = PageSet::default();
    let mut prefetch = Prefetch::new(bounds.page_bytes);
    while !level.is_empty() {
        level.sort_unstable();
        let ids = std::mem::take(&mut level);
        let mut unannounced = 0;
        for (at, &id) in ids.iter().enumerate() {
            if at >= unannounced {
                unannounced = at + prefetch.announce(source, ids[at..].iter().copied());
            }
            let header = bounds.header(source, id)?;
            prefetch.note(header.overflow);
            mark_visited(&mut used, id, header.overflow)?;
            if header.kind != LEAF {
                let branch = Page::load(source, bounds, id, Vec::new())?;
                if branch.count() == 0 {
                    return Err(branch.damage("a branch without children"));
                }
                level.extend((0..branch.count()).map(|at| branch.child(at)));
            }
        }
    }
    Ok(used)
}

// Tracks the pages that commits have replaced, until they can be reused.
//
// Commits have increasing ids. A page that commit `born` has written and commit `freed` has replaced belongs
// to the trees of the commits `born..freed`. It passes through two waiting lists:
//
// 1. It is *pending* until `freed` is durable, because a power cut could bring back a tree that contains it.
// 2. It is *pinned* while a reader has one of the trees `born..freed`.
//
// A long reader therefore pins only the pages of its own tree, and not all that are written while it runs.

/// A replaced run, and the commit that wrote it. That is 0 if it is unknown, which is safe: the run then
/// counts as a part of every older tree.
type Replaced = (Run, u64);

/// The replaced pages of one file.
#[derive(Default)]
pub(super) struct Reclaimer {
    /// The pending runs, by the commit that replaced them.
    pending: BTreeMap<u64, Vec<Replaced>>,
    /// The pinned runs, by the commit of the newest reader whose tree contains them.
    pinned: BTreeMap<u64, Vec<Replaced>>,
    /// The commit that wrote each run of the newest tree, by the run's first page. Only runs that are newer
    /// than the oldest reader are listed, because for the others 0 gives the same result.
    births: BTreeMap<u64, u64>,
    /// The commit of the oldest reader at the last [`Reclaimer::release`].
    oldest_view: Option<u64>,
    pages: u64,
}

impl Reclaimer {
    /// Number of pages awaiting reuse.
    pub(super) fn pages(&self) -> u64 {
        self.pages
    }

    /// The runs awaiting reuse.
    pub(super) fn runs(&self) -> impl Iterator<Item = Run> {
        self.pending.values().chain(self.pinned.values()).flatten().map(|(run, _)| *run)
    }

    /// Records that `commit` has replaced the runs `freed`, and written those that begin at `written`.
    pub(super) fn record(&mut self, commit: u64, freed: Vec<Run>, written: impl Iterator<Item = u64>) {
        for run in freed {
            self.pages += run.1;
            self.pending.entry(commit).or_default().push((run, self.births.remove(&run.0).unwrap_or(0)));
        }
        // Without a reader, the id is not kept, and counts as 0 later. A reader that has opened during this
        // commit may then pin these runs needlessly, which is safe.
        if self.oldest_view.is_some() {
            self.births.extend(written.map(|first| (first, commit)));
        }
    }

    /// Moves the reusable pages to `free`. `views` are the commits that have readers, in ascending order.
    ///
    /// A reader that opens after `views` was listed must get commit `durable` or a later one. Otherwise its
    /// tree could contain pages that this call frees. The engine ensures that by publishing each commit
    /// before it begins the next.
    pub(super) fn release(&mut self, durable: u64, views: &[u64], free: &mut FreePages) {
        assert!(views.is_sorted(), "readers are listed oldest first");
        let oldest_view = views.first().copied();
        if std::mem::replace(&mut self.oldest_view, oldest_view) != oldest_view {
            self.births.retain(|_, born| oldest_view.is_some_and(|oldest| *born > oldest));
        }
        // Collect the runs whose replacing commit is durable, or whose newest reader has closed.
        let mut due = Vec::new();
        while let Some(entry) = self.pending.first_entry().filter(|entry| *entry.key() <= durable) {
            due.push(entry.remove_entry());
        }
        let ended: Vec<_> = self.pinned.keys().copied().filter(|view| !views.contains(view)).collect();
        due.extend(ended.iter().filter_map(|view| self.pinned.remove_entry(view)));
        for (end, runs) in due {
            // No tree from `end` on that is still read contains these runs. Among the older trees, it is
            // enough to check the newest one: if a run was written after that, it is in none of them.
            let newest = views.iter().rfind(|view| **view < end);
            for ((first, length), born) in runs {
                if let Some(view) = newest.filter(|view| **view >= born) {
                    self.pinned.entry(*view).or_default().push(((first, length), born));
                } else {
                    self.pages -= length;
                    free.add(first, length);
                }
            }
        }
    }
}

//! One database file that is written in place.
//!
//! A commit writes its pages to free space, syncs them, and then writes one of the two alternating meta pages. Whatever
//! fails in between, the other meta page still points to a complete tree. Replaced pages are reused when:
//!
//! * a later sync has made the commit's meta page durable, since until then a power cut restores the previous tree;
//! * no reader uses a tree that contains them.
//!
//! As in etcd, a commit stores no free list. The pages that are in no tree are found at opening or soon after, unless they were
//! [saved](saved_free) at closing.

use super::{
    change::Change,
    edits::Edits,
    file::DbFile,
    free::FreePages,
    node::{self, Fill},
    reclaim::Reclaimer,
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
use oxetcd_limits::CodePath;
use oxetcd_storage::Table;
use std::{io, ops::ControlFlow, sync::Arc};

/// The writer's state for one file.
pub(super) struct Store {
    pub(super) file: Arc<DbFile>,
    meta: Meta,
    /// The newest commit that survives a power cut.
    durable: u64,
    free: FreePages,
    unswept: Option<Unswept>,
    replaced: Reclaimer,
    /// See [`Stamp`].
    token: Option<u128>,
    space: Space,
    /// A write or sync has failed, so the state on disk is unknown.
    pub(super) is_failed: bool,
}

/// The commit at opening, while its free pages are counted but not found. New pages go to the end of the file meanwhile.
#[derive(Clone, Copy)]
struct Unswept {
    meta: Meta,
    free_pages: u64,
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
        // A sweep takes the pages of bbolt's own free list for free ones, but they must outlive the first commit.
        match free.filter(|_| store.meta.free_list.is_none()) {
            Some(free) => store.add_free_pages(free),
            None => _ = store.find_free_pages()?,
        }
        Ok(store)
    }

    /// As [`Store::open`], but a file with a token keeps it, and the search for its free pages is left for later. Until then the caller must hold a
    /// view of the first commit.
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

    /// Finds the pages that were free at opening. Returns `false` if they were known.
    fn find_free_pages(&mut self) -> Result<bool> {
        let Some(Unswept { meta, .. }) = self.unswept else { return Ok(false) };
        let reader = Reader::at(&self.file.locked, meta);
        let mut used = used_pages(&reader)?;
        // bbolt's own tools store a free list. bbolt reads it until a commit without one is durable.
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

    /// Adds the pages that were free at opening. Does nothing if they were added before, since some may be in
    /// use again.
    pub(super) fn add_free_pages(&mut self, found: FreePages) {
        if self.unswept.take().is_some() {
            let freed_since = std::mem::replace(&mut self.free, found);
            self.free.merge(freed_since);
        }
    }

    /// Saves the free pages for the next [`Store::resume`], if they are known. No commit may follow, because the pages of
    /// readers count as free from now on.
    pub(super) fn close(&mut self) -> Result<()> {
        let (Some(token), None) = (self.token, self.unswept) else { return Ok(()) };
        // If a power cut undid this commit, another could get its id, and would match the list.
        self.sync()?;
        self.replaced.release(self.durable, &[], &mut self.free);
        // Without a saved list, the next start reads the trees, and finds the damage.
        if self.free.freed_twice.is_some() {
            return Ok(());
        }
        Ok(saved_free::write(self.file.locked.file(), &self.meta, token, &self.free)?)
    }

    /// Makes more pages available to a commit that has found the disk full. Returns `false` if there are none.
    pub(super) fn make_room(&mut self) -> Result<bool> {
        // The pages that the last commit has replaced are reused only once it is durable.
        if self.durable < self.meta.transaction {
            return self.sync().map(|()| true);
        }
        self.find_free_pages()
    }

    /// Whether the file is a snapshot that no commit has changed.
    pub(super) fn has_checksum(&self) -> bool {
        self.space.has_checksum()
    }

    pub(super) fn token(&self) -> Option<u128> {
        self.token
    }

    /// Commits the same tree with another token, durably.
    pub(super) fn set_token(&mut self, token: Option<u128>) -> Result<()> {
        if self.token == token {
            return Ok(());
        }
        let meta = Meta { free_list: None, transaction: self.next_transaction()?, ..self.meta };
        // The other meta page is about to be overwritten, so the current one must be durable.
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

    /// Pages outside the newest tree, whether or not a reader still pins them.
    pub(super) fn unused_pages(&self) -> u64 {
        (self.free.pages() + self.replaced.pages())
            .saturating_add(self.unswept.map_or(0, |unswept| unswept.free_pages))
    }

    /// Commits `edits`, or some of their separable ones, and removes those from them. `views` are the commits that have readers, in ascending order. With `frees_space` the commit
    /// may use the space reserved for deletions.
    ///
    /// # Errors
    /// I/O errors and damaged pages. After a full disk the file is unchanged; after any other error it must not be
    /// written again.
    pub(super) fn commit(
        &mut self,
        edits: &mut Edits,
        views: &[u64],
        frees_space: bool,
        is_synced: bool,
    ) -> Result<()> {
        self.check_usable()?;
        let transaction = self.next_transaction()?;
        self.replaced.release(self.durable, views, &mut self.free);
        if oxetcd_limits::wants_costly_checks() {
            self.audit_pages()?;
        }
        let (reader, page_bytes) = (Reader::at(&self.file.locked, self.meta), self.meta.page_bytes);
        let mut change = Change::new(&self.file.locked, reader.bounds(), &mut self.free, edits.splits_all);
        let written = change_buckets(&reader, &mut change, edits).and_then(|changed| {
            change.check_pages()?;
            // Unused pages within the file count towards the reserve. Deletions on a full disk turn the space at its end
            // into such pages, permanently.
            let unused_bytes = (change.unused_pages() + self.replaced.pages()) * page_bytes;
            let spare_bytes = if frees_space { 0 } else { SPARE_BYTES.saturating_sub(unused_bytes) };
            let end = change.high_water * page_bytes;
            if frees_space {
                self.space.check_deletions(self.file.locked.file(), end)?;
            }
            self.space.take(self.file.locked.file(), end, spare_bytes)?;
            self.file.write(page_bytes, &change.pages)?;
            Ok(changed)
        });
        let (root, separated) = match written {
            Ok(changed) => changed,
            Err(error) => {
                change.undo();
                return Err(error);
            }
        };
        let Change { high_water, pages, freed, unused, .. } = change;
        self.sync()?;
        let meta = Meta { root, free_list: None, high_water, transaction, ..self.meta };
        unused.into_iter().for_each(|(first, length)| self.free.add(first, length));
        self.replaced.record(transaction, freed, pages.into_keys());
        self.write_meta(meta).inspect_err(|_| self.is_failed = true)?;
        self.meta = meta;
        match separated {
            Some(count) => edits.remove_separable(count),
            None => *edits = Edits::default(),
        }
        if is_synced { self.sync() } else { Ok(()) }
    }

    /// Checks that no page of a tree is free, and that none is lost. It reads all trees, so a larger file is checked at fewer commits.
    fn audit_pages(&self) -> Result<()> {
        if self.unswept.is_some() || !self.meta.transaction.is_multiple_of(self.meta.high_water.div_ceil(16))
        {
            return Ok(());
        }
        // Damaged trees must be found by the same code as in a release.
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

    pub(super) fn write_meta(&self, meta: Meta) -> io::Result<()> {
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

    /// Makes everything durable.
    pub(super) fn sync(&mut self) -> Result<()> {
        self.check_usable()?;
        self.file.sync().inspect_err(|_| self.is_failed = true)?;
        self.durable = self.meta.transaction;
        Ok(())
    }

    /// A second sync would succeed without writing what the first one lost.
    pub(super) fn check_usable(&self) -> Result<()> {
        if self.is_failed {
            return Err(io::Error::other("an earlier write has failed; the file must be opened again").into());
        }
        Ok(())
    }
}

/// Applies the edits to the buckets and to the tree of buckets, and returns its new root. If the commit has ended early,
/// it has applied only the returned number of separable edits.
fn change_buckets(
    reader: &Reader<&LockedFile>,
    change: &mut Change<'_, LockedFile>,
    edits: &Edits,
) -> Result<(u64, Option<usize>)> {
    let (mut buckets, mut separated) = (Vec::new(), None);
    for (name, edits, separable) in edits.buckets() {
        let root = reader.find_bucket(name.as_bytes())?;
        let root = root.unwrap_or_else(|| Root::Inline(node::encode(0, &[], true, 0)));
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

/// The pages of all trees. Each level is read in the file's order, and announced ahead; of leaves only
/// the headers are read.
pub(super) fn used_pages(reader: &Reader<&LockedFile>) -> Result<PageSet> {
    let (source, bounds) = (reader.source(), reader.bounds());
    let mut level = vec![reader.meta().root];
    reader.each_bucket(|name, root| {
        if Table::ALL.iter().all(|table| table.name().as_bytes() != name) {
            // Refuses buckets nested in another program's bucket: their pages would be taken for free ones.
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

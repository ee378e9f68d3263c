//! Rebuilding the index from the records.
//!
//! Records arrive in the engine's order, but the tree is in key order. Inserting a million keys in random
//! order would miss the CPU cache at every step, so records are collected in bounded groups, sorted by key,
//! and inserted in that order. The first group, often the only one, is bulk-loaded. Only the indexed fields
//! of a record are read, and keys are copied into one arena.

use crate::{
    Compaction, Error, Result, Store,
    index::{
        Index,
        history::History,
        tree::Tree,
        version_log::{Entry, RecordInfo},
    },
    record, store,
};
use oxetcd_api::{LeaseId, Revision};
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::{Buffer, Durability, Table};
use std::{ops::ControlFlow, sync::Arc};

/// Records of a group: a compromise between order and memory (about 20 MiB).
const GROUP_RECORDS: usize = 1 << 18;

/// A record of the group.
struct Loaded {
    /// First bytes of the key, big-endian: most comparisons end here.
    head: u64,
    key_at: usize,
    key_len: usize,
    created: i64,
    entry: Entry,
}

/// The result of loading: the index, and the other state that is derived from the records.
pub(crate) struct Contents {
    pub(crate) index: Index,
    /// Whether every record is in the index. A tombstone of a key that was already deleted is not.
    pub(crate) is_complete: bool,
    /// The newest revision; 1 if there is none.
    pub(crate) newest: i64,
    /// The revision of the newest bump marker.
    pub(crate) bump: Option<i64>,
    /// The records that name a lease, in order.
    pub(crate) leases: Vec<(Revision, LeaseId)>,
}

/// One change of a key, with the fields of its record that the index and the leases need.
pub(crate) struct Version<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) created: i64,
    pub(crate) entry: Entry,
    pub(crate) lease: LeaseId,
}

/// A parsed record of the key table.
pub(crate) enum Parsed<'a> {
    Version(Version<'a>),
    /// A bump marker at this revision.
    Bump(i64),
}

/// Valid revisions and versions, with a margin against overflow.
pub(crate) const SANE: std::ops::Range<i64> = 1..i64::MAX / 2;

/// Parses and validates a record. A remote engine omits the value from `record`, so `len` gives the full
/// length.
pub(crate) fn parse<'a>(rev_key: &[u8], record: &'a [u8], len: usize) -> Result<Parsed<'a>> {
    let damaged = || Error::Corrupt(format!("{rev_key:02x?} holds an invalid record"));
    let (revision, tombstone) = Revision::from_bytes(rev_key).ok_or_else(damaged)?;
    let fields = record::fields(record)?;
    let version = if tombstone { 0 } else { fields.version };
    let sub = u32::try_from(revision.sub).map_err(|_| damaged())?;
    let is_marker = store::is_bump_marker(record);
    if !SANE.contains(&revision.main) || !tombstone && !is_marker && !SANE.contains(&version) {
        return Err(damaged());
    }
    if is_marker {
        return Ok(Parsed::Bump(revision.main));
    }
    let record = if tombstone { RecordInfo::default() } else { RecordInfo::new(len, fields.lease != 0) };
    Ok(Parsed::Version(Version {
        key: fields.key,
        created: if tombstone { 0 } else { fields.create_revision },
        entry: Entry { main: revision.main, version, sub, record },
        lease: fields.lease,
    }))
}

/// Builds an index from versions, which may come in any order.
#[derive(Default)]
pub(crate) struct Loader {
    tree: Tree,
    arena: Vec<u8>,
    group: Vec<Loaded>,
    /// The revision up to which all versions have been added.
    pub(crate) newest: i64,
    pub(crate) bump: Option<i64>,
    /// The number of versions added.
    pub(crate) versions: u64,
    leases: Vec<(Revision, LeaseId)>,
    /// Whether a group is in the tree already.
    begun: bool,
}

impl Loader {
    /// Loads the stored records after revision `newest`, and returns the finished index. From a remote engine
    /// it loads all records, without their values.
    pub(crate) fn finish(mut self, buffer: &Buffer) -> Result<Contents> {
        let first = Revision::new(self.newest + 1, 0).to_bytes();
        let mut outcome = Ok(());
        let mut add = |rev_key: &[u8], record: &[u8], len: usize| {
            outcome = parse(rev_key, record, len).map(|parsed| self.add_record(parsed));
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        if let Some(remote) = buffer.engine().remote() {
            buffer.commit(Durability::Buffered)?;
            remote.scan_metadata(&mut add)?;
        } else {
            buffer
                .scan(Table::Key, &first, None, &mut |rev_key, record| add(rev_key, record, record.len()))?;
        }
        outcome?;
        self.merge();
        self.tree.normalize();
        let Loader { tree, newest, bump, mut leases, versions, .. } = self;
        leases.sort_unstable();
        let index = Index::new(tree);
        Ok(Contents { is_complete: index.versions() == versions, index, newest: newest.max(1), bump, leases })
    }

    pub(super) fn add_record(&mut self, parsed: Parsed<'_>) {
        match parsed {
            Parsed::Bump(revision) => {
                self.newest = self.newest.max(revision);
                self.bump = self.bump.max(Some(revision));
            }
            Parsed::Version(version) => self.add(&version),
        }
    }

    pub(crate) fn add(&mut self, &Version { key, created, entry, lease }: &Version<'_>) {
        let mut head = [0; 8];
        let head_len = key.len().min(8);
        head[..head_len].copy_from_slice(&key[..head_len]);
        self.group.push(Loaded {
            head: u64::from_be_bytes(head),
            key_at: self.arena.len(),
            key_len: key.len(),
            created,
            entry,
        });
        self.arena.extend_from_slice(key);
        self.versions += 1;
        self.newest = self.newest.max(entry.main);
        if lease != 0 {
            self.leases.push((entry.revision(), lease));
        }
        if self.group.len() == Limit::LoadGroupRecords.cap(GROUP_RECORDS) {
            CodePath::LoadInGroups.taken();
            self.merge();
        }
    }

    /// Moves the group into the tree.
    fn merge(&mut self) {
        let arena = &self.arena;
        let key = |loaded: &Loaded| &arena[loaded.key_at..loaded.key_at + loaded.key_len];
        let order = |loaded: &Loaded| (loaded.entry.main, loaded.entry.sub);
        // The stable sort only merges the segments of an index cache, each of which is sorted already.
        self.group.sort_by(|a, b| {
            let keys = a.head.cmp(&b.head).then_with(|| key(a).cmp(key(b)));
            keys.then_with(|| order(a).cmp(&order(b)))
        });
        let same_key = |a: &Loaded, b: &Loaded| a.head == b.head && key(a) == key(b);
        let runs = self.group.chunk_by(same_key);
        if std::mem::replace(&mut self.begun, true) {
            add_sorted(&mut self.tree, runs.map(|run| (key(&run[0]), run)));
        } else {
            self.tree = Tree::from_sorted(runs.map(|run| (key(&run[0]), history(run))));
        }
        self.group.clear();
        self.arena.clear();
    }
}

/// Adds the changes of keys in ascending order, with one descent of the tree per leaf.
fn add_sorted<'a>(tree: &mut Tree, runs: impl Iterator<Item = (&'a [u8], &'a [Loaded])>) {
    let mut runs = runs.peekable();
    while let Some((first, _)) = runs.peek() {
        let (leaf, end) = tree.leaf_and_end(first);
        while let Some((key, run)) =
            runs.next_if(|(key, _)| end.as_ref().is_none_or(|end| *key < end.as_slice()))
        {
            match leaf.search(key) {
                Ok(at) => leaf.edit(at, |history| extend(history, run)),
                Err(at) if !leaf.is_full() => leaf.insert(at, key, history(run)),
                Err(_) => {
                    tree.insert(key, history(run));
                    break;
                }
            }
        }
    }
}

/// The history made of one key's changes.
fn history(run: &[Loaded]) -> History {
    let mut history = History::new(run[0].created, run[0].entry);
    extend(&mut history, &run[1..]);
    history
}

fn extend(history: &mut History, run: &[Loaded]) {
    for loaded in run {
        history.load(loaded.created, loaded.entry);
    }
}

// Opens a store from records in any order, so that an engine can pass them in the order of its file.

/// An index that is being built. Add either all records of the key table, or none.
#[derive(Default)]
pub struct IndexBuilder {
    loader: Loader,
    /// The first invalid record.
    error: Option<Error>,
}

impl std::fmt::Debug for IndexBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IndexBuilder").finish_non_exhaustive()
    }
}

impl IndexBuilder {
    /// Adds a record of the key table. If it is invalid, [`IndexBuilder::open`] fails.
    pub fn add(&mut self, rev_key: &[u8], record: &[u8]) {
        // Ignores keys below revision 1, as a scan does.
        if self.error.is_none() && rev_key >= &Revision::new(1, 0).to_bytes()[..] {
            self.error =
                parse(rev_key, record, record.len()).map(|parsed| self.loader.add_record(parsed)).err();
        }
    }

    /// As [`Store::open`], but reads only the records that are newer than all added ones.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open(
        self,
        buffer: Arc<Buffer>,
        leased: &mut dyn FnMut(&[u8], LeaseId),
    ) -> Result<(Store, Option<Compaction>)> {
        self.error.map_or(Ok(()), Err)?;
        let contents = self.loader.finish(&buffer)?;
        Store::assemble(buffer, contents, leased)
    }
}

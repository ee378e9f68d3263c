//! Rebuilding the index from the records.
//!
//! Records arrive in revision order, but the tree is in key order. Inserting a million keys in random order would miss
//! the CPU cache at every step, so records are collected in bounded groups, sorted by key, and inserted in that order.
//! The first group, often the only one, is bulk-loaded. Only the indexed fields of a record are read, and keys are
//! copied into one arena.

use crate::{
    Error, Result, bump,
    history::History,
    index::Index,
    leaf::Leaf,
    log::{Entry, RecordInfo},
    record,
    tree::Tree,
};
use oxetcd_api::{LeaseId, Revision};
use oxetcd_storage::{Buffer, Durability, Table};
use std::ops::ControlFlow;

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

/// What the records hold.
pub(crate) struct Contents {
    pub(crate) index: Index,
    /// The newest revision; 1 if there is none.
    pub(crate) newest: i64,
    /// The revision of the newest bump marker.
    pub(crate) bump: Option<i64>,
    /// The records that name a lease, in order.
    pub(crate) leases: Vec<(Revision, LeaseId)>,
}

/// Reads all records, and from a remote engine only their metadata.
pub(crate) fn contents(buffer: &Buffer) -> Result<Contents> {
    let mut loader = Loader { newest: 1, ..Loader::default() };
    let (first, mut outcome) = (Revision::new(1, 0).to_bytes(), Ok(()));
    let mut add = |rev_key: &[u8], record: &[u8], len: usize| {
        outcome = loader.add(rev_key, record, len);
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    if let Some(remote) = buffer.engine().remote() {
        buffer.commit(Durability::Buffered)?;
        remote.scan_metadata(&mut add)?;
    } else {
        buffer.scan(Table::Key, &first, None, &mut |rev_key, record| add(rev_key, record, record.len()))?;
    }
    outcome?;
    loader.merge();
    let Loader { tree, newest, bump, leases, .. } = loader;
    Ok(Contents { index: Index::new(tree), newest, bump, leases })
}

#[derive(Default)]
struct Loader {
    tree: Tree,
    arena: Vec<u8>,
    group: Vec<Loaded>,
    newest: i64,
    bump: Option<i64>,
    leases: Vec<(Revision, LeaseId)>,
    /// Whether a group is in the tree already.
    begun: bool,
}

impl Loader {
    /// `record` may lack its value; `len` is its length with it.
    fn add(&mut self, rev_key: &[u8], record: &[u8], len: usize) -> Result<()> {
        let damaged = || Error::Corrupt(format!("{rev_key:02x?} holds an invalid record"));
        let (revision, tombstone) = Revision::from_bytes(rev_key).ok_or_else(damaged)?;
        let fields = record::fields(record)?;
        let version = if tombstone { 0 } else { fields.version };
        let sub = u32::try_from(revision.sub).map_err(|_| damaged())?;
        // Leaves a margin against overflow.
        let sane = 1..i64::MAX / 2;
        let is_marker = bump::is_marker(record);
        if !sane.contains(&revision.main) || !tombstone && !is_marker && !sane.contains(&version) {
            return Err(damaged());
        }
        self.newest = revision.main;
        if is_marker {
            self.bump = Some(revision.main);
            return Ok(());
        }
        let record = RecordInfo::new(len, !tombstone && fields.lease != 0);
        let entry = Entry { main: revision.main, version, sub, record };
        let mut head = [0; 8];
        let head_len = fields.key.len().min(8);
        head[..head_len].copy_from_slice(&fields.key[..head_len]);
        self.group.push(Loaded {
            head: u64::from_be_bytes(head),
            key_at: self.arena.len(),
            key_len: fields.key.len(),
            created: if tombstone { 0 } else { fields.create_revision },
            entry,
        });
        self.arena.extend_from_slice(fields.key);
        if fields.lease != 0 {
            self.leases.push((revision, fields.lease));
        }
        if self.group.len() == GROUP_RECORDS {
            self.merge();
        }
        Ok(())
    }

    /// Moves the group into the tree.
    fn merge(&mut self) {
        let arena = &self.arena;
        let key = |loaded: &Loaded| &arena[loaded.key_at..loaded.key_at + loaded.key_len];
        let order = |loaded: &Loaded| (loaded.entry.main, loaded.entry.sub);
        self.group.sort_unstable_by(|a, b| {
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

/// Adds the changes of keys in ascending order, with one descent for all that share a leaf.
fn add_sorted<'a>(tree: &mut Tree, runs: impl Iterator<Item = (&'a [u8], &'a [Loaded])>) {
    let mut runs = runs.peekable();
    while let Some((first, _)) = runs.peek() {
        let (leaf, end) = tree.leaf_and_end(first);
        while let Some((key, run)) =
            runs.next_if(|(key, _)| end.as_ref().is_none_or(|end| *key < end.as_slice()))
        {
            match leaf.search(key) {
                Ok(at) => extend(leaf, at, run),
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
    for Loaded { entry, .. } in &run[1..] {
        if !entry.is_tombstone() {
            history.put(entry.main, entry.sub, |_, _| entry.record);
        } else if history.newest().is_some() {
            history.delete(entry.main, entry.sub);
        }
    }
    history
}

/// Adds changes of a key that is in the tree already.
fn extend(leaf: &mut Leaf, at: usize, run: &[Loaded]) {
    for Loaded { entry, .. } in run {
        if entry.is_tombstone() {
            leaf.delete(at, entry.main, entry.sub);
        } else {
            leaf.put(at, entry.main, entry.sub, |_, _| entry.record);
        }
    }
}

//! Hashes over records, equal to etcd's for the same history.
//!
//! `HashKV` shows whether two members hold the same records up to a revision, even if one has physically
//! removed more compacted records than the other. So at or below the compacted revision it counts only the
//! records visible at the requested revision. It also skips the tombstones of the compacted revision itself,
//! which old versions of etcd remove and newer ones keep.

use crate::{
    Error, KeyValueHash, Result, Store,
    index::history::History,
    record::{
        self,
        scan::{Scan, Scanned},
    },
    store::{self, Shared, recent_hashes::HashPair},
};
use oxetcd_api::Revision;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::{
    Buffer, Durability, Table,
    internal::checksum::{RecordSum, Tally},
};
use std::ops::ControlFlow;

/// The most records, and about the most bytes, that are hashed per engine scan.
const HASH_RECORDS: usize = 8192;
const HASH_BYTES: usize = 1 << 20;
/// A hash also verifies the checksum of the records, if at most this many revisions are left to read for that.
const NEWER_REVISIONS: i64 = 100_000;
/// The keys of the `meta` table that etcd hashes. Members may differ in the others, or a restart changes
/// them.
const META_HASHED: [&[u8]; 3] = [b"confState", b"finishedCompactRev", b"scheduledCompactRev"];

/// The CRC instruction reaches its full speed only on long blocks.
const CRC_BLOCK_BYTES: usize = 24 << 10;

/// CRC-32C of many short inputs.
#[derive(Default)]
struct Crc {
    value: u32,
    pending: Vec<u8>,
}

impl Crc {
    #[inline]
    fn append(&mut self, scanned: &Scanned<'_>) {
        // A put's key has 17 bytes. With the length known, the compiler can inline the copy.
        match <&[u8; 17]>::try_from(scanned.rev_key) {
            Ok(rev_key) => self.update(rev_key),
            Err(_) => self.update(scanned.rev_key),
        }
        self.update(scanned.record);
    }

    #[inline(always)]
    fn update(&mut self, bytes: &[u8]) {
        if self.pending.len() + bytes.len() <= CRC_BLOCK_BYTES {
            self.pending.extend_from_slice(bytes);
        } else {
            self.start_block(bytes);
        }
    }

    fn start_block(&mut self, bytes: &[u8]) {
        self.value = self.finish();
        self.pending.clear();
        if bytes.len() > CRC_BLOCK_BYTES {
            self.value = crc32c::crc32c_append(self.value, bytes);
        } else {
            self.pending.extend_from_slice(bytes);
        }
    }

    fn finish(&self) -> u32 {
        crc32c::crc32c_append(self.value, &self.pending)
    }
}

/// Computes both hashes of a [`HashPair`] in one pass.
pub(crate) struct Hasher {
    crc: Crc,
    /// The checksum for `HashPair::legacy`. Updated only if `bump` is set; otherwise `crc` serves for both
    /// hashes.
    legacy_crc: Crc,
    bump: Option<i64>,
    compact_revision: i64,
    revision: i64,
    /// Whether any key is visible at the revision. If neither a key nor a marker is, etcd counts every stored
    /// record.
    keeps_any: bool,
    /// A second hasher with the opposite `keeps_any`, which computes [`HashPair::alternatives`].
    twin: Option<Box<Hasher>>,
}

impl Hasher {
    pub(crate) fn new(compact_revision: i64, revision: i64, keeps_any: bool, bump: Option<i64>) -> Self {
        let crc = || Crc { value: 0, pending: Table::Key.name().into() };
        Hasher { crc: crc(), legacy_crc: crc(), bump, compact_revision, revision, keeps_any, twin: None }
    }

    /// Computes [`HashPair::alternatives`] too if every key is deleted at the revision.
    pub(crate) fn with_alternatives(mut self, shared: &Shared) -> Self {
        let Hasher { compact_revision, revision, keeps_any, bump, .. } = self;
        if revision > compact_revision.max(0)
            && !shared.index.any(revision, &|history| history.hashed(revision))
        {
            self.twin = Some(Box::new(Hasher::new(compact_revision, revision, !keeps_any, bump)));
        }
        self
    }

    /// Hashes a record if it counts. `kept` returns whether the record is visible at the requested revision,
    /// and `remains` whether the last compaction keeps it. Both are lazy, because they may look up the index.
    #[inline]
    pub(crate) fn add(
        &mut self,
        scanned: &Scanned<'_>,
        kept: &dyn Fn() -> Result<bool>,
        remains: &dyn Fn() -> Result<bool>,
    ) -> Result<()> {
        if scanned.revision.main > self.compact_revision && self.twin.is_none() && self.bump.is_none() {
            self.crc.append(scanned);
            return Ok(());
        }
        self.add_if_counted(scanned, kept, remains)
    }

    fn add_if_counted(
        &mut self,
        scanned: &Scanned<'_>,
        kept: &dyn Fn() -> Result<bool>,
        remains: &dyn Fn() -> Result<bool>,
    ) -> Result<()> {
        if let Some(twin) = &mut self.twin {
            twin.add(scanned, kept, remains)?;
        }
        let main = scanned.revision.main;
        // Decides whether the record counts for etcd's hash, and for the legacy hash of earlier releases of
        // oxetcd. The two differ only in a store with a bump marker, the empty record that `--bump-revision`
        // leaves.
        let (in_etcd, in_legacy) = if main > self.compact_revision {
            (true, true)
        } else if main == self.compact_revision && scanned.tombstone {
            (false, false)
        } else if store::is_bump_marker(scanned.record) {
            (self.bump == Some(main), !self.keeps_any && main == self.compact_revision)
        } else if self.keeps_any {
            kept().map(|kept| (kept, kept))?
        } else {
            remains().map(|remains| (remains && self.bump.is_none(), remains))?
        };
        if in_etcd {
            self.crc.append(scanned);
        }
        if in_legacy && self.bump.is_some() {
            self.legacy_crc.append(scanned);
        }
        Ok(())
    }

    pub(crate) fn finish(&self) -> HashPair {
        let Hasher { compact_revision, revision, .. } = *self;
        let crc = self.crc.finish();
        let legacy = if self.bump.is_some() { self.legacy_crc.finish() } else { crc };
        let twin = self.twin.as_ref().map(|twin| twin.finish());
        let alternatives = twin.map_or([crc, legacy], |twin| [twin.etcd.hash, twin.legacy]);
        let is_emptied = compact_revision > 0 && !self.keeps_any;
        HashPair {
            etcd: KeyValueHash { hash: crc, compact_revision, revision },
            legacy,
            alternatives,
            is_emptied,
        }
    }
}

impl Shared {
    /// Whether a compaction at `main` keeps this record: it is its key's newest change up to `main`, and is a
    /// put or belongs to `main` itself.
    pub(crate) fn keeps(&self, scanned: &Scanned<'_>, main: i64) -> Result<bool> {
        if store::is_bump_marker(scanned.record) {
            return Ok(self.bump_revision() == Some(scanned.revision.main));
        }
        let kept = self.index.kept(record::fields(scanned.record)?.key, main);
        Ok(kept.is_some_and(|entry| entry.revision() == scanned.revision))
    }
}

impl Store {
    /// The hash of all records up to `revision` (0 for the current one), and the current revision. The hashes
    /// of recent compactions are cached, and available even after their revision is compacted.
    ///
    /// Reads every record, however long that takes, without blocking readers or writers.
    ///
    /// # Errors
    /// [`Error::Compacted`] and [`Error::FutureRevision`] for a revision out of range.
    pub fn hash_kv(&self, revision: i64) -> Result<(KeyValueHash, i64)> {
        self.hash_kv_with_pauses(revision, &|| {})
    }

    /// As [`Store::hash_kv`]; calls `pause` between batches, with no lock held.
    ///
    /// # Errors
    /// As [`Store::hash_kv`].
    pub fn hash_kv_with_pauses(&self, revision: i64, pause: &dyn Fn()) -> Result<(KeyValueHash, i64)> {
        self.hash_pair(revision, pause).map(|(pair, current)| (pair.etcd, current))
    }

    /// As [`Store::hash_kv_with_pauses`], for a comparison with stores that may run an earlier release.
    ///
    /// # Errors
    /// As [`Store::hash_kv`].
    #[doc(hidden)]
    pub fn hash_pair(&self, revision: i64, pause: &dyn Fn()) -> Result<(HashPair, i64)> {
        if revision != 0
            && let Some(known) = self.shared.hashes.find(revision)
        {
            return Ok((known, self.revision()));
        }
        let shared = &*self.shared;
        let pin = shared.pins.pin_oldest();
        let compacted = pin.revision();
        let current = shared.current();
        if revision > current {
            return Err(Error::FutureRevision);
        }
        if revision > 0 && revision < compacted {
            return Err(Error::Compacted);
        }
        let revision = if revision == 0 { current } else { revision };
        // A tombstone is never visible. Within the compacted revision itself older changes may already be
        // removed, so only the newest can count.
        let counted = |history: &History| match revision > compacted {
            true => history.hashed(revision),
            false => history.kept(revision).filter(|entry| !entry.is_tombstone()),
        };
        let counts_any = revision > 0 && shared.index.any(revision, &counted);
        let mut hasher =
            Hasher::new(compacted, revision, counts_any, shared.bump_revision()).with_alternatives(shared);
        let mut scan = Scan::new(Revision::new(0, 0), revision);
        let mut bytes = 0;
        let tally = shared.buffer.checksum().map(|checksum| checksum.current());
        let tally = tally.filter(|tally| revision > 0 && tally.revision - revision <= NEWER_REVISIONS);
        let mut sum = RecordSum::default();
        while scan.next(&shared.buffer, Limit::HashRecords.cap(HASH_RECORDS), &mut |scanned| {
            let kept = || {
                let entry = shared.index.find(record::fields(scanned.record)?.key, &counted);
                Ok(entry.is_some_and(|entry| entry.revision() == scanned.revision))
            };
            hasher.add(&scanned, &kept, &|| shared.keeps(&scanned, compacted))?;
            if tally.is_some_and(|tally| scanned.revision.main <= tally.revision) {
                sum.add(scanned.rev_key, scanned.record);
            }
            bytes += scanned.record.len();
            Ok(if bytes < HASH_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })? {
            CodePath::HashInScans.taken();
            bytes = 0;
            pause();
        }
        tally.map_or(Ok(()), |tally| verify_checksum(&shared.buffer, tally, sum, revision))?;
        Ok((hasher.finish(), current))
    }

    /// The hash of all tables, except for the `meta` keys that etcd omits or does not have.
    ///
    /// # Errors
    /// [`Error::Storage`].
    pub fn hash(&self) -> Result<u32> {
        hash_tables(&self.shared.buffer)
    }
}

/// Verifies the checksum `expected`, which was current before the records up to `revision` were added up in
/// `found`. That proves nothing if a compaction has deleted records meanwhile.
fn verify_checksum(buffer: &Buffer, expected: Tally, mut found: RecordSum, revision: i64) -> Result<()> {
    let Some(checksum) = buffer.checksum() else { return Ok(()) };
    buffer.verify_auth()?;
    let [from, to] = [revision, expected.revision].map(|last| Revision::new(last + 1, 0).to_bytes());
    buffer.scan(Table::Key, &from, Some(&to), &mut |rev_key, record| {
        found.add(rev_key, record);
        ControlFlow::Continue(())
    })?;
    if expected.is_partial || expected.sum != found {
        // A deletion hides its record at once, but is counted only by its commit.
        buffer.commit(Durability::Buffered)?;
        if checksum.current().deletions != expected.deletions {
            return Ok(());
        }
    }
    Ok(checksum.verify(expected, found)?)
}

fn hash_tables(buffer: &Buffer) -> Result<u32> {
    let checkpoint = buffer.checkpoint()?;
    let mut tables = Table::ALL;
    tables.sort_unstable_by_key(|table| table.name());
    let mut crc = Crc::default();
    for table in tables {
        crc.update(table.name().as_bytes());
        checkpoint.scan(table, b"", &mut |key, value| {
            if table != Table::Meta || META_HASHED.contains(&key) {
                crc.update(key);
                crc.update(value);
            }
            ControlFlow::Continue(())
        })?;
    }
    Ok(crc.finish())
}

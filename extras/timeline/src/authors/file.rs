//! The file `member/authors`, which keeps the authors across restarts.
//!
//! The file is a sequence of records. Each has a length and a CRC, as little-endian numbers of 32 bits, and then
//! a [`Record`]. The CRC also covers the format and the member's identity. Records are not synced: one that is
//! lost or torn only makes some authors unknown.
//!
//! The file can outlive its data, for example when an operator copies back `snap` and `wal`. So a member accepts
//! no record beyond its store's revision, and none at all unless the newest one's fingerprint matches the store.

use super::table::{Page, Table};
use oxetcd_machine::{ClusterId, MemberId};
use parking_lot::Mutex;
use prost::Message;
use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
};

const FORMAT: u64 = 1;
const NAME: &str = "authors";
const FRAME_BYTES: usize = 8;
/// The file is rewritten when it exceeds twice the table's size by this much.
const SLACK_BYTES: usize = 1 << 20;

#[derive(Message)]
struct Record {
    #[prost(message, required, tag = "1")]
    page: Page,
    /// The fingerprint of the page's last revision, unless that was compacted before the save.
    #[prost(fixed32, optional, tag = "2")]
    fingerprint: Option<u32>,
}

pub(super) struct AuthorsFile {
    /// The file is created for the first author. It is never opened again, so a data directory that replaces this
    /// one is left alone.
    file: Option<File>,
    /// The CRC of the format and the ids, which each record's CRC continues.
    seed: u32,
    bytes: usize,
    /// The last revision in the file.
    saved: i64,
    /// The generation of the table that the file holds. If it is `None`, the next save rewrites the file.
    generation: Option<u64>,
}

impl AuthorsFile {
    pub(super) fn new(cluster_id: ClusterId, member_id: MemberId) -> Self {
        let seed =
            crc32c::crc32c(&[FORMAT, cluster_id.get(), member_id.get()].map(u64::to_le_bytes).concat());
        AuthorsFile { file: None, seed, bytes: 0, saved: 0, generation: None }
    }

    /// Reads the file beside `snap_dir` for a store at `revision`, and cuts off the records that it rejects.
    pub(super) fn load(
        &mut self,
        snap_dir: &Path,
        revision: i64,
        fingerprint: impl Fn(i64) -> Option<u32>,
    ) -> io::Result<Table> {
        let mut table = Table::default();
        let mut file = match File::options().read(true).write(true).open(snap_dir.with_file_name(NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(table),
            opened => opened?,
        };
        let mut contents = Vec::new();
        file.read_to_end(&mut contents)?;
        let mut saved_fingerprint = None;
        while let Some((record, bytes)) = self.decode(&contents[self.bytes..])
            && record.page.last() <= revision
        {
            for (revision, author) in record.page.iter() {
                table.push(revision, author);
            }
            self.bytes += bytes;
            self.saved = record.page.last();
            saved_fingerprint = record.fingerprint;
        }
        if saved_fingerprint.is_none() || saved_fingerprint != fingerprint(self.saved) {
            table.clear();
            self.bytes = 0;
            self.saved = 0;
        }
        if self.bytes < contents.len() {
            // The rejected records must not return after a power cut, when the store has reached their revisions.
            file.set_len(self.bytes as u64)?;
            file.sync_all()?;
        }
        self.file = Some(file);
        self.generation = Some(table.generation());
        Ok(table)
    }

    /// The record at the start of `contents`, and the bytes that it takes.
    fn decode(&self, contents: &[u8]) -> Option<(Record, usize)> {
        let (length, rest) = contents.split_first_chunk()?;
        let (crc, rest) = rest.split_first_chunk()?;
        let encoded = rest.get(..u32::from_le_bytes(*length) as usize)?;
        if crc32c::crc32c_append(self.seed, encoded) != u32::from_le_bytes(*crc) {
            return None;
        }
        Some((Record::decode(encoded).ok()?, FRAME_BYTES + encoded.len()))
    }

    fn encode(&self, record: &Record) -> Vec<u8> {
        let encoded = record.encode_to_vec();
        let frame = [encoded.len() as u32, crc32c::crc32c_append(self.seed, &encoded)];
        [frame.map(u32::to_le_bytes).as_flattened(), &encoded].concat()
    }

    /// Appends the authors that are new since the last save, or rewrites the file if most of it is outdated. The
    /// apply loop needs `table`, so it is locked only to copy one page at a time.
    pub(super) fn save<'a>(
        &mut self,
        snap_dir: impl FnOnce() -> Option<&'a Path>,
        table: &Mutex<Table>,
        fingerprint: impl Fn(i64) -> Option<u32>,
    ) -> io::Result<()> {
        let table_bytes = table.lock().bytes();
        if self.file.is_none()
            && table_bytes > 0
            && let Some(snap_dir) = snap_dir()
        {
            let path = snap_dir.with_file_name(NAME);
            self.file = Some(File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?);
        }
        let Some(file) = &self.file else { return Ok(()) };
        let generation = table.lock().generation();
        if self.generation.take() != Some(generation) || self.bytes > 2 * table_bytes + SLACK_BYTES {
            file.set_len(0)?;
            self.bytes = 0;
            self.saved = 0;
        }
        loop {
            let locked = table.lock();
            if locked.generation() != generation {
                return Ok(());
            }
            let Some(page) = locked.page_from(self.saved + 1).cloned() else { break };
            let is_newest = locked.page_from(page.last() + 1).is_none();
            drop(locked);
            let record = Record { page: page.after(self.saved), fingerprint: fingerprint(page.last()) };
            let encoded = self.encode(&record);
            file.write_all_at(&encoded, self.bytes as u64)?;
            self.bytes += encoded.len();
            self.saved = page.last();
            // Under constant writes, there would always be more to save.
            if is_newest {
                break;
            }
        }
        self.generation = Some(generation);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::{collections::BTreeMap, os::unix::fs::PermissionsExt};

    /// A table and its file, beside a store whose fingerprints depend on `history`.
    struct Member {
        dir: tempfile::TempDir,
        file: AuthorsFile,
        table: Mutex<Table>,
        history: u32,
    }

    impl Member {
        fn new() -> Self {
            let dir = tempfile::tempdir().expect("a directory");
            Member {
                dir,
                file: AuthorsFile::new(ClusterId::new(1), MemberId::new(2)),
                table: Mutex::default(),
                history: 0,
            }
        }

        fn save(&mut self) {
            let snap_dir = self.dir.path().join("snap");
            let fingerprint = |revision| Some(revision as u32 ^ self.history);
            self.file.save(|| Some(snap_dir.as_path()), &self.table, fingerprint).expect("saved");
        }

        fn restart(&mut self, member_id: u64, revision: i64) {
            self.file = AuthorsFile::new(ClusterId::new(1), MemberId::new(member_id));
            let fingerprint = |revision| Some(revision as u32 ^ self.history);
            let table = self.file.load(&self.dir.path().join("snap"), revision, fingerprint);
            self.table = Mutex::new(table.expect("loaded"));
        }

        fn metadata(&self) -> std::fs::Metadata {
            self.dir.path().join(NAME).metadata().expect("a file")
        }
    }

    #[test]
    fn many_users_stay_within_the_bounds_and_displace_the_oldest_authors() {
        const LAST: i64 = 50_000;
        let name = |revision: i64| format!("{}{revision:010}", "-".repeat(990));
        let mut member = Member::new();
        for revision in 1..=LAST {
            member.table.lock().push(revision, name(revision).as_bytes());
            if revision % 500 == 0 {
                member.save();
                assert!(member.table.lock().bytes() <= 16 << 20);
                assert!(member.metadata().len() <= 34 << 20);
            }
        }
        assert_eq!(member.metadata().permissions().mode() & 0o777, 0o600);
        member.restart(2, LAST);
        assert_eq!(member.table.lock().get(LAST - 20_000), None);
        for revision in LAST - 14_000..=LAST {
            assert_eq!(member.table.lock().get(revision), Some(name(revision).into()));
        }

        member.table.lock().compact(LAST);
        member.save();
        assert!(member.metadata().len() < 300 << 10);
        member.restart(3, LAST);
        assert_eq!(member.table.lock().get(LAST), None, "the file is another member's");
    }

    #[derive(Clone, Debug)]
    enum Step {
        /// A write, after this many revisions without an author.
        Write(i64, Vec<u8>),
        Save,
        CleanRestart,
        /// A kill, after which the store lacks this many revisions, and the file this many bytes.
        Kill(i64, u64),
        /// Another history with the same revisions replaces the data while the member is down.
        Replace,
        /// A snapshot with other data.
        Snapshot,
    }

    fn step() -> impl Strategy<Value = Step> {
        let gap = prop_oneof![5 => Just(0), 1 => 0..100i64];
        let name = prop::collection::vec(254..=255u8, 0..3);
        prop_oneof![
            20 => (gap, name).prop_map(|(gap, name)| Step::Write(gap, name)),
            6 => Just(Step::Save),
            2 => Just(Step::CleanRestart),
            2 => (0..5i64, 0..40u64).prop_map(|(revisions, bytes)| Step::Kill(revisions, bytes)),
            1 => Just(Step::Replace),
            1 => Just(Step::Snapshot),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 64,
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn authors_are_unknown_or_right(steps in prop::collection::vec(step(), 1..60)) {
            let mut member = Member::new();
            let mut truth = BTreeMap::new();
            let mut revision = 1;
            // The member must know every author after this revision.
            let mut complete_after = 0;
            for step in steps {
                match step {
                    Step::Write(gap, author) => {
                        revision += gap + 1;
                        member.table.lock().push(revision, &author);
                        truth.insert(revision, author);
                    }
                    Step::Save => member.save(),
                    Step::CleanRestart => {
                        member.save();
                        member.restart(2, revision);
                    }
                    Step::Kill(revisions, bytes) => {
                        if let Some(file) = &member.file.file {
                            file.set_len(member.metadata().len().saturating_sub(bytes))?;
                        }
                        revision = (revision - revisions).max(1);
                        truth.retain(|known, _| *known <= revision);
                        member.restart(2, revision);
                        complete_after = revision;
                    }
                    Step::Replace => {
                        member.history += 1;
                        truth.clear();
                        member.restart(2, revision);
                    }
                    Step::Snapshot => {
                        member.history += 1;
                        truth.clear();
                        member.table.lock().clear();
                    }
                }
                for asked in (-1..revision + 10).chain([i64::MIN, i64::MAX]) {
                    let told = member.table.lock().get(asked);
                    if told.is_some() || asked > complete_after {
                        prop_assert_eq!(told.as_deref(), truth.get(&asked).map(Vec::as_slice));
                    }
                }
            }
        }
    }
}

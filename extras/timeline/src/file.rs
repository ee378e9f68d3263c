//! The file `member/timeline`, which keeps the samples across restarts.
//!
//! The file is a sequence of records, each with one sample. It is never synced: a record that is lost or torn
//! only makes some times unknown. A record's checksum also covers the format and the member's identity, so the
//! records of another format, member or cluster are ignored as well.

use super::samples::{Sample, Samples};
use oxetcd_machine::{ClusterId, MemberId};
use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
};

const FORMAT: u64 = 1;
/// The three fields of a [`Sample`] and a CRC, as little-endian numbers of 64 bits.
const RECORD_BYTES: usize = 32;
/// How often the last sample of an idle cluster is saved again.
const IDLE_SAVE_MS: i64 = 60_000;

/// The open file. It is never opened again, so a data directory that replaces this one is left alone.
pub(super) struct TimelineFile {
    file: File,
    /// The CRC of the format and the ids, which each record's CRC continues.
    seed: u32,
    records: usize,
    /// The sample in the last record. If it is `None`, the next save rewrites the file.
    saved: Option<Sample>,
}

impl TimelineFile {
    /// Opens or creates the file beside `snap_dir`, and reads its samples.
    pub(super) fn open(
        snap_dir: &Path,
        cluster_id: ClusterId,
        member_id: MemberId,
    ) -> io::Result<(Self, Samples)> {
        let path = snap_dir.with_file_name("timeline");
        let mut file =
            File::options().read(true).write(true).create(true).truncate(false).mode(0o600).open(path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let seed =
            crc32c::crc32c(&[FORMAT, cluster_id.get(), member_id.get()].map(u64::to_le_bytes).concat());
        let mut opened = TimelineFile { file, seed, records: 0, saved: None };
        let mut samples = Samples::default();
        // A save overwrites the file from the first invalid record on.
        for record in bytes.as_chunks::<RECORD_BYTES>().0 {
            let field = |index: usize| i64::from_le_bytes(record.as_chunks().0[index]);
            let sample = Sample { revision: field(0), committed_by_ms: field(1), newest_until_ms: field(2) };
            if opened.encode(sample) != record {
                opened.saved = None;
                break;
            }
            // Only the records of one sample have the same time of commit.
            if opened.saved.is_some_and(|saved| saved.committed_by_ms != sample.committed_by_ms) {
                samples.interrupt();
            }
            samples.add(sample);
            opened.records += 1;
            opened.saved = Some(sample);
        }
        samples.interrupt();
        Ok((opened, samples))
    }

    fn encode(&self, sample: Sample) -> Vec<u8> {
        let fields = [sample.revision, sample.committed_by_ms, sample.newest_until_ms];
        let mut record = fields.map(i64::to_le_bytes).concat();
        record.extend(u64::from(crc32c::crc32c_append(self.seed, &record)).to_le_bytes());
        record
    }

    /// Makes the next save rewrite the file, because samples in it have turned out to be wrong.
    pub(super) fn invalidate(&mut self) {
        self.saved = None;
    }

    /// Appends the samples that have changed since the last save, or rewrites the file if most of it is
    /// outdated. Unless `is_final`, a sample that was only extended waits for [`IDLE_SAVE_MS`].
    pub(super) fn save(&mut self, samples: &Samples, is_final: bool) -> io::Result<()> {
        let Some(last) = samples.last() else { return Ok(()) };
        let is_idle = |saved: Sample| {
            saved.revision == last.revision && last.newest_until_ms - saved.newest_until_ms < IDLE_SAVE_MS
        };
        if !is_final && self.saved.is_some_and(is_idle) {
            return Ok(());
        }
        let saved = self.saved.take().filter(|_| self.records <= 2 * samples.iter().len() + 64);
        if saved.is_none() {
            self.file.set_len(0)?;
            self.records = 0;
        }
        let order = |sample: Sample| (sample.revision, sample.committed_by_ms, sample.newest_until_ms);
        let is_unsaved = |sample: &Sample| saved.is_none_or(|saved| order(*sample) > order(saved));
        let unsaved: Vec<Sample> = samples.iter().rev().take_while(is_unsaved).collect();
        let bytes: Vec<u8> = unsaved.iter().rev().flat_map(|sample| self.encode(*sample)).collect();
        self.file.write_all_at(&bytes, (self.records * RECORD_BYTES) as u64)?;
        self.records += unsaved.len();
        self.saved = Some(last);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_its_own_intact_records_and_shrinks_with_compaction() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let snap_dir = dir.path().join("snap");
        let path = dir.path().join("timeline");
        let read = |member_id| {
            TimelineFile::open(&snap_dir, ClusterId::new(1), member_id)
                .map(|(_, samples)| samples.iter().collect::<Vec<_>>())
        };
        let (mut file, mut samples) = TimelineFile::open(&snap_dir, ClusterId::new(1), MemberId::new(2))?;
        for tick in 0..600 {
            samples.add(Sample {
                revision: tick / 3,
                committed_by_ms: tick * 500,
                newest_until_ms: tick * 500,
            });
            file.save(&samples, tick == 599)?;
        }
        assert_eq!(read(MemberId::new(2))?, samples.iter().collect::<Vec<_>>());
        assert_eq!(read(MemberId::new(3))?, []);

        samples.compact(198);
        file.save(&samples, true)?;
        assert_eq!(path.metadata()?.len(), 3 * RECORD_BYTES as u64);
        file.file.write_all_at(b"torn", RECORD_BYTES as u64 + 4)?;
        assert_eq!(read(MemberId::new(2))?, samples.iter().take(1).collect::<Vec<_>>());
        Ok(())
    }
}

//! Copies a member's data, as a crash at one moment would have left them.
//!
//! A running member rewrites its database in place, so that comes from its Snapshot call. The `.snap` files
//! and the WAL are copied afterwards, up to the first raft snapshot that is newer than the database. If the
//! member has purged the older ones by then, the copy begins again.

use super::{
    error::Obstacle, live::LiveMember, process::Process, report::progress, resources::disk_shortage,
    scratch::Scratch,
};
use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_config::Config;
use oxetcd_consensus::{OsDisk, SnapStore, Wal, WalError, internal::WalEntries};
use oxetcd_datadir::{EngineDir, Offline, read_applied_index};
use oxetcd_fs::{DataDir, SyncPace};
use oxetcd_storage_bolt::internal::checksum::{self, Verdict, Verifier};
use prost::Message as _;
use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::timeout;

const ATTEMPTS: usize = 4;
const PIECE_BYTES: usize = 256 << 10;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The directories of a member, or of its copy.
pub(super) struct MemberDirs {
    pub(super) data_dir: PathBuf,
    pub(super) snap_dir: PathBuf,
    pub(super) wal_dir: PathBuf,
}

impl MemberDirs {
    pub(super) fn at(data_dir: &Path) -> Self {
        MemberDirs {
            data_dir: data_dir.to_owned(),
            snap_dir: DataDir::at(data_dir).snap(),
            wal_dir: DataDir::at(data_dir).wal(None),
        }
    }

    pub(super) fn of(config: &Config, process: Option<&Process>) -> Self {
        let usual = MemberDirs::at(&config.member.data_dir);
        let follow = |dir: PathBuf| process.and_then(|process| process.follow_links(&dir)).unwrap_or(dir);
        MemberDirs {
            data_dir: usual.data_dir,
            snap_dir: follow(usual.snap_dir),
            wal_dir: follow(config.member.wal_dir.clone().unwrap_or(usual.wal_dir)),
        }
    }

    pub(super) fn database(&self) -> PathBuf {
        self.snap_dir.join(DataDir::DATABASE)
    }

    /// The ids of the member and its cluster.
    pub(super) fn owner(&self) -> Result<Metadata, Obstacle> {
        Ok(Metadata::decode(Wal::read_metadata(&OsDisk, &self.wal_dir)?).map_err(io::Error::other)?)
    }

    pub(super) fn is_in_use(&self) -> bool {
        Wal::is_in_use(&OsDisk, &self.wal_dir)
    }

    /// The size of the files that are copied besides the database.
    pub(super) fn raft_bytes(&self) -> Result<u64, Obstacle> {
        let files =
            [files(&self.snap_dir, &[".snap", ".snap.db"])?, files(&self.wal_dir, &[".wal"])?].concat();
        Ok(files.iter().filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum())
    }

    fn check_engine(&self) -> Result<(), Obstacle> {
        EngineDir::found_in(&self.snap_dir).map_or(Ok(()), |engine| Err(Obstacle::OtherEngine(engine)))
    }

    /// Copies the files of a stopped member. They are not locked, so that the member can start at any time.
    pub(super) async fn copy_stopped(&self, scratch: &Scratch) -> Result<(), Obstacle> {
        self.check_engine()?;
        progress("copying the files of the stopped member");
        let modified = || self.database().metadata().and_then(|file| file.modified()).ok();
        let before = modified();
        let copy = &scratch.clear()?;
        for path in files(&self.snap_dir, &["/db", ".snap", ".snap.db"])? {
            copy_file(&path, u64::MAX, &copy.snap_dir).await?;
        }
        for path in files(&self.wal_dir, &[".wal"])? {
            copy_file(&path, u64::MAX, &copy.wal_dir).await?;
        }
        if self.is_in_use() || modified() != before { Err(Obstacle::Started) } else { Ok(()) }
    }

    pub(super) async fn copy_running(&self, live: &LiveMember, scratch: &Scratch) -> Result<(), Obstacle> {
        self.check_engine()?;
        for _ in 0..ATTEMPTS {
            let copy = &scratch.clear()?;
            progress(format_args!("fetching the database from {}", live.endpoint));
            let earlier_snapshot = self.snapshots().into_iter().map(|(_, index)| index).max().unwrap_or(0);
            let database = copy.database();
            tokio::select! {
                biased;
                shortage = disk_shortage(|| oxetcd_fs::free_bytes(&self.snap_dir)) => return Err(shortage),
                fetched = live.within_quota(download(live, &database)) => fetched?,
            }
            let buffer = Offline::File(copy.database()).open_buffer(Duration::ZERO);
            // The checksum was right, so any damage is the member's own, and the takeover reports it.
            let applied = buffer.and_then(|buffer| read_applied_index(&buffer)).ok();
            progress("copying the raft snapshots and the log");
            match self.copy_raft_files(copy, applied.unwrap_or(u64::MAX)).await {
                // etcd 3.5 can leave its database behind its own raft snapshot. Startup refuses such data,
                // and a shortened log would hide it.
                Ok(()) if applied.is_some_and(|applied| applied < earlier_snapshot) => {}
                Ok(()) if applied.is_none_or(|applied| self.is_fair(copy, applied)) => return Ok(()),
                Ok(()) => {}
                Err(Obstacle::Read { source, .. } | Obstacle::Wal(WalError::Io { source, .. }))
                    if source.kind() == io::ErrorKind::NotFound => {}
                Err(obstacle) => return Err(obstacle),
            }
            progress("the member's log does not continue that database");
        }
        Err(Obstacle::NotContinued(ATTEMPTS))
    }

    async fn copy_raft_files(&self, copy: &MemberDirs, applied: u64) -> Result<(), Obstacle> {
        // The log's end is fixed first: a `.snap` file is written before its record, so the listing then has
        // all that the log names.
        let segments = Wal::prefix_for(&OsDisk, &self.wal_dir, applied)?;
        for (term, index) in self.snapshots().into_iter().filter(|(_, index)| *index <= applied) {
            copy_file(
                &self.snap_dir.join(format!("{term:016x}-{index:016x}.snap")),
                u64::MAX,
                &copy.snap_dir,
            )
            .await?;
        }
        for (path, len) in segments {
            copy_file(&path, len, &copy.wal_dir).await?;
        }
        Ok(())
    }

    /// Whether a refusal of `copy` would be the member's fault, and not that of the moment at which it was
    /// copied.
    fn is_fair(&self, copy: &MemberDirs, applied: u64) -> bool {
        let may_have_purged = self.snapshots().iter().any(|(_, index)| *index > applied);
        match WalEntries::open(Arc::new(OsDisk), &copy.wal_dir) {
            Ok((replay, entries)) => {
                let start = replay.start.index();
                let has_snapshot = start == 0 || copy.snapshots().contains(&(replay.start.term(), start));
                entries.last_index().unwrap_or(start) >= applied && (has_snapshot || !may_have_purged)
            }
            Err(_) => !may_have_purged,
        }
    }

    /// The terms and indexes of the `.snap` files.
    fn snapshots(&self) -> Vec<(u64, u64)> {
        SnapStore::new(Arc::new(OsDisk), &self.snap_dir).positions().unwrap_or_default()
    }
}

/// The files in `dir` whose paths have one of these endings.
fn files(dir: &Path, endings: &[&str]) -> Result<Vec<PathBuf>, Obstacle> {
    let paths = dir.read_dir().map_err(Obstacle::reading(dir))?.flatten().map(|entry| entry.path());
    Ok(paths.filter(|path| endings.iter().any(|ending| path.to_string_lossy().ends_with(ending))).collect())
}

/// Writes the member's database to `path`, without the checksum that ends the stream.
async fn download(live: &LiveMember, path: &Path) -> Result<(), Obstacle> {
    let mut chunks = timeout(live.long_timeout(), live.client.snapshot()).await??;
    let mut file = PacedFile::create(path, live.status.db_size.unsigned_abs())?;
    let mut verifier = Verifier::default();
    while let Some(chunk) = timeout(live.long_timeout(), chunks.next()).await?? {
        verifier.update(&chunk.blob);
        file.write(&chunk.blob).await?;
    }
    if verifier.finish() != Verdict::Valid {
        return Err(Obstacle::Checksum);
    }
    checksum::strip(&file.file).map_err(Obstacle::writing(path))
}

/// Copies up to `len` bytes of the file at `path` into the directory `to`.
async fn copy_file(path: &Path, len: u64, to: &Path) -> Result<(), Obstacle> {
    let file = File::open(path).map_err(Obstacle::reading(path))?;
    let len = len.min(file.metadata().map_err(Obstacle::reading(path))?.len());
    let mut copy = PacedFile::create(&to.join(path.file_name().unwrap_or_default()), len)?;
    let mut rest = file.take(len);
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        match rest.read(&mut piece).map_err(Obstacle::reading(path))? {
            0 => return Ok(()),
            read => copy.write(&piece[..read]).await?,
        }
    }
}

/// A new file that is written in small, synced steps, because the disk may be the one on which the member
/// syncs its log.
struct PacedFile {
    path: PathBuf,
    file: File,
    pace: SyncPace,
    written_bytes: u64,
    expected_bytes: u64,
    reported: Instant,
}

impl PacedFile {
    fn create(path: &Path, expected_bytes: u64) -> Result<Self, Obstacle> {
        let file = File::options().write(true).create_new(true).mode(0o600).open(path);
        let file = file.map_err(Obstacle::writing(path))?;
        Ok(PacedFile {
            path: path.to_owned(),
            file,
            pace: SyncPace::default(),
            written_bytes: 0,
            expected_bytes,
            reported: Instant::now(),
        })
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), Obstacle> {
        self.file.write_all(bytes).map_err(Obstacle::writing(&self.path))?;
        self.pace
            .sync_and_rest(bytes.len(), || self.file.sync_data())
            .map_err(Obstacle::writing(&self.path))?;
        self.written_bytes += bytes.len() as u64;
        if self.reported.elapsed() >= PROGRESS_INTERVAL {
            self.reported = Instant::now();
            progress(format_args!("  {} of {} MiB", self.written_bytes >> 20, self.expected_bytes >> 20));
        }
        // Yields, so that a signal or a lack of disk space or memory can cancel the copy.
        tokio::task::yield_now().await;
        Ok(())
    }
}

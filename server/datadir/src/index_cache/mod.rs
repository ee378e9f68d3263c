//! The file `member/index-cache`, which holds the key index and the lease attachments, so that startup reads
//! only the records that are newer than the file.
//!
//! The file is only a cache. It is a sequence of *segments*, each of which ends in a random *token*. The
//! database stores the token of the last segment that matches it, and a commit by any other program
//! invalidates that token. If there is any doubt, startup reads all records instead.
//! [`oxetcd_mvcc::internal::index_cache`] has the rules for compactions.
//!
//! A member that has started from the cache compares it with the records in the background. If they differ,
//! the cache becomes *evidence* of corruption. It is then kept, and the member does not start until the
//! comparison passes.

mod file;

use crate::{
    Finding,
    engine::{BOLT, DATABASE, reserve_bytes},
};
use file::{SPARE_BYTES, SegmentEnd, SegmentWriter};
use oxetcd_api::LeaseId;
use oxetcd_fs::DataDir;
use oxetcd_hooks::CodePath;
use oxetcd_mvcc::{
    Compaction, Error, Store,
    internal::{
        IndexBuilder,
        index_cache::{Coverage, IndexCheck},
    },
};
use oxetcd_storage::{Buffer, internal::checksum::RecordSum};
use std::{
    fs::{self, File},
    io,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The lease of a key, if it is known without reading its record.
pub type LeaseOf<'a> = dyn Fn(&[u8]) -> Option<LeaseId> + 'a;

/// Why the cache was not updated.
#[derive(Debug, thiserror::Error)]
pub enum IndexCacheError {
    /// The cache file cannot be written. The member can run without it.
    #[error(transparent)]
    File(#[from] io::Error),
    /// The database has failed.
    #[error(transparent)]
    Store(#[from] Error),
}

/// The index cache of one member.
#[derive(Debug)]
pub struct IndexCache {
    path: PathBuf,
    snap_dir: PathBuf,
    /// The last segment that was read or written.
    end: Option<SegmentEnd>,
    check: Option<IndexCheck>,
}

impl IndexCache {
    /// The cache of the member in `data_dir`. It is outside `snap`, where etcd would warn of it.
    pub fn of(data_dir: &Path) -> Self {
        let snap_dir = DataDir::at(data_dir).snap();
        IndexCache { path: IndexCache::path_beside(&snap_dir), snap_dir, end: None, check: None }
    }

    /// The cache's file for the database in `snap_dir`.
    pub fn path_beside(snap_dir: &Path) -> PathBuf {
        snap_dir.with_file_name("index-cache")
    }

    pub(crate) fn exists(&self) -> bool {
        self.path.is_file()
    }

    /// Whether a start on bolt may use the cache: the file exists, and the disk has room for `database` to
    /// grow until the background check has found its free pages.
    pub(crate) fn allows_resuming(&self, database: &Path) -> bool {
        let has_room = |file: File| {
            let needed_bytes = SPARE_BYTES + file.metadata()?.len() / 16;
            Ok(oxetcd_fs::free_bytes_of(&file).is_none_or(|free| free >= needed_bytes))
        };
        self.exists() && (self.is_evidence() || File::open(database).and_then(has_room).unwrap_or(false))
    }

    /// Whether the records were found to differ from this cache. It is then the only means to check them
    /// again.
    pub fn is_evidence(&self) -> bool {
        Finding::CacheMismatch.exists(&self.snap_dir)
    }

    /// As [`Store::open`], from the cache if possible. Call [`IndexCache::take_check`] afterwards.
    ///
    /// If the cache [is evidence](IndexCache::is_evidence), the check runs at once, and success clears the
    /// finding.
    ///
    /// # Errors
    /// As [`Store::open`]. A bad cache is no error, unless it is evidence.
    pub fn open_store(
        &mut self,
        buffer: Arc<Buffer>,
        leased: &mut dyn FnMut(&[u8], LeaseId),
    ) -> oxetcd_mvcc::Result<(Store, Option<Compaction>)> {
        let engine = buffer.engine().resumable();
        let reason = match engine.and_then(|engine| engine.token()).map(|token| file::read(&self.path, token))
        {
            None if !self.exists() => "it is missing".to_owned(),
            None if self.is_evidence() => "another program or engine has written the data since".to_owned(),
            None if buffer.engine().name() == BOLT
                && !self.allows_resuming(&self.snap_dir.join(DATABASE)) =>
            {
                "the disk is nearly full".to_owned()
            }
            None => "another program or engine wrote the database last".to_owned(),
            Some(Err(error)) => error.to_string(),
            Some(Ok((index, end))) => match index.open(end.coverage, buffer.clone(), leased)? {
                None => "it does not cover the last compaction".to_owned(),
                Some((store, compaction, check)) => {
                    tracing::info!(
                        "cached-revision" = end.coverage.revision,
                        revision = store.revision(),
                        "loaded the index cache"
                    );
                    CodePath::CacheLoaded.taken();
                    self.end = Some(end);
                    if self.is_evidence() {
                        self.confirm(check, &buffer)?;
                    } else {
                        self.check = Some(check);
                    }
                    return Ok((store, compaction));
                }
            },
        };
        if self.is_evidence() {
            return Err(Error::Corrupt(format!(
                "its records were found to differ from those that the index cache lists, and the cache cannot confirm them now: {reason}"
            )));
        }
        if self.exists() {
            tracing::info!(path = %self.path.display(), reason, "cannot use the index cache; reading all records");
        }
        self.remove();
        let mut index = IndexBuilder::default();
        if let Some(engine) = engine {
            engine.finish_open(&mut |rev_key, record| {
                index.add(rev_key, record);
                ControlFlow::Continue(())
            })?;
        }
        index.open(buffer, leased)
    }

    /// Repeats the check that has failed before, and clears the finding if it passes.
    fn confirm(&self, check: IndexCheck, buffer: &Buffer) -> oxetcd_mvcc::Result<()> {
        tracing::warn!(
            "the database differed from the index cache before; checking all of it before serving"
        );
        if !run_check(check, buffer, &|| false)? {
            return Err(Error::Corrupt("its records cannot be compared with the index cache".to_owned()));
        }
        Finding::CacheMismatch.clear(&self.snap_dir).map_err(oxetcd_storage::Error::Io)?;
        tracing::info!("the database matches the index cache again");
        Ok(())
    }

    /// Takes the pending check, to be passed to [`run_check`]; `None` unless the store was opened from the
    /// cache.
    pub fn take_check(&mut self) -> Option<IndexCheck> {
        self.check.take()
    }

    /// The part of `store` that the cache covers; `None` if there is no cache, or a snapshot has replaced the
    /// database.
    pub fn coverage(&self, store: &Store) -> Option<Coverage> {
        let token = store.buffer().engine().resumable()?.token()?;
        self.end.filter(|end| end.token == token).map(|end| end.coverage)
    }

    /// Brings the cache to the store's revision, by appending if possible. Returns `false` if a compaction
    /// must finish first.
    ///
    /// # Errors
    /// See [`IndexCacheError`].
    pub fn update(&mut self, store: &Store, lease_of: &LeaseOf<'_>) -> Result<bool, IndexCacheError> {
        if let (Some(coverage), Some(end)) = (self.coverage(store), self.end)
            && let Ok(writer) = SegmentWriter::append(&self.path, &end)
            && (coverage.revision == store.revision()
                || self.write(writer, Some(coverage), store, lease_of)?)
        {
            return Ok(true);
        }
        self.rewrite(store, lease_of)
    }

    /// As [`IndexCache::update`], in a new file that lacks the versions which compactions have removed.
    ///
    /// # Errors
    /// See [`IndexCacheError`].
    pub fn rewrite(&mut self, store: &Store, lease_of: &LeaseOf<'_>) -> Result<bool, IndexCacheError> {
        let temporary = self.temporary();
        let _ = fs::remove_file(&temporary);
        let written =
            self.write(SegmentWriter::create(&temporary)?, None, store, lease_of).and_then(|is_written| {
                if is_written {
                    oxetcd_fs::rename(&temporary, &self.path)?;
                    CodePath::CacheWritten.taken();
                }
                Ok(is_written)
            });
        let _ = fs::remove_file(&temporary);
        written
    }

    /// Writes a segment, and then commits its token to the database. In this order, a crash never leaves a
    /// token whose segment is missing.
    fn write(
        &mut self,
        mut writer: SegmentWriter,
        previous: Option<Coverage>,
        store: &Store,
        lease_of: &LeaseOf<'_>,
    ) -> Result<bool, IndexCacheError> {
        let engine = store.buffer().engine();
        let reserve_bytes = reserve_bytes(engine.name(), engine.size().map_err(Error::from)?.total_bytes);
        let emit = &mut |block: &[u8]| writer.block(block, reserve_bytes).map_err(IndexCacheError::File);
        let Some(coverage) = store.write_cache_segment(previous, lease_of, emit)? else { return Ok(false) };
        let end = writer.finish(coverage)?;
        CodePath::CacheAppended.taken_if(previous.is_some());
        self.end = Some(end);
        Ok(store.commit_cache_token(coverage, end.token)?)
    }

    /// Deletes the file, so that the next start reads and checks all records.
    /// [Evidence](IndexCache::is_evidence) is kept.
    pub fn remove(&mut self) {
        if self.is_evidence() {
            return;
        }
        self.end = None;
        // Usually they do not exist.
        let _ = fs::remove_file(&self.path);
        let _ = fs::remove_file(self.temporary());
    }

    fn temporary(&self) -> PathBuf {
        self.path.with_extension("tmp")
    }
}

/// Reads the whole database once: checks its pages, finds the free ones, and compares its records with the
/// index and with their checksum. Returns `false` if `is_cancelled` has ended it early.
///
/// # Errors
/// When the database is damaged, or its records are not those of the index.
pub fn run_check(
    mut check: IndexCheck,
    buffer: &Buffer,
    is_cancelled: &dyn Fn() -> bool,
) -> oxetcd_mvcc::Result<bool> {
    let Some(engine) = buffer.engine().resumable() else { return Ok(false) };
    let mut outcome = Ok(());
    let mut sum = RecordSum::default();
    let is_complete = engine.finish_open(&mut |rev_key, record| {
        sum.add(rev_key, record);
        outcome = check.add(rev_key, record);
        if outcome.is_err() || is_cancelled() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    outcome?;
    if is_complete {
        check.finish()?;
        buffer.checksum().map_or(Ok(()), |checksum| checksum.verify(checksum.at_open(), sum))?;
    }
    Ok(is_complete)
}

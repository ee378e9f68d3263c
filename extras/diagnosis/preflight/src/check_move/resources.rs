//! Keeps the dry run from taking the disk space or the memory that the member needs, and checks that its
//! disks have room for the migration.

use super::{
    copy::MemberDirs,
    error::Obstacle,
    live::{LOOKAHEAD, LiveMember},
    report::Report,
};
use oxetcd_config::Config;
use oxetcd_diagnosis::Severity;
use oxetcd_node::free_memory_bytes;
use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

/// The size of two WAL segments. Startup preallocates this much, and the dry run leaves this much free for a
/// member on the same disk.
const SEGMENTS_BYTES: u64 = 128 << 20;
/// The memory that is left to the member, and also what opening an empty database takes.
const RESERVE_BYTES: u64 = 32 << 20;
/// The usual size of a database over that of its key index. Small values need more, which
/// [`Resources::shortage`] catches.
const BYTES_PER_INDEX_BYTE: u64 = 16;
/// Another engine keeps the file, and takes up to this many times its size.
const IMPORT_FACTOR: u64 = 4;
const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// Linux's number for the file system that keeps its files in memory.
const TMPFS_MAGIC: i128 = 0x0102_1994;

/// Estimates for a member's database.
struct Sizes {
    file_bytes: u64,
    used_bytes: u64,
    /// The bytes that startup writes in addition to the database file.
    rewritten_bytes: u64,
    /// The bytes that startup loads into memory, and that a checkpoint later writes.
    loaded_bytes: u64,
}

impl Sizes {
    fn of(member: &MemberDirs, live: Option<&LiveMember>, config: &Config) -> Self {
        let on_disk = member.database().metadata().map_or(0, |file| file.len());
        // The cap keeps the sums below from overflowing.
        let file_bytes = live.map_or(on_disk, |live| live.status.db_size.unsigned_abs()).min(1 << 56);
        let used_bytes =
            live.map_or(on_disk, |live| live.status.db_size_in_use.unsigned_abs()).min(file_bytes);
        let (rewritten_bytes, loaded_bytes) = match &*config.member.backend {
            "auto" | "bolt" if config.storage.bootstrap_defrag_threshold_mb > 0 => (used_bytes, 0),
            "auto" | "bolt" => (0, 0),
            "memory" => (0, used_bytes),
            _ => (IMPORT_FACTOR * used_bytes, 0),
        };
        Sizes { file_bytes, used_bytes, rewritten_bytes, loaded_bytes }
    }
}

/// Reports the member's own disks if they lack room for startup. The copy, which may be on another disk, does
/// not show that.
pub(super) fn examine_member_disks(
    member: &MemberDirs,
    live: Option<&LiveMember>,
    config: &Config,
    report: &mut Report,
) {
    let sizes = Sizes::of(member, live, config);
    for (dir, written_bytes) in
        [(&member.snap_dir, sizes.rewritten_bytes + sizes.loaded_bytes), (&member.wal_dir, 0)]
    {
        let needed_bytes = written_bytes + SEGMENTS_BYTES;
        if let Some(free_bytes) = oxetcd_fs::free_bytes(dir).filter(|free| *free < needed_bytes) {
            let summary = format!(
                "startup may need {} MiB in {}, and {} MiB are free",
                needed_bytes >> 20,
                dir.display(),
                free_bytes >> 20
            );
            report.findings.add(Severity::Warning, "disk", summary).step("Make room on the member's disk.");
        }
    }
}

/// Returns once the disk of the member's database is about to fall below its reserve. While the member sends
/// that file, it reuses no pages.
pub(super) async fn disk_shortage(free_bytes: impl Fn() -> Option<u64>) -> Obstacle {
    let mut before_bytes = 0_u64;
    loop {
        if let Some(free_bytes) = free_bytes() {
            let growth_bytes = before_bytes.saturating_sub(free_bytes).saturating_mul(LOOKAHEAD);
            if free_bytes.saturating_sub(growth_bytes) < SEGMENTS_BYTES {
                return Obstacle::MemberDisk(free_bytes);
            }
            before_bytes = free_bytes;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}

pub(super) struct Resources {
    scratch: PathBuf,
    /// The disk space that must stay free.
    spared_bytes: u64,
}

impl Resources {
    pub(super) fn of(scratch: &Path, member: &MemberDirs) -> Self {
        let device = |path: &Path| path.metadata().ok().map(|dir| dir.dev());
        let is_shared = [device(&member.snap_dir), device(&member.wal_dir)].contains(&device(scratch));
        Resources { scratch: scratch.to_owned(), spared_bytes: if is_shared { SEGMENTS_BYTES } else { 0 } }
    }

    /// Compares an estimate with what is free.
    pub(super) fn check(
        &self,
        member: &MemberDirs,
        live: Option<&LiveMember>,
        config: &Config,
    ) -> Result<(), Obstacle> {
        let Sizes { file_bytes, used_bytes, rewritten_bytes, loaded_bytes } = Sizes::of(member, live, config);
        let copy_bytes = file_bytes + rewritten_bytes + member.raft_bytes()? + SEGMENTS_BYTES;
        let needed_bytes = copy_bytes + self.spared_bytes;
        if let Some(free_bytes) = oxetcd_fs::free_bytes(&self.scratch).filter(|free| *free < needed_bytes) {
            return Err(Obstacle::Space { needed_bytes, free_bytes });
        }
        let is_in_memory =
            rustix::fs::statfs(&self.scratch).is_ok_and(|found| i128::from(found.f_type) == TMPFS_MAGIC);
        let opening_bytes = RESERVE_BYTES + used_bytes / BYTES_PER_INDEX_BYTE + loaded_bytes;
        let needed_bytes = RESERVE_BYTES + opening_bytes + if is_in_memory { copy_bytes } else { 0 };
        match free_memory_bytes().filter(|free| *free < needed_bytes) {
            Some(free_bytes) => Err(Obstacle::Memory { needed_bytes, free_bytes }),
            None => Ok(()),
        }
    }

    /// Returns once the estimate has proved too low. Kubernetes kills all processes of a container that is
    /// out of memory.
    pub(super) async fn shortage(&self) -> Obstacle {
        loop {
            tokio::time::sleep(WATCH_INTERVAL).await;
            if free_memory_bytes().is_some_and(|free| free < RESERVE_BYTES) {
                return Obstacle::RunningOut("memory");
            }
            if oxetcd_fs::free_bytes(&self.scratch).is_some_and(|free| free < self.spared_bytes) {
                return Obstacle::RunningOut("disk space");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test(start_paused = true)]
    async fn filling_disk_is_noticed_before_the_reserve_is_used() {
        assert!(
            tokio::time::timeout(WATCH_INTERVAL * 9, disk_shortage(|| Some(SEGMENTS_BYTES))).await.is_err()
        );
        let free = Cell::new(SEGMENTS_BYTES + 100);
        let shortage = disk_shortage(|| Some(free.replace(free.get() - 10))).await;
        assert!(
            matches!(shortage, Obstacle::MemberDisk(free) if free == SEGMENTS_BYTES + 30),
            "{shortage:?}"
        );
    }
}

//! `backup`: copies a stopped member's data directory, to start a new cluster from.

use super::{expect_none, plain};
use crate::args::{Command, Failure, Flag, Invocation};
use oxetcd_datadir::Backup;
use std::time::Duration;

/// How long to wait for another process to release a database file.
const WAIT: Duration = Duration::from_secs(1);

static DATA_DIR: Flag = Flag::text("data-dir", "", "data directory of a stopped member (required)");
static WAL_DIR: Flag = Flag::text("wal-dir", "", "its WAL directory, if outside the data directory");
static BACKUP_DIR: Flag = Flag::text("backup-dir", "", "data directory to create (required)");
static BACKUP_WAL_DIR: Flag =
    Flag::text("backup-wal-dir", "", "WAL directory to create (default: inside the backup directory)");
static WITH_V3: Flag = Flag::switch("with-v3", "also copy the v3 data");

pub(super) static BACKUP: Command = Command {
    usage: "--data-dir=... --backup-dir=...",
    example: "  ETCDCTL_API=2 etcdctl backup --data-dir /var/lib/etcd --backup-dir backup.etcd --with-v3",
    long: "Copies the v2 keys, and optionally the v3 data, without the membership; ids are regenerated. Start a \
           cluster from the copy with `etcd --force-new-cluster`. To back up the v3 data of a running member, use \
           `etcdctl snapshot save`.",
    flags: &[&DATA_DIR, &WAL_DIR, &BACKUP_DIR, &BACKUP_WAL_DIR, &WITH_V3],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("backup", "copies the data directory of a stopped member")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_none(invocation)?;
    let matches = &invocation.matches;
    let path = |flag| matches.path(flag);
    let (Some(data_dir), Some(backup_dir)) = (path(&DATA_DIR), path(&BACKUP_DIR)) else {
        return Err(plain("--data-dir and --backup-dir are required"));
    };

    let backup = Backup {
        data_dir,
        wal_dir: path(&WAL_DIR),
        backup_dir,
        backup_wal_dir: path(&BACKUP_WAL_DIR),
        with_v3: matches.bool(&WITH_V3),
        seed: u64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or(u64::MAX),
    };
    backup.execute(WAIT).map_err(plain)?;
    errln!("created {}; start it with `etcd --force-new-cluster`", backup.backup_dir.display());
    Ok(())
}

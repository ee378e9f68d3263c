//! `export`: writes keys from a snapshot, in the format of `etcdctl export`.

use super::{failed, usage, wait, with_wal_advice};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    compression::with_unpacked,
    offline::{ReadError, open_store, stat},
    print::Output,
    progress,
    transfer::Writer,
};
use indicatif::ProgressFinish;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{InternalRaftRequest, RangeRequest},
    leasepb::Lease,
};
use oxetcd_datadir::{DatadirError, Survivor, read_applied_index};
use oxetcd_fs::DataDir;
use oxetcd_mvcc::{Error, Store};
use oxetcd_storage::Table;
use prost::Message as _;
use std::{
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::{self, Path, PathBuf},
};

/// Few, because each value may have megabytes.
const PAGE_KEYS: usize = 16;

static REV: Flag = Flag::int("rev", "export the keys as they were at this revision (default: the latest)");
static SKIP_HASH_CHECK: Flag =
    Flag::switch("skip-hash-check", "read a snapshot even if its checksum is wrong");
static WAL_DIR: Flag =
    Flag::text("wal-dir", "", "WAL directory of the stopped member, if it ran with --wal-dir");

pub(super) static EXPORT: Command = Command {
    usage: "<filename> <prefix>",
    long: "Writes the keys with a prefix to standard output, from a snapshot or the data directory of a stopped member. \
           `etcdctl import` reads it. The prefix \"\" is all keys.",
    example: "  etcdutl export backup.db /app/ | etcdctl import - --skip-existing",
    flags: &[&REV, &SKIP_HASH_CHECK, &WAL_DIR],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("export", "Writes the keys with a prefix from a snapshot as lines of JSON")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let matches = &invocation.matches;
    let [path, prefix] = &matches.args[..] else {
        return Err(usage(invocation, &format!("accepts 2 arg(s), received {}", matches.args.len())));
    };
    if matches.int(&REV) < 0 {
        return Err(usage(invocation, "--rev cannot be negative"));
    }
    let path = Path::new(OsStr::from_bytes(path));
    let data_dir = data_dir_of(path);
    let wal_dir = matches.path(&WAL_DIR);
    if wal_dir.is_some() && data_dir.is_none() {
        return Err(usage(invocation, "--wal-dir applies only to a data directory, not to a snapshot"));
    }
    let open = async |path: &Path| {
        let _clock = progress::clock("Reading").with_finish(ProgressFinish::AndClear);
        let lacks_checksum = if matches.bool(&SKIP_HASH_CHECK) { false } else { verify(path)? };
        Ok((open_store(path, wait(invocation)).map_err(failed)?, lacks_checksum))
    };
    let (store, lacks_checksum) = with_unpacked(path, None, open).await?;
    let revision = matches.int(&REV);
    export(&store, prefix, revision, &invocation.out).map_err(failed)?;
    if lacks_checksum && data_dir.is_none() {
        errln!(
            "Warning: the file has no checksum, so it is not verified. It is a snapshot that lost its end, or a copy of a \
             member's database, which may lack the last writes. --skip-hash-check reads it without this warning."
        );
    }
    // A revision that the database has is complete.
    if let Some(data_dir) = data_dir.filter(|_| revision == 0) {
        match lags_its_wal(&store, &data_dir, wal_dir.as_deref()) {
            Ok(false) => {}
            Ok(true) => errln!(
                "Warning: the export may lack the member's last writes: its WAL has entries that are not in the database. \
                 The member applies them when it starts and has a quorum."
            ),
            Err(error) => {
                let error = with_wal_advice(error, &data_dir, wal_dir.as_deref());
                errln!("Warning: cannot tell whether the export has the member's last writes: {error}")
            }
        }
    }
    Ok(())
}

/// Verifies a snapshot's checksum. Returns whether `path` is a file that has none.
fn verify(path: &Path) -> Result<bool, Failure> {
    let metadata = stat(path).map_err(failed)?;
    if metadata.is_dir() {
        return Ok(false);
    }
    match oxetcd_datadir::verify_checksum(path) {
        Ok(()) => Ok(!oxetcd_storage_bolt::internal::has_trailer(metadata.len())),
        Err(error @ DatadirError::SnapshotLength { .. }) => {
            Err(failed(format!("{error}; --skip-hash-check tries to read it anyway")))
        }
        Err(error) => Err(failed(error)),
    }
}

/// The data directory that `path` is, or whose database file it is; `None` for a snapshot.
fn data_dir_of(path: &Path) -> Option<PathBuf> {
    if path.is_dir() {
        return Some(path.to_owned());
    }
    // Links may lead into a data directory, and out of it.
    let mut spellings = [path.canonicalize(), path::absolute(path)].into_iter().flatten();
    let database = spellings.find(|path| path.ends_with(DataDir::at(Path::new("")).database()))?;
    database.ancestors().nth(3).map(Path::to_owned)
}

/// Whether the WAL has writes that the database lacks, as after a crash.
fn lags_its_wal(store: &Store, data_dir: &Path, wal_dir: Option<&Path>) -> Result<bool, DatadirError> {
    let applied = read_applied_index(store.buffer())?;
    let wal = Survivor::from_wal(data_dir, wal_dir)?;
    let unapplied = wal.entries.iter().filter(|entry| entry.index() > applied);
    let has_writes =
        unapplied.filter_map(|entry| InternalRaftRequest::decode(entry.data()).ok()).any(|request| {
            request.put.is_some()
                || request.delete_range.is_some()
                || request.txn.is_some()
                || request.lease_revoke.is_some()
        });
    Ok(has_writes || wal.snapshot_index > applied)
}

fn export(store: &Store, prefix: &[u8], revision: i64, out: &Output) -> Result<(), ReadError> {
    let request = RangeRequest { revision, ..RangeRequest::prefix(prefix.to_vec()) };
    let total = store.range(&RangeRequest { count_only: true, ..request.clone() })?.count;
    let mut pages = store.range_stream(request)?;
    let mut writer = Writer::begin(out, pages.read_revision(), prefix, total);
    while let Some(page) = pages.next_page(PAGE_KEYS)? {
        for kv in page.kvs.decode()? {
            writer.key(&kv, Some(granted_s(store, kv.lease)?));
        }
    }
    writer.finish();
    Ok(())
}

/// The TTL with which a lease was granted; 0 if there is no such lease.
fn granted_s(store: &Store, id: LeaseId) -> Result<i64, Error> {
    let record = if id == 0 { None } else { store.buffer().get(Table::Lease, &id.to_be_bytes())? };
    let damaged = |error| oxetcd_storage::Error::Corrupt(format!("lease {id:016x}: {error}"));
    Ok(record.map(Lease::decode).transpose().map_err(damaged)?.map_or(0, |lease| lease.ttl))
}

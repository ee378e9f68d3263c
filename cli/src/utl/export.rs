//! `export`: writes keys from a snapshot, in the format of `etcdctl export`.

use super::{failed, usage, wait};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    offline::{ReadError, open_store, stat},
    print::Output,
    progress,
    transfer::Writer,
};
use oxetcd_api::{LeaseId, etcdserverpb::RangeRequest, leasepb::Lease};
use oxetcd_mvcc::{Error, Store};
use oxetcd_storage::Table;
use prost::Message as _;
use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _, path::Path};

/// Few, because each value may have megabytes.
const PAGE_KEYS: usize = 16;

static REV: Flag = Flag::int("rev", "export the keys as they were at this revision (default: the latest)");
static SKIP_HASH_CHECK: Flag =
    Flag::switch("skip-hash-check", "read a snapshot even if its checksum is wrong");

pub(super) static EXPORT: Command = Command {
    usage: "<filename> <prefix>",
    long: "Writes the keys with a prefix to standard output, from a snapshot or the data directory of a stopped member. \
           `etcdctl import` reads it. The prefix \"\" is all keys.",
    example: "  etcdutl export backup.db /app/ | etcdctl import - --skip-existing",
    flags: &[&REV, &SKIP_HASH_CHECK],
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
    let clock = progress::clock("Reading");
    let opened = stat(path).and_then(|metadata| {
        if metadata.is_file() && !matches.bool(&SKIP_HASH_CHECK) {
            oxetcd_datadir::verify_checksum(path)?;
        }
        open_store(path, wait(invocation))
    });
    clock.finish_and_clear();
    export(&opened.map_err(failed)?, prefix, matches.int(&REV), &invocation.out).map_err(failed)
}

fn export(store: &Store, prefix: &[u8], revision: i64, out: &Output) -> Result<(), ReadError> {
    let request = RangeRequest { revision, ..RangeRequest::prefix(prefix.to_vec()) };
    let total = store.range(&RangeRequest { count_only: true, ..request.clone() })?.count;
    let mut pages = store.range_stream(request)?;
    let mut writer = Writer::begin(out, pages.read_revision(), prefix, total);
    while let Some(page) = pages.next_page(PAGE_KEYS)? {
        for kv in page.kvs.decode()? {
            writer.key(&kv, granted_s(store, kv.lease)?);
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

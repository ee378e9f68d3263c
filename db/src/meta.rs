//! The database's own records in table `meta`. etcd and earlier releases ignore them, and snapshots leave
//! them out.

use bytes::{Buf, BufMut};
use oxetcd_api::LeaseId;
use oxetcd_storage::{Batch, Durability, Engine, Error, Result, Table};

/// The revision at the last clean close, and then pairs of lease and remaining milliseconds.
pub(crate) const LEASE_TIMES: &[u8] = b"dbLeaseTimes";
/// Pairs of revision and Unix time in milliseconds, for retention by age.
pub(crate) const REVISION_TIMES: &[u8] = b"dbRevisionTimes";
/// Exists while a snapshot is copied into the engine.
pub(crate) const RESTORING: &[u8] = b"dbRestoring";
pub(crate) const ALL: [&[u8]; 3] = [LEASE_TIMES, REVISION_TIMES, RESTORING];

/// So many pairs fit the 10 MiB that every engine accepts as a value. Further leases get their full TTL.
const LEASES_MAX: usize = 600_000;

/// Encodes pairs of big-endian numbers.
pub(crate) fn encode(pairs: &[(i64, u64)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (first, second) in pairs {
        bytes.put_i64(*first);
        bytes.put_u64(*second);
    }
    bytes
}

pub(crate) fn decode(bytes: &[u8]) -> Vec<(i64, u64)> {
    let pairs = bytes.as_chunks::<16>().0.iter().map(|pair| &pair[..]);
    pairs.map(|mut pair| (pair.get_i64(), pair.get_u64())).collect()
}

/// Commits directly to the engine, because the write buffer cannot discard a refused change. Returns `false`
/// if the engine is full.
pub(crate) fn commit_unless_full(engine: &dyn Engine, batch: &Batch) -> Result<bool> {
    match engine.commit(batch, Durability::Synced) {
        Err(Error::Full(_)) => Ok(false),
        outcome => outcome.map(|()| true),
    }
}

/// Stores the leases' remaining times, in milliseconds. With whole seconds, a program that runs for less than
/// a second would either never age its leases, or end them early.
pub(crate) fn store_lease_times(
    engine: &dyn Engine,
    revision: i64,
    remaining_ms: &[(LeaseId, u64)],
) -> Result<()> {
    if remaining_ms.is_empty() {
        return Ok(());
    }
    let pairs = encode(&remaining_ms[..remaining_ms.len().min(LEASES_MAX)]);
    let record = [&revision.to_be_bytes(), &pairs[..]].concat();
    engine.commit(Batch::new().put(Table::Meta, LEASE_TIMES, record), Durability::Synced)
}

/// Reads the times of the last close, and deletes them: renewals write nothing, so after a crash they would
/// be too short.
///
/// The times are ignored if the revision has changed, since a program that does not maintain them has then
/// run. They are also ignored if the engine is too full to delete them, since the first expiry would stop the
/// database.
pub(crate) fn take_lease_times(engine: &dyn Engine, revision: i64) -> Result<Vec<(LeaseId, u64)>> {
    let Some(record) = engine.get(Table::Meta, LEASE_TIMES)? else { return Ok(Vec::new()) };
    let is_deleted = commit_unless_full(engine, Batch::new().delete(Table::Meta, LEASE_TIMES))?;
    Ok(record.strip_prefix(&revision.to_be_bytes()).filter(|_| is_deleted).map(decode).unwrap_or_default())
}

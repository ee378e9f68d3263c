//! Looks up many keys in one consistent view.
//!
//! RocksDB reads the blocks of different files one after another. Once a store outgrows the page cache, each key
//! then costs a wait for the disk, although the disk could serve many at once. So a lookup that is slow
//! continues on several threads.

use crate::{
    error::engine,
    shared::{Shared, full_key},
};
use oxetcd_storage::{Result, Table, VisitFound};
use rocksdb::{DEFAULT_COLUMN_FAMILY_NAME, ReadOptions};
use std::{
    thread,
    time::{Duration, Instant},
};

/// The keys that one thread reads at a time: few enough to stop early, enough to share their blocks.
const GROUP_KEYS: usize = 16;
/// The groups that are read at once while the lookup waits for the disk.
const THREADS: usize = 8;
/// A group that takes longer has waited for the disk. From the page cache it takes a third of this.
const SLOW_GROUP: Duration = Duration::from_millis(1);

pub(crate) fn get_many(
    shared: &Shared,
    table: Table,
    keys: &[&[u8]],
    visit: &mut VisitFound<'_>,
) -> Result<()> {
    let db = &shared.db;
    let snapshot = db.snapshot();
    let mut options = ReadOptions::default();
    options.set_snapshot(&snapshot);
    let read = |group: &[&[u8]]| -> Result<_> {
        let family =
            db.cf_handle(DEFAULT_COLUMN_FAMILY_NAME).ok_or_else(|| engine("has no default column family"))?;
        let keys: Vec<_> = group.iter().map(|key| full_key(table, key)).collect();
        Ok(db.batched_multi_get_cf_opt(family, &keys, false, &options))
    };
    let mut at = 0;
    let mut threads = 1;
    while at < keys.len() {
        let began = Instant::now();
        let mut groups = keys[at..].chunks(GROUP_KEYS).take(threads);
        let found = thread::scope(|scope| -> Result<_> {
            let own = groups.next().unwrap_or_default();
            let spawn = |group| (group, thread::Builder::new().spawn_scoped(scope, move || read(group)));
            let others: Vec<_> = groups.map(spawn).collect();
            let mut found = read(own)?;
            for (group, helper) in others {
                // A group whose thread could not be started is read here.
                found.extend(
                    helper.ok().and_then(|helper| helper.join().ok()).unwrap_or_else(|| read(group))?,
                );
            }
            Ok(found)
        })?;
        threads = if began.elapsed() > SLOW_GROUP { THREADS } else { 1 };
        for value in found {
            if visit(at, value.map_err(|error| shared.failed(error))?.as_deref()).is_break() {
                return Ok(());
            }
            at += 1;
        }
    }
    Ok(())
}

//! The index cache's file, with repaired checksums, beside a fixed database. The store that it opens is read,
//! written and compacted.

use crate::MemoryBound;
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use oxetcd_datadir::index_cache::IndexCache;
use oxetcd_mvcc::{NoLeases, Progress, Result, Store};
use oxetcd_storage::{Buffer, Durability, Engine, Table};
use oxetcd_storage_bolt::Bolt;
use std::{fs, ops::ControlFlow, sync::Arc};
use tempfile::TempDir;

/// The heap limit. A frame is allocated before it is read, and keys share their prefixes in the file.
pub const MEMORY: MemoryBound = MemoryBound { factor: 4096, constant_kib: 20 << 10 };

const TOKEN: u128 = 7;

thread_local! {
    /// No run commits to it.
    static DATABASE: (Arc<Bolt>, TempDir) = database().expect("the directory is writable");
}

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    DATABASE.with(|(engine, dir)| MEMORY.check(input, |input| parse(input, engine, dir)))
}

fn database() -> Result<(Arc<Bolt>, TempDir)> {
    let dir = tempfile::tempdir().expect("there is a temporary directory");
    fs::create_dir(dir.path().join("member")).expect("the directory is writable");
    let engine = Arc::new(Bolt::open(dir.path().join("db"))?);
    let (store, _) = Store::open(Arc::new(Buffer::new(engine.clone())), &mut |_, _| {})?;
    write(&store)?;
    write(&store)?;
    store.buffer().commit(Durability::Buffered)?;
    engine.resumable().expect("bolt has tokens").set_token(Some(TOKEN))?;
    Ok((engine, dir))
}

fn write(store: &Store) -> Result<()> {
    let step = store.buffer().begin();
    for key in ["ka", "kb"] {
        store.apply_put(&step, &PutRequest::new(key, "v"), &mut NoLeases)?;
    }
    store.apply_delete_range(&step, &DeleteRangeRequest::prefix("kb"), &mut NoLeases).map(drop)
}

fn parse(input: &[u8], engine: &Arc<Bolt>, dir: &TempDir) -> bool {
    fs::write(dir.path().join("member/index-cache"), repaired(input)).expect("the directory is writable");
    let buffer = Arc::new(Buffer::new(engine.clone()));
    let mut cache = IndexCache::of(dir.path());
    let (store, _) = cache.open_store(buffer.clone(), &mut |_, _| {}).expect("a bad cache is no error");
    cache.remove();
    let Some(mut check) = cache.take_check() else { return false };
    let scanned = buffer.scan(Table::Key, b"", None, &mut |rev_key, record| {
        check.add(rev_key, record).expect("the records are sound");
        ControlFlow::Continue(())
    });
    scanned.expect("the database is sound");
    // A member serves before the check has ended.
    serve(&store).is_ok() && check.finish().is_ok()
}

fn serve(store: &Store) -> Result<()> {
    for revision in 0..8 {
        let _ = store.range(&RangeRequest { revision, ..RangeRequest::prefix("k") });
    }
    write(store)?;
    store.hash_kv(0)?;
    let mut compaction = store.compact(&store.buffer().begin(), store.revision())?;
    while compaction.run_batch(100)? != Progress::Done {}
    Ok(())
}

/// Recomputes the checksums of all complete frames.
fn repaired(input: &[u8]) -> Vec<u8> {
    let mut file = input.to_vec();
    let mut crc = crc32c::crc32c(b"oxetcd index cache 1");
    let mut rest = &mut file[..];
    while let Some(&[_, length @ ..]) = rest.first_chunk::<5>()
        && let Some(frame) = rest.split_off_mut(..5 + u32::from_le_bytes(length) as usize)
        && let Some(sum) = rest.split_off_mut(..4)
    {
        crc = crc32c::crc32c_append(crc, frame);
        sum.copy_from_slice(&crc.to_le_bytes());
    }
    file
}

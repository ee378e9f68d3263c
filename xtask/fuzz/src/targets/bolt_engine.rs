//! bbolt files opened as the storage engine, read and committed to, with repaired checksums.

use super::bolt_reader::repaired;
use crate::MemoryBound;
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::{Bolt, Reader};
use std::ops::ControlFlow;

/// The heap limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 32, constant_kib: 4096 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let dir = tempfile::tempdir().expect("there is a temporary directory");
    let path = dir.path().join("db");
    let file = repaired(input);
    std::fs::write(&path, &file).expect("the directory is writable");
    let Ok(engine) = Bolt::open(&path) else { return false };
    let _ = engine.size();
    let mut batch = Batch::new();
    for table in Table::ALL {
        let mut seen = 0;
        let _ = engine.scan(table, b"", None, &mut |key, _| {
            seen += 1;
            if seen % 4 != 0 {
                batch.delete(table, key.to_vec());
            }
            ControlFlow::Continue(())
        });
        let _ = engine.get(table, b"new");
    }
    if engine.commit(batch.put(Table::Key, "new", "value"), Durability::Buffered).is_err() {
        return false;
    }
    let found = engine.get(Table::Key, b"new").ok().flatten();
    drop(engine);
    if Reader::new(file).and_then(|reader| reader.check()).is_ok() {
        assert_eq!(found.as_deref(), Some(&b"value"[..]));
        Reader::open(&path).and_then(|reader| reader.check()).expect("a commit keeps a sound file sound");
    }
    true
}

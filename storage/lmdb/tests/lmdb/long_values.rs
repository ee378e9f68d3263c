//! Values longer than a page are stored in pieces. They must read back whole, fit into fragmented free space,
//! and be readable in older files that store them unsplit.

use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_lmdb::{Lmdb, Options};
use std::{collections::BTreeMap, ops::ControlFlow};

const MIB: u64 = 1 << 20;

fn key(n: u64) -> Vec<u8> {
    n.to_be_bytes().to_vec()
}

fn fill(range: std::ops::Range<u64>, value_bytes: usize) -> Batch {
    let mut batch = Batch::new();
    for n in range {
        _ = batch.put(Table::Key, key(n), vec![n as u8; value_bytes]);
    }
    batch
}

fn count(engine: &dyn Engine) -> u64 {
    let mut count = 0;
    let visit = &mut |_: &[u8], _: &[u8]| {
        count += 1;
        ControlFlow::Continue(())
    };
    engine.scan(Table::Key, b"", None, visit).unwrap();
    count
}

/// The value bytes that fit into one page.
const PIECE: usize = 4080;

#[test]
fn long_values_of_every_size_round_trip() {
    let dir = tempfile::tempdir().unwrap();
    let mut engine = Lmdb::open(dir.path(), Options::default()).unwrap();
    let mut model = BTreeMap::new();
    let lengths = [PIECE - 1, PIECE, PIECE + 1, 2 * PIECE, 2 * PIECE + 1, 5 * PIECE, 0, 1 << 20, 3 * PIECE];
    // Keys long enough that there is no room for a piece's number, and one that begins with another.
    let keys = [&[7; 3][..], &[7; 4], &[8; 17], &[9; 504], &[9; 505], &[9; 510], &[9; 511], &[9; 600]];
    for round in 0..lengths.len() {
        let mut batch = Batch::new();
        for (number, key) in keys.iter().enumerate() {
            for table in [Table::Meta, Table::Key, Table::Cluster] {
                let len = lengths[(round + number) % lengths.len()];
                if (round + number) % 4 == 3 {
                    batch.delete(table, key.to_vec());
                    model.remove(&(table, key.to_vec()));
                } else {
                    let value: Vec<u8> = (0..len).map(|at| (at / 251 + at + round) as u8).collect();
                    batch.put(table, key.to_vec(), value.clone());
                    model.insert((table, key.to_vec()), value);
                }
            }
        }
        engine.commit(&batch, Durability::Synced).unwrap();
        match round % 3 {
            0 => {}
            1 => engine.defragment().unwrap(),
            _ => {
                drop(engine);
                engine = Lmdb::open(dir.path(), Options::default()).unwrap();
            }
        }
        let mut found = BTreeMap::new();
        for table in Table::ALL {
            let visit = &mut |key: &[u8], value: &[u8]| {
                found.insert((table, key.to_vec()), value.to_vec());
                ControlFlow::Continue(())
            };
            engine.scan(table, b"", None, visit).unwrap();
        }
        assert!(found == model, "round {round}");
        for ((table, key), value) in &model {
            assert!(engine.get(*table, key).unwrap().as_deref() == Some(&value[..]), "round {round}");
        }
    }
    let mut batch = Batch::new();
    for (table, key) in model.keys() {
        _ = batch.delete(*table, key.clone());
    }
    engine.commit(&batch, Durability::Synced).unwrap();
    assert!(engine.size().unwrap().in_use_bytes < MIB / 4, "nothing of them is left");
}

#[test]
fn long_values_reuse_fragmented_space() {
    let dir = tempfile::tempdir().unwrap();
    let engine = Lmdb::open(dir.path(), Options::default()).unwrap();
    engine.commit(&fill(0..8000, 3000), Durability::Synced).unwrap();
    let mut batch = Batch::new();
    for n in (0..8000).step_by(2) {
        _ = batch.delete(Table::Key, key(n));
    }
    engine.commit(&batch, Durability::Synced).unwrap();
    engine.commit(&fill(8000..8001, 10), Durability::Synced).unwrap();
    let before = engine.size().unwrap().total_bytes;
    for n in 8001..8011 {
        engine.commit(&fill(n..n + 1, MIB as usize), Durability::Synced).unwrap();
    }
    let after = engine.size().unwrap().total_bytes;
    assert!(after < before + MIB, "{before} grew to {after}, though there was room");
}

#[test]
fn old_files_with_unchunked_values_stay_usable() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Lmdb::open(dir.path(), Options::default()).unwrap();
    open().commit(&fill(0..10, 10), Durability::Synced).unwrap();
    {
        // Write long values whole, as earlier releases did.
        let mut env = lmdb::Environment::new();
        let env = env.set_flags(lmdb::EnvironmentFlags::NO_SUB_DIR).set_max_dbs(12).set_map_size(64 << 20);
        let env = env.open(&dir.path().join("data.1.mdb")).unwrap();
        let table = env.open_db(Some("key")).unwrap();
        let mut txn = env.begin_rw_txn().unwrap();
        for n in 10..20 {
            txn.put(table, &key(n), &[n as u8; 5 * PIECE], lmdb::WriteFlags::empty()).unwrap();
        }
        lmdb::Transaction::commit(txn).unwrap();
    }
    let check = |engine: &Lmdb, n: u64| {
        assert!(engine.get(Table::Key, &key(n)).unwrap().as_deref() == Some(&[n as u8; 5 * PIECE][..]));
    };
    let engine = open();
    for n in 10..20 {
        check(&engine, n);
    }
    assert_eq!(count(&engine), 20);
    engine.commit(&fill(15..25, 5 * PIECE), Durability::Synced).unwrap();
    engine.defragment().unwrap();
    drop(engine);
    let engine = open();
    for n in 10..25 {
        check(&engine, n);
    }
    assert_eq!(count(&engine), 25);
}

//! `.snap` files, as they are and with a repaired checksum, and the v2 tree that they hold as JSON.
//!
//! The input is also read as a bare tree, where a mutation can change lengths without breaking the envelope.

use crate::MemoryBound;
use oxetcd_consensus::{
    Disk, SnapStore,
    disk::{MemDisk, Open},
    snappb,
};
use oxetcd_v2::Tree;
use prost::Message;
use std::{path::Path, sync::Arc};

/// The heap limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 256, constant_kib: 1024 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, |input| load(input) || load(&repaired(input)) || recover(input))
}

fn repaired(input: &[u8]) -> Vec<u8> {
    let mut file = snappb::Snapshot::decode(input).unwrap_or_default();
    file.crc = Some(crc32c::crc32c(file.data()));
    file.encode_to_vec()
}

fn load(bytes: &[u8]) -> bool {
    let disk = Arc::new(MemDisk::new());
    let dir = Path::new("/snap");
    disk.create_dir(dir).expect("the disk is healthy");
    let file = disk.open(&dir.join("0000000000000001-0000000000000001.snap"), Open::Create);
    file.and_then(|mut file| file.write_at(bytes, 0)).expect("the disk is healthy");
    let Ok(Some(snapshot)) = SnapStore::new(disk, dir).load_newest(None) else { return false };
    recover(snapshot.data())
}

fn recover(json: &[u8]) -> bool {
    let _ = oxetcd_v2::membership_files(json);
    let Ok(mut tree) = Tree::from_snapshot(json) else { return false };
    if let Ok(saved) = tree.to_snapshot(None) {
        let again = Tree::from_snapshot(saved.as_bytes()).expect("a saved tree can be recovered");
        assert_eq!(again.index(), tree.index());
    }
    tree.records();
    tree.expire(i64::MAX);
    true
}

//! Damage to a member's files, and where those files are afterwards.

use crate::harness::{cluster::Cluster, network::Index};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// Digests of the database and the WAL's segments, by file name.
pub(super) type Digests = BTreeMap<String, Vec<u8>>;

/// The parent of a member's `snap` and `wal`.
pub(super) fn member_dir(cluster: &mut Cluster, index: Index) -> PathBuf {
    cluster.member(index).data_dir().join("member")
}

/// The digests of the files in `dir/snap` and `dir/wal`.
pub(super) fn digests(dir: &Path) -> Digests {
    let files = ["snap", "wal"].into_iter().flat_map(|name| fs::read_dir(dir.join(name)).expect("a folder"));
    let mut digests = Digests::new();
    for file in files.map(|file| file.expect("readable")) {
        let name = file.file_name().to_string_lossy().into_owned();
        if name == "db" || Path::new(&name).extension().is_some_and(|extension| extension == "wal") {
            digests.insert(name, Sha256::digest(fs::read(file.path()).expect("read")).to_vec());
        }
    }
    assert!(digests.len() >= 2, "{} lacks a database or a WAL", dir.display());
    digests
}

/// Kills a member, and overwrites both meta pages of its database. Returns the digests after that.
pub(super) fn damage(cluster: &mut Cluster, index: Index) -> Digests {
    cluster.kill(index);
    let dir = member_dir(cluster, index);
    let database = File::options().write(true).open(dir.join("snap/db")).expect("opened");
    database.write_all_at(&[0xa5; 8192], 0).expect("written");
    digests(&dir)
}

/// The directories of data that a member has set aside.
pub(super) fn copies(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a folder").map(|entry| entry.expect("readable"));
    let copies = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("set-aside-"));
    copies.map(|entry| entry.path()).collect()
}

/// The data is where it was, unchanged.
pub(super) fn assert_in_place(dir: &Path, expected: &Digests) {
    assert_eq!(copies(dir), [] as [PathBuf; 0]);
    assert_eq!(&digests(dir), expected);
}

/// The data is in the only copy, unchanged.
pub(super) fn assert_set_aside(dir: &Path, expected: &Digests) {
    assert_eq!(copies(dir), [dir.join("set-aside-1")]);
    assert_eq!(&digests(&dir.join("set-aside-1")), expected);
}

//! Rebuilds the v2 tree of an etcd 3.4 or 3.5 member from its files.
//!
//! Such a member keeps the tree in memory. On disk are a copy in the newest `.snap` file and the later
//! requests in the WAL. Nothing is modified, so the member can be started again afterwards.

use crate::{
    DatadirError,
    members::{Membership, RaftFiles},
};
use oxetcd_consensus::{OsDisk, Replay, internal::WalEntries};
use oxetcd_fs::DataDir;
use oxetcd_machine::{v2_is_for_tree, v2_request};
use oxetcd_v2::Tree;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

/// The methods of v2 requests that change keys.
const WRITES: [&str; 3] = ["PUT", "POST", "DELETE"];

/// Reads the v2 tree of a stopped member, and counts its writes after the stored commit index. `wal_dir`
/// overrides the default WAL directory.
///
/// That index is stored lazily, so the last writes of a killed member follow it although they were
/// acknowledged. The tree therefore includes them.
///
/// # Errors
/// When the WAL is locked, or files are damaged or missing.
pub fn load_v2_tree(data_dir: &Path, wal_dir: Option<&Path>) -> Result<(Tree, usize), DatadirError> {
    let (wal_dir, replay, entries) = read_log(data_dir, wal_dir)?;
    let commit = replay.hard_state.commit().max(replay.start.index());
    let last = entries.last_index().unwrap_or(commit);
    let mut unconfirmed = 0;
    for entry in entries.read(commit + 1..=last) {
        let data = entry?.data.filter(v2_is_for_tree);
        let request = data.as_ref().and_then(v2_request);
        unconfirmed += usize::from(request.is_some_and(|request| WRITES.contains(&request.method())));
    }
    Ok((until(&replay, &DataDir::at(data_dir).snap(), &wal_dir, last)?, unconfirmed))
}

fn read_log(data_dir: &Path, wal_dir: Option<&Path>) -> Result<(PathBuf, Replay, WalEntries), DatadirError> {
    let wal_dir = DataDir::at(data_dir).wal(wal_dir);
    if let Err(source) = wal_dir.metadata() {
        return Err(DatadirError::Stat { path: wal_dir, source });
    }
    let (replay, entries) = WalEntries::open(Arc::new(OsDisk), &wal_dir)?;
    Ok((wal_dir, replay, entries))
}

/// The tree after entry `last` of a log that starts at a snapshot in `snap_dir`.
///
/// # Errors
/// When the snapshot is damaged or missing, and the WAL does not reach back to an older one.
pub(crate) fn until(
    replay: &Replay,
    snap_dir: &Path,
    wal_dir: &Path,
    last: u64,
) -> Result<Tree, DatadirError> {
    let entries = WalEntries::after(Arc::new(OsDisk), wal_dir, &replay.start)?;
    let files =
        RaftFiles { log: &replay.clone().into(), entries: Some(&entries), snap_dir, wal_dir: Some(wal_dir) };
    Ok(files.replay(last, &Membership::default(), |_| true)?.unwrap_or_default().tree)
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::etcdserverpb::Request;
    use oxetcd_consensus::Wal;
    use oxetcd_consensus::{
        Disk, SnapStore, WalOptions,
        driver::snapshot_record,
        raftpb::{ConfState, Entry, HardState, Snapshot, SnapshotMetadata},
        walpb,
    };
    use prost::Message as _;

    fn put(index: u64, key: &str, value: &str) -> Entry {
        let request = Request {
            id: Some(index),
            method: Some("PUT".to_owned()),
            path: Some(format!("/1/{key}")),
            val: Some(value.to_owned()),
            ..Request::default()
        };
        let data = Some(request.encode_to_vec().into());
        Entry { term: Some(1), index: Some(index), data, ..Entry::default() }
    }

    fn append(wal: &mut Wal, entries: &[Entry], commit: u64) {
        let state = HardState { term: Some(1), vote: Some(1), commit: Some(commit) };
        wal.append(entries, Some(&state), true).expect("the disk is fine");
    }

    fn found(dir: &Path) -> Vec<(String, Option<String>)> {
        let (tree, _) = load_v2_tree(dir, None).expect("it can be read");
        tree.files("/1").into_iter().map(|file| (file.path, file.value)).collect()
    }

    #[test]
    fn tree_is_rebuilt_from_snapshot_and_logged_entries() {
        let dir = tempfile::tempdir().expect("a directory");
        let wal_dir = dir.path().join("member/wal");
        let snap_dir = dir.path().join("member/snap");
        std::fs::create_dir_all(&snap_dir).expect("a directory");
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let mut wal = Wal::create(disk.clone(), &wal_dir, b"", WalOptions::default()).expect("a log");
        let first = [put(1, "a", "1"), put(2, "d/b", "2"), put(3, "c", "not yet")];
        append(&mut wal, &first, 2);
        let pair = |key: &str, value: &str| (format!("/1/{key}"), Some(value.to_owned()));
        drop(wal);
        assert_eq!(found(dir.path()), [pair("a", "1"), pair("c", "not yet"), pair("d/b", "2")]);
        let (logged, unconfirmed) = load_v2_tree(dir.path(), None).expect("it can be read");
        assert_eq!((logged.files("/1").len(), unconfirmed), (3, 1), "a killed member's last write");

        // A snapshot after the second entry; the third is overwritten, and a fourth appended.
        let mut tree = Tree::default();
        for entry in &first[..2] {
            let request = entry.data.as_ref().and_then(v2_request).expect("a request");
            tree.apply(&request).expect("it is done");
        }
        let snapshot = Snapshot {
            data: Some(tree.to_snapshot(None).expect("a tree").into()),
            metadata: Some(SnapshotMetadata {
                conf_state: Some(ConfState { voters: vec![1], ..Default::default() }),
                index: Some(2),
                term: Some(1),
            }),
        };
        SnapStore::new(disk.clone(), &snap_dir).save(&snapshot).expect("the disk is fine");
        let (mut wal, _) = Wal::open_newest(disk, &wal_dir, WalOptions::default()).expect("a log");
        wal.save_snapshot(&snapshot_record(&snapshot)).expect("the disk is fine");
        append(&mut wal, &[put(3, "a", "3"), put(4, "_hidden", "4")], 4);
        drop(wal);
        let expected = [pair("_hidden", "4"), pair("a", "3"), pair("d/b", "2")];
        assert_eq!(found(dir.path()), expected);
        std::fs::remove_dir_all(&snap_dir).expect("it is there");
        // The log still begins with its first entry.
        assert_eq!(found(dir.path()), expected);
        // Replaying the log cannot reach a snapshot that was received from a leader.
        let (mut wal, _) =
            Wal::open_newest(Arc::new(OsDisk), &wal_dir, WalOptions::default()).expect("a log");
        let received = walpb::Snapshot { index: Some(9), ..snapshot_record(&snapshot) };
        wal.save_snapshot(&received).and_then(|()| wal.close()).expect("the disk is fine");
        assert!(load_v2_tree(dir.path(), None).is_err_and(|error| error.to_string().contains(".snap")));
    }
}

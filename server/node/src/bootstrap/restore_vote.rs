//! The file `member/restored`, which holds this member's vote on [the revision after a restore](oxetcd_gate::restore).
//!
//! `etcdutl` leaves that file empty. It stays after the decision, so that a member which is restored much later
//! still learns the decision, and needs no copy of the leader's database.

use super::Booted;
use oxetcd_datadir::Marker;
use oxetcd_gate::{
    boot::is_fresh,
    restore::{Decision, Vote},
};
use oxetcd_machine::ClusterId;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// What identifies a restore. Members that differ in it are outsiders to each other.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Restore {
    pub(crate) cluster_id: ClusterId,
    /// The index of the snapshot with which the restored log begins.
    pub(crate) index: u64,
    /// The revision that `etcdutl` has given the data.
    pub(crate) provisional: i64,
}

/// The content of the file.
#[derive(Serialize, Deserialize)]
pub(crate) struct Stored {
    pub(crate) restore: Restore,
    pub(crate) vote: Vote,
}

impl Stored {
    /// Reads the file in `snap_dir`. If it is still empty, `booted` has the data that `etcdutl` has written.
    pub(crate) fn load(snap_dir: &Path, booted: &Booted) -> Option<Stored> {
        if let Ok(stored) = serde_json::from_str::<Stored>(&Marker::Restored.note(snap_dir)?) {
            return Some(stored);
        }
        let provisional = booted.machine.store().bump_revision()?;
        let restore = Restore { cluster_id: booted.cluster_id, index: booted.snapshots.index, provisional };
        Some(Stored { restore, vote: Vote::default() })
    }
}

/// The revision of the member in `snap_dir`, if that is still provisional, so that no client has seen it here.
pub(super) fn provisional_revision(snap_dir: &Path, booted: &Booted) -> Option<i64> {
    let Stored { restore, vote } = Stored::load(snap_dir, booted)?;
    let is_unchanged =
        is_fresh(booted.node.term()) && booted.machine.store().revision() == restore.provisional;
    (is_unchanged && vote.chosen != Some(Decision::Keep)).then_some(restore.provisional)
}

//! Why a data directory of etcd is not taken over.

use super::Mismatch;
use crate::DatadirError;
use oxetcd_machine::MemberId;

/// Why the membership cannot be established.
#[derive(Debug, thiserror::Error)]
pub enum EstablishError {
    /// The engine failed.
    #[error(transparent)]
    Storage(#[from] oxetcd_storage::Error),
    /// A record is damaged.
    #[error(transparent)]
    Files(#[from] DatadirError),
    /// The takeover is refused, and the directory stays usable by etcd.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

const REPLACE: &str = "If the other members have a quorum, replace this one instead: `etcdctl member remove`, `etcdctl member add`, \
     and a start with a new data dir and --initial-cluster-state=existing";
const SNAPSHOTS: &str = "make every member start from a new raft snapshot: restart it with --snapshot-count=1, write a key, and restart it \
     again without that flag";
const RESTORE: &str = "run `etcdctl snapshot save`, stop all members, and make their new data dirs with `etcdutl snapshot restore`";

/// A state left by etcd that oxetcd cannot reconcile or serve. This is not damage: the data may be intact.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// The member list and raft's configuration disagree.
    #[error("{0}. Start etcd on this data dir again, and {way_out}", way_out = way_out(.0))]
    Mismatch(Mismatch),
    /// The log does not show a member's role.
    #[error(
        "member {0:x} got new peer URLs as a learner, and releases of etcd 3.5 disagree on its role since. Start etcd on this data dir \
         again, and {SNAPSHOTS}"
    )]
    UpdatedLearner(MemberId),
    /// No snapshot file gives the v2 store.
    #[error(
        "etcd 3.5 keeps its members and v2 keys in the .snap files, and none that the log continues is usable: {0}. Put the file \
         back from a copy. {REPLACE}. Otherwise `etcdutl snapshot restore --skip-hash-check DATA_DIR/member/snap/db` makes a new data \
         dir, without the v2 keys"
    )]
    NoSnapshot(String),
    /// A user or role has a name that clients could not send.
    #[error(
        "the name of the {kind} \"{name}\" is not UTF-8, which oxetcd, like etcd 3.7, does not accept from clients. Start etcd on this \
         data dir again, create the {kind} under another name, and delete this one"
    )]
    Name {
        /// `user` or `role`.
        kind: &'static str,
        /// The name, with escapes.
        name: String,
    },
}

fn way_out(mismatch: &Mismatch) -> String {
    match mismatch.surplus() {
        // etcd 3.6 panics if it removes a member that the v2 store which it started from lacks.
        Some(ids) => format!(
            "{SNAPSHOTS}. Only then, or etcd 3.6 crashes, run `etcdctl member remove` at this member for {ids}: here they do not vote. \
             If one of them is a running voter, or that fails, {RESTORE}"
        ),
        None => format!("{RESTORE}. {REPLACE}"),
    }
}

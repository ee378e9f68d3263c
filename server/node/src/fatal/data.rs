//! Errors in a member's own files.

use crate::{
    FatalError,
    advice::{DAMAGED_DATABASE, DAMAGED_LOG, replace_member},
};
use oxetcd_consensus::WalError;
use oxetcd_datadir::{DatadirError, members::Refusal};
use oxetcd_gotext::os::error_text;
use oxetcd_machine::MemberId;
use std::{io, path::PathBuf};

/// Why the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each message explains its variant and fields")]
pub enum DataError {
    #[error(transparent)]
    Files(DatadirError),
    #[error("cannot access data directory: mkdir {}: {}", dir.display(), error_text(source))]
    CreateDir { dir: PathBuf, source: io::Error },
    #[error("cannot clean up {}: {source}", dir.display())]
    CleanUp { dir: PathBuf, source: io::Error },
    #[error("cannot store the vote on the restored revision in {}: {source}", path.display())]
    Vote { path: PathBuf, source: io::Error },
    #[error(
        "the data dir {} is in use: another process, of this program or of etcd, has locked {}",
        dir.display(), locked.display()
    )]
    InUse { dir: PathBuf, locked: PathBuf },
    #[error("cannot create the write-ahead log in {}: {source}", dir.display())]
    CreateWal { dir: PathBuf, source: WalError },
    #[error("cannot open the write-ahead log in {}: {source}", dir.display())]
    OpenWal { dir: PathBuf, source: WalError },
    #[error("the write-ahead log in {} has invalid metadata: {source}", dir.display())]
    WalMetadata { dir: PathBuf, source: prost::DecodeError },
    #[error(
        "the engine holds data, but there is no write-ahead log in {}: refusing to start a new one", dir.display()
    )]
    WalMissing { dir: PathBuf },
    #[error(
        "the engine has applied entry {applied}, but the write-ahead log in {} ends at {last}: the log has lost its end, \
         or they do not belong together (check --wal-dir). A forced start cannot help, because its adjusted commit index \
         is ahead of the last WAL entry. {DAMAGED_LOG}",
        dir.display()
    )]
    WalBehindEngine { dir: PathBuf, applied: u64, last: u64 },
    #[error(
        "the engine holds the data of another cluster: member {id:x} of the write-ahead log in {} is not in it",
        wal_dir.display()
    )]
    OtherCluster { id: MemberId, wal_dir: PathBuf },
    #[error(
        "the data dir has layout version {version:?}, this program knows up to 3.7. To convert data of etcd 3.8, such as \
         a restored backup, run that release's `etcdutl migrate --data-dir DIR --target-version 3.7`. If etcd 3.8 still \
         runs the cluster, run `etcdctl downgrade enable 3.7` instead"
    )]
    StorageVersion { version: String },
    #[error(
        "neither the write-ahead log nor the database names a voting member: the data dir is incomplete. Restore it from \
         a snapshot file (`etcdutl snapshot restore`)"
    )]
    NoVoters,
    #[error(
        "the data is older than the log's snapshot at {index}: failed to find database snapshot file (snap: snapshot \
         file doesn't exist): {}", path.display()
    )]
    SnapshotMissing { index: u64, path: PathBuf },
    #[error("the snapshot at {index} cannot be restored: {source}")]
    SnapshotUnreadable { index: u64, source: Box<DatadirError> },
    #[error("{} is at index {applied}, but it came with the snapshot at {index}", path.display())]
    SnapshotBehind { path: PathBuf, applied: u64, index: u64 },
    #[error(transparent)]
    V2Store(#[from] oxetcd_v2::DecodeError),
    /// A read found the database damaged. The error itself goes to the client, so only its message is kept.
    #[error("member {id:x} cannot read its database: {message}. {}", replace_member(*id))]
    Damaged { id: MemberId, message: String },
    #[error("{} needs {needed} bytes of disk space, and the device has {free}", path.display())]
    ExportNoSpace { path: PathBuf, needed: u64, free: u64 },
    #[error("there was not enough time to write it")]
    ExportTimeout,
    #[error("cannot open the write-ahead log in {}: {source}. {DAMAGED_LOG}", dir.display())]
    WalDamaged { dir: PathBuf, source: WalError },
    #[error(
        "{} is damaged, or an older copy: it ends at entry {applied}, and the write-ahead log begins after {index} (failed \
         to find database snapshot file (snap: snapshot file doesn't exist): {}). {DAMAGED_DATABASE}",
        path.display(), snapshot.display()
    )]
    EngineBehindWal { path: PathBuf, applied: u64, index: u64, snapshot: PathBuf },
    #[error("cannot load the data in {}: {source}. {DAMAGED_DATABASE}", path.display())]
    Load { path: PathBuf, source: Box<FatalError> },
    #[error("{source}. The data stays in {}: to start on it, leave out --backend", path.display())]
    NotImported { path: PathBuf, source: Box<FatalError> },
    #[error("refusing to take over etcd's data, which is unchanged: {0}")]
    NotTakenOver(Box<Refusal>),
    #[error("the data dir was made by etcd's `backup` command: start it once with --force-new-cluster")]
    UnforcedBackup,
}

/// What is wrong with a log entry that should hold a membership change.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfChangeError {
    /// The entry is not a `ConfChange` message.
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
    /// The entry ends before the message.
    #[error("it is truncated")]
    Truncated,
    /// Its context does not describe a member.
    #[error(transparent)]
    Context(#[from] serde_json::Error),
    /// The message and its context name different members.
    #[error("it names member {0:x} and member {1:x}")]
    MemberMismatch(MemberId, MemberId),
}

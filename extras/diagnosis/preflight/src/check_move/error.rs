//! Errors that keep a dry run from starting, trying the takeover, or comparing hashes. None of them means
//! that the migration would fail.

use oxetcd_machine::MemberId;
use rustix::io::Errno;
use std::{
    io,
    path::{Path, PathBuf},
};

const FIND_PID: &str = "Run `etcd check-move --pid PID`, with the member's id from `pgrep -x etcd`.";

#[derive(Debug, thiserror::Error)]
pub(super) enum UsageError {
    #[error("flag needs an argument: {0}")]
    MissingValue(String),
    #[error("invalid value {1:?} for --{0}")]
    InvalidValue(&'static str, String),
    #[error("cannot read the password: {0}")]
    Prompt(#[from] io::Error),
    #[error("there is no process {0} in /proc. {FIND_PID}")]
    NoProcess(u32),
    #[error(
        "cannot read /proc/{pid}: {source}. Run `sudo etcd check-move --pid {pid}`; in a container, add the capability SYS_PTRACE."
    )]
    UnreadableProcess { pid: u32, source: io::Error },
    #[error("process {pid} ({name:?}) is not a running member of etcd. {FIND_PID}")]
    NotAMember { pid: u32, name: String },
    #[error(
        "process {pid} ({name:?}) embeds etcd, so its arguments are not the member's. Run `etcd check-move FILE` with etcd's \
             configuration file; that of k3s is /var/lib/rancher/k3s/server/db/etcd/config."
    )]
    Embedded { pid: u32, name: String },
    #[error(
        "a configuration file replaces all other settings. Run either `etcd check-move --pid PID` or `etcd check-move FILE`."
    )]
    PidAndFile,
    #[error("--pid takes one process id. Check one member at a time.")]
    SeveralPids,
    #[error(
        "--pid got no process id, so the member may be stopped. Start it, or run `etcd check-move` with its flags or its configuration file."
    )]
    NoPid,
    #[error(
        "{path} is {kind}, not a configuration file of etcd. {FIND_PID} For a stopped member, give its flags and export its variables."
    )]
    OtherFile { path: String, kind: &'static str },
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error(transparent)]
    Wal(#[from] oxetcd_consensus::WalError),
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("the scratch directory {} is within the member's own directories", .0.display())]
    ScratchInside(PathBuf),
    #[error("the copy needs {} MiB of disk space, and {} MiB are free", needed_bytes >> 20, free_bytes >> 20)]
    Space { needed_bytes: u64, free_bytes: u64 },
    #[error("the copy needs about {} MiB of memory, and {} MiB are free", needed_bytes >> 20, free_bytes >> 20)]
    Memory { needed_bytes: u64, free_bytes: u64 },
    #[error("the dry run has stopped, because the member's {0} was running out")]
    RunningOut(&'static str),
    #[error("the member's database has {} of its quota of {} MiB, and grows faster while it is read", size_bytes >> 20, quota_bytes >> 20)]
    Quota { size_bytes: u64, quota_bytes: u64 },
    #[error("the member's disk has {} MiB free, and its database grows faster while it is read", .0 >> 20)]
    MemberDisk(u64),
    #[error("etcd stalls while it hashes, so a store of this size is hashed only with --scan")]
    TooLarge,
    #[error("the member has compacted since the copy began")]
    Compacted,
    #[error("a learner gives no hash")]
    Learner,
    #[error("member {id:x} runs, but was not reached: {}", attempts.join("; "))]
    NotReached { id: MemberId, attempts: Vec<String> },
    #[error(transparent)]
    Tls(#[from] oxetcd_tls::TlsError),
    #[error(transparent)]
    Call(#[from] oxetcd_client::Error),
    #[error("the member has stopped answering")]
    Stalled(#[from] tokio::time::error::Elapsed),
    #[error("the member's database arrived damaged")]
    Checksum,
    #[error("in {0} attempts, the member's log never continued the database that it had sent")]
    NotContinued(usize),
    #[error("the member started while its files were copied")]
    Started,
    #[error("the data are already in oxetcd's engine {0}")]
    OtherEngine(&'static str),
    #[error("the process that opens the copy failed: {0}")]
    Opener(String),
    #[error(transparent)]
    System(#[from] io::Error),
}

impl Obstacle {
    pub(super) fn reading(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Obstacle::Read { path: path.to_owned(), source }
    }

    pub(super) fn writing(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Obstacle::Write { path: path.to_owned(), source }
    }

    /// Advice to the operator for this error.
    pub(super) fn step(&self) -> &'static str {
        use Obstacle::*;
        match self {
            Wal(_) | Read { .. } => {
                "Run check-move on the member's machine with --pid, or as its user, in its working directory and with all its settings."
            }
            Write { .. } | Opener(_) if mentions(&self.to_string(), &[Errno::FBIG]) => {
                "Run check-move with a higher `ulimit -f`."
            }
            Quota { .. } => {
                "Compact and defragment, or raise --quota-backend-bytes. Or run check-move when there are fewer writes, or while the member is stopped."
            }
            MemberDisk(_) => "Make room on the member's disk.",
            TooLarge => "Run check-move with --scan, at a time when members may stall.",
            Learner => "Run check-move on the voters too.",
            Write { .. } | ScratchInside(_) | Space { .. } => "Name another directory with --scratch-dir.",
            Memory { .. } | RunningOut(_) | Opener(_) => {
                "Run check-move with more memory, such as outside the member's container, and with a --scratch-dir on a disk with room."
            }
            NotReached { .. } | Tls(_) | Call(_) => {
                "Give this member's --endpoints, and the --cacert, --cert, --key or --user with which `etcdctl snapshot save` works. A member with --auto-tls needs --insecure-skip-tls-verify."
            }
            NotContinued(_) => {
                "If the cluster is idle, write a key. If it is busy, raise the member's --max-snapshots and --max-wals. Then run check-move again."
            }
            OtherEngine(_) => "Run check-move on a member that still runs etcd.",
            Stalled(_) | Checksum | Compacted | Started | System(_) => "Run check-move again.",
        }
    }
}

/// Whether `message` reports one of these errors of the system. Engines and TLS pass them on only as text.
pub(super) fn mentions(message: &str, errors: &[Errno]) -> bool {
    let message = message.to_lowercase();
    errors
        .iter()
        .any(|errno| message.contains(&oxetcd_gotext::os::error_text(&(*errno).into()).to_lowercase()))
}

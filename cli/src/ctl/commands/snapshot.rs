//! `snapshot`: saves a member's database to a file.

use super::{deprecated, expect_args, is_serializable};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    compression::Packer,
    ctl::{MAINTENANCE, Session, discovery::Targets, global},
    exit,
    go::{duration::GoDuration, os_error, words::human_bytes},
    offline::{
        restore,
        status::{self, Release},
    },
    progress, waiting,
};
use oxetcd_api::etcdserverpb::{MemberListRequest, StatusRequest};
use oxetcd_client::{Client, Error as ClientError, internal::Endpoint};
use oxetcd_fs::{ReplaceError, Replacement, SyncPace};
use oxetcd_storage_bolt::internal::checksum::{TRAILER_BYTES, Verdict, Verifier};
use std::{
    ffi::OsString,
    fs::{self, File},
    io,
    os::unix::ffi::OsStringExt as _,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, timeout, timeout_at};

/// How long a member gets to say whether it has a leader, and to finish an election.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
const STATUS_INTERVAL: Duration = Duration::from_millis(200);

static CONSISTENCY: Flag = Flag::text(
    "consistency",
    "l",
    "l: refuse a member that is cut off from its cluster; s: save its data, which may be stale",
)
.choices(&["l", "s"]);

const EXAMPLES: &str = "  etcdctl snapshot save backup.db
  etcdctl snapshot save --endpoints http://10.0.0.2:2379 etcd-$(date +%Y%m%d-%H%M%S).db";

pub(super) static SNAPSHOT: Command = Command {
    group: Some(MAINTENANCE),
    example: EXAMPLES,
    commands: &[&SAVE, &RESTORE, &STATUS],
    ..Command::new("snapshot", "Saves and inspects snapshots of a member's database")
};

static SAVE: Command = Command {
    usage: "<filename>",
    example: EXAMPLES,
    long: "Saves a snapshot of a member's database to a file. A name that ends in .zst or .gz gives a compressed file, which \
           all commands that take a snapshot read.",
    flags: &[&CONSISTENCY],
    run: Some(|invocation| Box::pin(save(invocation))),
    ..Command::new("save", "Saves a snapshot of a member's database to a file")
};

// As in etcd 3.5, these two accept the global flags and read no `ETCDCTL_` variables.
static RESTORE: Command = Command {
    example: "  etcdctl snapshot restore backup.db --data-dir restored",
    about: "Deprecated: use `etcdutl snapshot restore`. Restores a snapshot to a data directory",
    run: Some(|invocation| {
        deprecated("snapshot restore");
        Box::pin(restore::run(invocation))
    }),
    ..restore::RESTORE
};

static STATUS: Command = Command {
    usage: "<filename>",
    example: "  etcdctl snapshot status backup.db",
    long: "Verifies a snapshot, and prints its hash, latest revision, number of records and size as etcd 3.5 does.",
    run: Some(|invocation| {
        deprecated("snapshot status");
        Box::pin(status::run(invocation, Release::V3_5))
    }),
    ..Command::new(
        "status",
        "Deprecated: use `etcdutl snapshot status`. Shows a snapshot's hash, revision and size",
    )
};

/// Why a snapshot could not be saved, with etcdctl's messages.
#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error("snapshot must be requested to one selected node, not multiple [{}]", .0.join(" "))]
    MultipleEndpoints(Vec<String>),
    #[error("{0}")]
    Client(#[from] ClientError),
    #[error("could not open {path} (open {path}: {})", os_error(.source))]
    Open { path: PathBuf, source: io::Error },
    #[error("could not write snapshot: {0}")]
    Download(#[source] ClientError),
    #[error("could not write snapshot: write {path}: {}", os_error(.source))]
    Write { path: PathBuf, source: io::Error },
    #[error("sha256 checksum not found [bytes: {size}]")]
    MissingChecksum { size: u64 },
    #[error("the received snapshot differs from its sha256 checksum")]
    WrongChecksum,
    #[error(
        "this member has no leader, so its data may be older than {0}; save it to a new file, or pass --consistency=s"
    )]
    WouldReplace(PathBuf),
    #[error("this member has no leader, but {0} has one; save the snapshot there, or pass --consistency=s")]
    CutOff(String),
    #[error(transparent)]
    Replace(#[from] ReplaceError),
}

async fn save(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "snapshot save expects one argument <filename>")?;
    let path = PathBuf::from(OsString::from_vec(invocation.matches.args[0].clone()));
    let session = Session::begin_for(invocation, Targets::Each)?;
    // A download may take long, so only an explicit timeout applies.
    let limited = invocation.matches.is_set(&global::COMMAND_TIMEOUT);
    let deadline = session.deadline();
    let accepts_stale = is_serializable(&invocation.matches.text(&CONSISTENCY))?;
    let fetch = fetch(&session, limited, accepts_stale, &path);
    let fetched = match limited {
        true => {
            timeout_at(deadline, fetch).await.unwrap_or_else(|_| Err(ClientError::DeadlineExceeded.into()))
        }
        false => fetch.await,
    };
    let version = fetched.map_err(|message| Failure::new(exit::INTERRUPTED, message))?;
    if is_stream(&path) {
        // Standard output may be that very stream.
        tracing::info!(path = %path.display(), version, "snapshot written");
        return Ok(());
    }
    session.out.write(&[b"Snapshot saved at ", &invocation.matches.args[0][..], b"\n"].concat());
    if !version.is_empty() {
        session.out.line(format_args!("Server version {version}"));
    }
    Ok(())
}

/// Refuses a member without a leader if a better copy of the data may exist: in the file at `path`, or at a member
/// that has a leader. Otherwise the member may be the last survivor, which must be able to give a backup.
async fn refuse_stale(session: &Session, client: &Client, path: &Path) -> Result<(), SaveError> {
    // The download waits for a connection too, and reports what else is wrong with the member.
    let has_leader = async |client: &Client| {
        client.status(StatusRequest::default()).await.ok().map(|status| status.leader != 0)
    };
    if has_leader(client).await != Some(false) {
        return Ok(());
    }
    let elected = async {
        while has_leader(client).await != Some(true) {
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
    };
    if timeout(STATUS_TIMEOUT, elected).await.is_ok() {
        return Ok(());
    }
    if !is_stream(path) && fs::metadata(path).is_ok_and(|file| file.len() > 0) {
        return Err(SaveError::WouldReplace(path.to_owned()));
    }
    let list =
        client.with_timeout(STATUS_TIMEOUT).member_list(MemberListRequest { linearizable: false }).await;
    let own_id = list.as_ref().ok().and_then(|list| list.header).map(|header| header.member_id);
    let others = list.into_iter().flat_map(|list| list.members).filter(|member| Some(member.id) != own_id);
    let urls = others.flat_map(|member| member.client_ur_ls).collect();
    let urls = Endpoint::keep_encryption(session.endpoints(), urls, session.config().tls.is_some());
    let ask = async |url: String| {
        // Not through `connectivity`: that the others are down is expected, and no news for the user.
        let mut config = session.config().clone();
        config.endpoints = vec![url.clone()];
        let asked = async { has_leader(&Client::connect(config).await.ok()?).await };
        (timeout(STATUS_TIMEOUT, asked).await == Ok(Some(true))).then_some(url)
    };
    if let Some(url) = futures::future::join_all(urls.into_iter().map(ask)).await.into_iter().flatten().next()
    {
        return Err(SaveError::CutOff(url));
    }
    errln!(
        "Warning: no member that answers has a leader, so the snapshot may lack the last acknowledged writes"
    );
    Ok(())
}

/// Whether `path` is a pipe or a device, which is written in place instead of being replaced. That includes
/// `/dev/stdout` redirected to a file.
fn is_stream(path: &Path) -> bool {
    let of_system = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"]
        .iter()
        .any(|directory| path.starts_with(directory));
    fs::metadata(path).is_ok_and(|data| !data.is_dir() && (of_system || !data.is_file()))
}

/// Downloads to `PATH.part`, and renames that once it is complete and synced. A [stream](is_stream) is
/// written directly. Returns the server's version.
async fn fetch(
    session: &Session,
    limited: bool,
    accepts_stale: bool,
    path: &Path,
) -> Result<String, SaveError> {
    let [endpoint] = session.endpoints() else {
        return Err(SaveError::MultipleEndpoints(session.endpoints().to_vec()));
    };
    let client = session.connect_to(endpoint).await?;
    let downloader = if limited { client.with_deadline(session.deadline()) } else { client.clone() };
    let destination = Destination::open(path)?;
    if !accepts_stale {
        let what = format!("{endpoint} to send a snapshot; only --command-timeout limits this");
        waiting::explain(&what, refuse_stale(session, &downloader, path)).await?;
    }
    let start = Instant::now();
    tracing::info!(endpoint, "fetching snapshot");
    let (size, version) = download(&downloader, &destination, path).await?;
    let size = human_bytes(size);
    let took = GoDuration::from(start.elapsed()).to_string();
    tracing::info!(endpoint, size, took, "etcd-version" = version, "fetched snapshot");
    if let Destination::File(part) = destination {
        part.commit()?;
    }
    tracing::info!(path = %path.display(), "saved");
    Ok(version)
}

async fn download(
    client: &Client,
    destination: &Destination,
    name: &Path,
) -> Result<(u64, String), SaveError> {
    let what =
        format!("{} to send a snapshot; only --command-timeout limits this", client.endpoints().join(","));
    let mut chunks = waiting::explain(&what, client.snapshot()).await?;
    tracing::info!("opened snapshot stream; downloading");
    let mut size = 0;
    let mut version = None;
    let mut bar = None;
    let failed = |source| SaveError::Write { path: destination.path().to_owned(), source };
    let file = destination.file();
    let mut output = Packer::new(name, file).map_err(failed)?;
    let mut pace = SyncPace::default();
    let mut verifier = Verifier::default();
    loop {
        // As in etcdctl, any failure after the first chunk is reported as a write error.
        let chunk = chunks.next().await.map_err(|error| match version {
            None => SaveError::Client(error),
            Some(_) => SaveError::Download(error),
        })?;
        let Some(chunk) = chunk else {
            drop(bar);
            tracing::info!("completed snapshot read; closing");
            return match verifier.finish() {
                Verdict::Valid => {
                    output.finish().map(|_| (size, version.unwrap_or_default())).map_err(failed)
                }
                Verdict::Absent | Verdict::BadLength(_) => Err(SaveError::MissingChecksum { size }),
                Verdict::Mismatch { .. } => Err(SaveError::WrongChecksum),
            };
        };
        let length = chunk.blob.len() as u64;
        let total = chunk.remaining_bytes.saturating_add(length + TRAILER_BYTES);
        bar.get_or_insert_with(|| progress::known_bytes(total)).inc(length);
        output.write_all(&chunk.blob).map_err(failed)?;
        if let Destination::File(_) = destination {
            // The disk is often the member's own, so sync in small steps.
            pace.sync_if_due(chunk.blob.len(), || file.sync_data()).map_err(failed)?;
        }
        verifier.update(&chunk.blob);
        size += length;
        version.get_or_insert(chunk.version);
    }
}

/// The output of a download.
enum Destination {
    /// `PATH.part`, which is removed unless it is committed.
    File(Replacement),
    Stream(File, PathBuf),
}

impl Destination {
    fn open(path: &Path) -> Result<Self, SaveError> {
        if !is_stream(path) {
            let part = Replacement::begin_backup(path)?;
            tracing::info!(path = %part.temporary_path().display(), "created temporary db file");
            return Ok(Destination::File(part));
        }
        File::options()
            .write(true)
            .open(path)
            .map(|file| Destination::Stream(file, path.to_owned()))
            .map_err(|source| SaveError::Open { path: path.to_owned(), source })
    }

    fn file(&self) -> &File {
        match self {
            Destination::File(part) => part.file(),
            Destination::Stream(file, _) => file,
        }
    }

    fn path(&self) -> &Path {
        match self {
            Destination::File(part) => part.temporary_path(),
            Destination::Stream(_, path) => path,
        }
    }
}

//! etcdutl's offline commands that etcdctl keeps for scripts written for etcd 3.5.

pub(crate) mod defrag;
pub(crate) mod restore;
#[cfg(feature = "postgres")]
mod restore_datastore;
pub(crate) mod status;

use crate::{
    args::{Failure, Flag, Invocation, Kind},
    exit,
    go::os_error,
    print::{Format, Style},
    waiting,
};
use oxetcd_datadir::{DatadirError, FileEngine, Finding, Offline};
use oxetcd_mvcc::Store;
use oxetcd_storage::Buffer;
use oxetcd_storage_bolt::{Error as BoltError, Reader};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

pub(crate) static TIMEOUT: Flag =
    Flag::new("timeout", Kind::Duration, "10s", "how long to wait for a locked database (0 means forever)");
pub(crate) static WRITE_OUT: Flag =
    Flag::text("write-out", "simple", "output format (fields, json, protobuf, simple, table)")
        .short('w')
        .choices(&["fields", "json", "protobuf", "simple", "table"]);

/// Why a database or a data directory could not be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("stat {}: {}", .path.display(), os_error(.source))]
    Stat { path: PathBuf, source: io::Error },
    #[error("{0}")]
    Datadir(#[from] DatadirError),
    #[error("{0}")]
    Store(#[from] oxetcd_mvcc::Error),
    #[error(
        "{}: it has committed entry {committed}, but its log ends at {last}, so no start accepts it. {WITHOUT_LOG}",
        .data_dir.display()
    )]
    ShortLog { data_dir: PathBuf, committed: u64, last: u64 },
    #[error("{0}. This log may have lost acknowledged writes, so no start accepts it. {WITHOUT_LOG}")]
    DamagedLog(Box<DatadirError>),
    #[error(
        "this member's data were found corrupt, so use another member's or a backup. To use them anyway, delete {}", .finding.display()
    )]
    Corrupt { finding: PathBuf },
    #[error(
        "a majority of the voters had other data: either this member's data were found corrupt, or it has writes that the others \
         lack, because they were wiped, restored or rolled back. To use its data, delete {}", .finding.display()
    )]
    Diverged { finding: PathBuf },
}

/// How to recover a cluster if one member's log is unusable.
const WITHOUT_LOG: &str = "Compare the other members without it. To continue from its database instead, which may lack the \
                           last writes, see \"A damaged log\" in docs/recovery.md";

/// Refuses data that their member has found corrupt. They must not seed a new cluster, and a rewritten
/// database could no longer be checked against its index cache.
pub(crate) fn refuse_corrupt(snap_dir: &Path) -> Result<(), ReadError> {
    refuse_damaged(snap_dir)?;
    let finding = Finding::DiffersFromMajority.path(snap_dir);
    if finding.exists() { Err(ReadError::Diverged { finding }) } else { Ok(()) }
}

/// Refuses records that differ from their index cache or their checksum. Unlike a divergence from the majority, that
/// proves damage.
pub(crate) fn refuse_damaged(snap_dir: &Path) -> Result<(), ReadError> {
    let findings = [Finding::CacheMismatch, Finding::ChecksumMismatch].map(|finding| finding.path(snap_dir));
    findings
        .into_iter()
        .find(|finding| finding.exists())
        .map_or(Ok(()), |finding| Err(ReadError::Corrupt { finding }))
}

/// The metadata of `path`, with Go's error message.
pub(crate) fn stat(path: &Path) -> Result<fs::Metadata, ReadError> {
    fs::metadata(path).map_err(|source| ReadError::Stat { path: path.to_owned(), source })
}

/// Opens a database file, and tells a person if it has to `wait` for the lock.
pub(crate) fn open_reader(path: &Path, wait: Duration) -> Result<Reader, DatadirError> {
    match Reader::open(path) {
        Err(BoltError::InUse) => {
            waiting::announce_over_bar(format_args!(
                "{}, which a running member may have locked",
                path.display()
            ));
            oxetcd_datadir::open_reader(path, wait)
        }
        opened => opened.map_err(|source| DatadirError::opening(path, source)),
    }
}

/// Opens the keys in a database file, or in the data directory of a stopped member, for reading.
pub(crate) fn open_store(path: &Path, wait: Duration) -> Result<Store, ReadError> {
    let data = if stat(path)?.is_dir() {
        Offline::find_read_only(path, wait)?
    } else {
        Offline::File(path.to_owned())
    };
    let buffer = match &data {
        Offline::File(file) => Arc::new(Buffer::new(Arc::new(FileEngine::new(open_reader(file, wait)?)))),
        Offline::Engine(_) => data.open_buffer(wait)?,
    };
    let (store, _compaction) = Store::open(buffer, &mut |_, _| {})?;
    Ok(store)
}

/// A failure with the general exit code.
pub(crate) fn failed(message: impl crate::failure::Cause) -> Failure {
    Failure::new(exit::ERROR, message)
}

/// Runs `work`, which modifies the data directory, and preserves the ownership of its files.
pub(crate) fn modify<T>(
    data_dir: &str,
    work: impl FnOnce(&Path) -> Result<T, DatadirError>,
) -> Result<T, DatadirError> {
    let data_dir = Path::new(data_dir);
    oxetcd_datadir::keep_ownership(data_dir, || work(data_dir))?
}

/// The output style from `--write-out`.
pub(crate) fn style(invocation: &Invocation) -> Result<Style, Failure> {
    let format = Format::named(&invocation.matches.text(&WRITE_OUT)).ok_or_else(|| {
        Failure::new(exit::BAD_FEATURE, "unsupported output format").with_hint(crate::remedy::FORMATS)
    })?;
    Ok(Style { format, hex: false, value_only: false })
}

/// How long to wait for a locked database.
pub(crate) fn wait(invocation: &Invocation) -> Duration {
    invocation.matches.duration(&TIMEOUT).wait()
}

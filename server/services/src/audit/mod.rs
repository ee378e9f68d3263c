//! `--audit-log FILE`: one line of JSON per call, with caller, method, keys, result and duration.
//!
//! A call never waits for it. It adds a [`Record`] to a bounded queue; a thread
//! drains the queue ten times a second and writes the lines. Records that do not fit into the queue,
//! or cannot be written, are dropped and counted (`oxetcd_audit_dropped_total`).
//!
//! Lines hold names only: of keys, users, roles, leases. Values and passwords are never logged. A stream (a
//! watch, a keep-alive) is one line, written when it ends, and each of its watchers has another. A new file
//! is readable only by its owner. The log follows its path when the file is moved or removed.

mod details;
mod fields;
mod http_call;
mod line;
mod queue;

pub use http_call::HttpCall;
pub(crate) use queue::{Outcome, Record};

use line::Lines;
use oxetcd_logging::LogFile;
use parking_lot::{Mutex, RwLock};
use prometheus::IntCounter;
use queue::{Queue, Records};
use std::{
    os::unix::fs::FileTypeExt,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    time::{Duration, Instant},
};

/// The mode of a new file.
const MODE: u32 = 0o600;
/// How often a pipe without a reader is tried.
const READER_POLL: Duration = Duration::from_millis(100);
/// How long a stopping member waits for the last records to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
/// Overflows of the queue that are less far apart are logged once.
const OVERFLOW_GAP: Duration = Duration::from_secs(60);

/// The audit log cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("--audit-log: {}: {source}", path.display())]
#[non_exhaustive]
pub struct AuditError {
    /// The log file.
    pub path: PathBuf,
    /// Why it cannot be opened, or its thread not started.
    pub source: std::io::Error,
}

/// A member's audit log. It outlasts a change of its file, so that open streams write to the new file.
pub struct Audit {
    writer: RwLock<Option<Writer>>,
    /// Whether there is a writer. It spares every call the lock while the log is disabled.
    is_enabled: AtomicBool,
    dropped: IntCounter,
}

impl Audit {
    /// A disabled log. `dropped` counts lost records.
    pub fn new(dropped: IntCounter) -> Arc<Audit> {
        Arc::new(Audit { writer: RwLock::default(), is_enabled: AtomicBool::default(), dropped })
    }

    /// Appends to the file at `path` from now on, or disables the log. Blocks while the previous file gets its
    /// last records.
    ///
    /// # Errors
    /// When the file cannot be opened, or the thread cannot be started. The previous file then stays in use.
    pub fn open(&self, path: Option<&Path>) -> Result<(), AuditError> {
        // A pipe is not rotated, and a second writer could cut into the lines of the first.
        if let Some(writer) = &*self.writer.read()
            && path == Some(&writer.path)
            && writer.path.metadata().is_ok_and(|file| file.file_type().is_fifo())
        {
            return Ok(());
        }
        let writer = path.map(|path| Writer::append_to(path, self.dropped.clone())).transpose()?;
        let previous = std::mem::replace(&mut *self.writer.write(), writer);
        self.is_enabled.store(path.is_some(), Ordering::Relaxed);
        drop(previous);
        Ok(())
    }

    /// Whether a call that begins now is to be recorded.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    /// Queues a finished call, with its encoded request as far as it was kept. Never waits for the file.
    pub(crate) fn record(&self, record: Record, request: &[u8]) {
        if let Some(writer) = &*self.writer.read() {
            writer.record(record, request);
        }
    }
}

/// The queue and the thread of one file. Dropping it flushes the queued records, unless the file blocks for five
/// seconds.
struct Writer {
    path: PathBuf,
    queue: Arc<Queue>,
    dropped: IntCounter,
    last_overflow: Mutex<Option<Instant>>,
    /// Disconnected when the writer has ended.
    ended: Mutex<mpsc::Receiver<()>>,
    flush_timeout: Duration,
}

impl Writer {
    fn append_to(path: &Path, dropped: IntCounter) -> Result<Writer, AuditError> {
        let failed = |source| AuditError { path: path.to_owned(), source };
        let file = LogFile::try_open(path, MODE).map_err(failed)?;
        if file.is_none() {
            tracing::warn!(path = %path.display(), "the audit log is a pipe without a reader; records wait for one");
        }
        let queue = Arc::new(Queue::default());
        let (running, ended) = mpsc::channel();
        let records = queue.clone();
        let lost = dropped.clone();
        let owned_path = path.to_owned();
        let writer = move || {
            write(&records, &owned_path, file, &lost);
            drop(running);
        };
        std::thread::Builder::new().name("audit".into()).spawn(writer).map_err(failed)?;
        let last_overflow = Mutex::new(None);
        let ended = Mutex::new(ended);
        Ok(Writer {
            path: path.to_owned(),
            queue,
            dropped,
            last_overflow,
            ended,
            flush_timeout: FLUSH_TIMEOUT,
        })
    }

    fn record(&self, record: Record, request: &[u8]) {
        if !self.queue.push(record, request) {
            self.dropped.inc();
            let previous = self.last_overflow.lock().replace(Instant::now());
            if previous.is_none_or(|time| time.elapsed() > OVERFLOW_GAP) {
                tracing::warn!("the audit log is too slow; records are dropped until it catches up");
            }
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.queue.close();
        if self.ended.get_mut().recv_timeout(self.flush_timeout) == Err(RecvTimeoutError::Timeout) {
            tracing::warn!("the audit log is blocked; closing it without its last records");
        }
    }
}

/// Opens the pipe once it has a reader. A blocking open would not notice that the reader has created a new
/// pipe.
fn wait_for_reader(path: &Path) -> std::io::Result<LogFile> {
    loop {
        // A pipe is for its reader to create.
        if path.exists()
            && let Some(file) = LogFile::try_open(path, MODE)?
        {
            return Ok(file);
        }
        std::thread::sleep(READER_POLL);
    }
}

/// Appends one line with `push`. If that panics, drops and counts only this line: one odd request must not
/// end the audit log, nor hide the calls around it.
fn push_or_drop(lines: &mut Lines, dropped: &IntCounter, push: impl FnOnce(&mut Lines)) {
    let complete_len = lines.text.len();
    if catch_unwind(AssertUnwindSafe(|| push(lines))).is_err() {
        lines.text.truncate(complete_len);
        dropped.inc();
        tracing::error!("formatting an audit record panicked, so it is dropped; please report this bug");
    }
}

/// Writes until the queue is closed and empty. Without a `file`, the first lines wait for a reader of the
/// pipe at `path`.
fn write(queue: &Queue, path: &Path, mut file: Option<LogFile>, dropped: &IntCounter) {
    let mut lines = Lines::default();
    let mut records = Records::default();
    let mut fails = false;
    while queue.take(&mut records) {
        lines.text.clear();
        for (record, request) in records.iter() {
            push_or_drop(&mut lines, dropped, |lines| lines.push(record, request));
        }
        let mut unwritten = &lines.text[..];
        if unwritten.is_empty() {
            continue;
        }
        let append = || {
            let opened = file.take().map_or_else(|| wait_for_reader(path), Ok)?;
            file.insert(opened).append(&mut unwritten)
        };
        let written = catch_unwind(AssertUnwindSafe(append))
            .unwrap_or_else(|_| Err(std::io::Error::other("the writer panicked")));
        dropped.inc_by(unwritten.iter().filter(|byte| **byte == b'\n').count() as u64);
        match (&written, fails) {
            (Err(error), false) => {
                tracing::warn!(%error, "failed to write the audit log; records are dropped until a write succeeds");
            }
            (Ok(()), true) => tracing::info!("writing the audit log again"),
            _ => {}
        }
        fails = written.is_err();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_transport::server::Remote;
    use std::{os::unix::fs::PermissionsExt, time::SystemTime};
    use tonic::Code;

    fn record() -> Record {
        Record {
            ended: SystemTime::UNIX_EPOCH,
            remote: Remote::Unix,
            user: None,
            path: "/etcdserverpb.Cluster/MemberList".into(),
            code: Code::Ok,
            took: Duration::from_micros(7),
            outcome: Default::default(),
            http: None,
        }
    }

    fn open(path: &Path, dropped: &IntCounter, flush_timeout: Duration) -> Writer {
        let mut audit = Writer::append_to(path, dropped.clone()).expect("it can be opened");
        audit.flush_timeout = flush_timeout;
        audit
    }

    #[test]
    fn a_stalled_reader_does_not_block_the_drop() {
        let (_unread, pipe) = std::io::pipe().expect("a pipe");
        let path = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&pipe));
        let dropped = IntCounter::new("dropped", "lines").expect("a counter");
        let audit = open(Path::new(&path), &dropped, Duration::from_millis(10));
        for _ in 0..20_000 {
            audit.record(record(), &[]);
        }
        drop(audit);
    }

    #[test]
    fn records_wait_for_the_first_reader_of_a_pipe() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&path).status().expect("mkfifo runs").success());
        let dropped = IntCounter::new("dropped", "lines").expect("a counter");
        let audit = open(&path, &dropped, Duration::MAX);
        audit.record(record(), &[]);
        let reader = std::io::BufReader::new(std::fs::File::open(&path).expect("the pipe"));
        let line = std::io::BufRead::lines(reader).next().expect("a line").expect("readable");
        assert!(line.contains("MemberList"), "{line}");
    }

    #[test]
    fn drop_flushes_all_records() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("audit.log");
        let dropped = IntCounter::new("dropped", "lines").expect("a counter");
        for _ in 0..2 {
            let audit = open(&path, &dropped, Duration::MAX);
            for _ in 0..1000 {
                audit.record(record(), &[]);
            }
        }
        let text = std::fs::read_to_string(&path).expect("a text");
        assert_eq!((text.lines().count(), dropped.get()), (2000, 0));
        let mode = std::fs::metadata(&path).expect("the file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "keys and users are nothing for everybody's eyes");
        assert!(
            Writer::append_to(dir.path(), dropped)
                .is_err_and(|error| error.to_string().contains("--audit-log"))
        );
    }

    #[test]
    fn panic_while_formatting_drops_and_counts_only_that_line() {
        let dropped = IntCounter::new("dropped", "lines").expect("a counter");
        let mut lines = Lines::default();
        for text in ["first\n", "half", "last\n"] {
            push_or_drop(&mut lines, &dropped, |lines| {
                lines.text.extend_from_slice(text.as_bytes());
                assert!(text.ends_with('\n'), "a bug");
            });
        }
        assert_eq!(lines.text, b"first\nlast\n");
        assert_eq!(dropped.get(), 1);
    }

    #[test]
    fn write_failure_only_drops_and_counts_lines() {
        let dropped = IntCounter::new("dropped", "lines").expect("a counter");
        let audit = open(Path::new("/dev/full"), &dropped, Duration::MAX);
        for _ in 0..100 {
            audit.record(record(), &[]);
        }
        drop(audit);
        assert_eq!(dropped.get(), 100);
    }
}

//! `--audit-log FILE`: one line of JSON per call, with caller, method, keys, result and duration.
//!
//! A call never waits for it. It adds a [`Record`] to a bounded queue; a thread
//! drains the queue ten times a second and writes the lines. Records that do not fit into the queue,
//! or cannot be written, are dropped and counted (`oxetcd_audit_dropped_total`).
//!
//! Lines hold names only: of keys, users, roles, leases. Values and passwords are never logged. A stream (a watch, a
//! keep-alive) is one line, written when it ends, and each of its watchers has another. A new file is readable only by its owner.

mod details;
mod fields;
mod http_call;
mod line;
mod queue;

pub use http_call::HttpCall;
pub(crate) use queue::Record;

use line::Lines;
use prometheus::IntCounter;
use queue::{Queue, Records};
use std::{
    fs::{File, OpenOptions},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::Arc,
    thread::JoinHandle,
};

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

/// The audit log. Dropping it flushes the queued records.
pub struct Audit {
    queue: Arc<Queue>,
    dropped: IntCounter,
    writer: Option<JoinHandle<()>>,
}

impl Audit {
    /// Starts appending to the file at `path`. `dropped` counts lost records.
    ///
    /// # Errors
    /// When the file cannot be opened, or the thread cannot be started.
    pub fn append_to(path: &Path, dropped: IntCounter) -> Result<Arc<Audit>, AuditError> {
        let failed = |source| AuditError { path: path.to_owned(), source };
        let file = OpenOptions::new().create(true).append(true).mode(0o600).open(path).map_err(failed)?;
        let queue = Arc::new(Queue::default());
        let writer = {
            let (queue, dropped) = (queue.clone(), dropped.clone());
            let thread = std::thread::Builder::new().name("audit".into());
            thread.spawn(move || write(&queue, file, &dropped)).map_err(failed)?
        };
        Ok(Arc::new(Audit { queue, dropped, writer: Some(writer) }))
    }

    /// Queues a finished call, with its encoded request as far as it was kept. Never waits.
    pub(crate) fn record(&self, record: Record, request: &[u8]) {
        if !self.queue.push(record, request) {
            self.dropped.inc();
        }
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        self.queue.close();
        if let Some(writer) = self.writer.take() {
            // A panic of the writer has already been logged.
            let _ = writer.join();
        }
    }
}

/// Writes until the queue is closed and empty.
fn write(queue: &Queue, mut file: File, dropped: &IntCounter) {
    let (mut lines, mut records, mut fails) = (Lines::default(), Records::default(), false);
    while queue.take(&mut records) {
        lines.text.clear();
        records.iter().for_each(|(record, request)| lines.push(record, request));
        let written = file.write_all(&lines.text);
        if let Err(error) = &written {
            dropped.inc_by(records.len() as u64);
            if !fails {
                tracing::warn!(%error, "failed to write the audit log; records are dropped until a write succeeds");
            }
        }
        fails = written.is_err();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_transport::server::Remote;
    use std::{
        os::unix::fs::PermissionsExt,
        time::{Duration, SystemTime},
    };
    use tonic::Code;

    fn record() -> Record {
        Record {
            ended: SystemTime::UNIX_EPOCH,
            remote: Remote::Unix,
            user: None,
            path: "/etcdserverpb.Cluster/MemberList".into(),
            code: Code::Ok,
            took: Duration::from_micros(7),
            http: None,
        }
    }

    #[test]
    fn drop_flushes_all_records() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("audit.log");
        let dropped = IntCounter::new("dropped", "lines").expect("a counter");
        for _ in 0..2 {
            let audit = Audit::append_to(&path, dropped.clone()).expect("a new file");
            (0..1000).for_each(|_| audit.record(record(), &[]));
        }
        let text = std::fs::read_to_string(&path).expect("a text");
        assert_eq!((text.lines().count(), dropped.get()), (2000, 0));
        let mode = std::fs::metadata(&path).expect("the file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "keys and users are nothing for everybody's eyes");
        assert!(
            Audit::append_to(dir.path(), dropped)
                .is_err_and(|error| error.to_string().contains("--audit-log"))
        );
    }

    #[test]
    fn write_failure_only_drops_and_counts_lines() {
        let dropped = IntCounter::new("dropped", "lines").expect("a counter");
        let audit = Audit::append_to(Path::new("/dev/full"), dropped.clone()).expect("it can be opened");
        (0..100).for_each(|_| audit.record(record(), &[]));
        drop(audit);
        assert_eq!(dropped.get(), 100);
    }
}

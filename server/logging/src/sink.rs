//! A queue and a thread for one output.

use crate::{Format, Level, Notice, terminal::TextFormatter};
use crossbeam_channel::{Receiver, Sender, TrySendError, bounded};
use std::{
    fmt,
    io::{self, Write},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

/// The sending end of an output.
pub(super) struct Sink {
    queue: Sender<Work>,
    /// The formatter of its lines, if this output is a terminal.
    pub(super) text: Option<Arc<TextFormatter>>,
    state: Arc<State>,
}

#[derive(Debug, Default)]
struct State {
    queued_bytes: AtomicUsize,
    dropped: AtomicU64,
}

enum Work {
    Line(Arc<[u8]>),
    Flush(Sender<()>),
}

/// Queue capacity, in lines.
const MAX_QUEUED_LINES: usize = 16 * 1024;
/// Queue capacity, in bytes.
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// Batch size of a write, in bytes.
const BATCH_BYTES: usize = 64 << 10;
/// How long a flush waits for an output.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

impl Sink {
    /// Spawns the writer thread of `target`. It exits when the sink is dropped and the queue is drained.
    /// `has_stderr` says whether stderr is among the log's outputs.
    pub(super) fn start(
        target: Box<dyn Target>,
        format: Format,
        text: Option<Arc<TextFormatter>>,
        has_stderr: bool,
    ) -> io::Result<Sink> {
        let (queue, work) = bounded(MAX_QUEUED_LINES);
        let state = Arc::new(State::default());
        let writer = Writer {
            target,
            format,
            text: text.clone(),
            work,
            state: state.clone(),
            reported: 0,
            has_stderr,
            is_failing: false,
        };
        std::thread::Builder::new().name("log".into()).spawn(move || writer.run())?;
        Ok(Sink { queue, text, state })
    }

    /// Queues a line, or drops it when the queue is full.
    pub(super) fn send(&self, line: Arc<[u8]>) {
        let length = line.len();
        let queued = self.state.queued_bytes.fetch_add(length, Ordering::Relaxed) + length;
        let sent = queued <= MAX_QUEUED_BYTES && self.queue.try_send(Work::Line(line)).is_ok();
        if !sent {
            self.state.queued_bytes.fetch_sub(length, Ordering::Relaxed);
            self.state.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits until the queued lines are written, for at most [`FLUSH_TIMEOUT`].
    pub(super) fn flush(&self) {
        let (done, written) = bounded(1);
        if self.queue.send_timeout(Work::Flush(done), FLUSH_TIMEOUT).is_ok() {
            // A blocked output must not prevent the process from exiting.
            let _ = written.recv_timeout(FLUSH_TIMEOUT);
        }
    }

    pub(super) fn dropped_lines(&self) -> u64 {
        self.state.dropped.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for Sink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sink").field("state", &self.state).finish_non_exhaustive()
    }
}

struct Writer {
    target: Box<dyn Target>,
    format: Format,
    text: Option<Arc<TextFormatter>>,
    work: Receiver<Work>,
    state: Arc<State>,
    /// Dropped lines that have been reported in the log.
    reported: u64,
    has_stderr: bool,
    /// Whether the last write failed.
    is_failing: bool,
}

impl Writer {
    fn run(mut self) {
        let mut batch = Vec::with_capacity(BATCH_BYTES);
        while let Ok(first) = self.work.recv() {
            let mut flushed = Vec::new();
            let mut lines = self.take(first, &mut batch, &mut flushed);
            while batch.len() < BATCH_BYTES {
                let Ok(next) = self.work.try_recv() else { break };
                lines += self.take(next, &mut batch, &mut flushed);
            }
            self.write(&mut batch, lines);
            for done in flushed {
                // The caller may be gone.
                let _: Result<(), TrySendError<()>> = done.try_send(());
            }
        }
    }

    fn take(&self, work: Work, batch: &mut Vec<u8>, flushed: &mut Vec<Sender<()>>) -> u64 {
        match work {
            Work::Line(line) => {
                self.state.queued_bytes.fetch_sub(line.len(), Ordering::Relaxed);
                batch.extend_from_slice(&line);
                1
            }
            Work::Flush(done) => {
                flushed.push(done);
                0
            }
        }
    }

    fn write(&mut self, batch: &mut Vec<u8>, lines: u64) {
        if !batch.is_empty()
            && let Err(error) = self.target.write(batch)
        {
            if !std::mem::replace(&mut self.is_failing, true) {
                self.report_failure(&error);
            }
            self.state.dropped.fetch_add(lines, Ordering::Relaxed);
            return batch.clear();
        }
        batch.clear();
        let dropped = self.state.dropped.load(Ordering::Relaxed);
        if dropped > self.reported {
            let notice =
                Notice::new(Level::Warn, "dropped log lines because the output was too slow or failed")
                    .with("lines", dropped - self.reported);
            let line =
                self.text.as_ref().map_or_else(|| notice.to_line(self.format), |text| text.line(&notice));
            if self.target.write(line.as_bytes()).is_ok() {
                self.reported = dropped;
                self.is_failing = false;
            }
        }
    }

    /// Says on stderr that this output fails: through its queue if it has one, because stderr may block.
    fn report_failure(&self, error: &io::Error) {
        const MESSAGE: &str = "failed to write to a log output; its lines are dropped until a write succeeds";
        if self.has_stderr {
            return tracing::warn!(%error, "{MESSAGE}");
        }
        let notice = Notice::new(Level::Warn, MESSAGE).with("error", error.to_string());
        // There is nowhere else to say it.
        let _ = io::stderr().write_all(notice.to_line(self.format).as_bytes());
    }
}

/// A writer of complete lines. It may block, because it runs on its own thread.
pub(super) trait Target: Send {
    /// Writes some lines.
    fn write(&mut self, lines: &[u8]) -> io::Result<()>;
}

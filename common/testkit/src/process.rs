//! A child process with a captured log, killed on drop.

use crate::spawn::Spawner;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::Path,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

/// The default limit of every wait. It only ends tests that hang, so it is generous.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const TAIL_LINES: usize = 60;
const TAIL_BYTES: u64 = 1 << 20;

/// The exit status and output of a process.
#[derive(Debug)]
pub struct Exited {
    /// The exit status.
    pub status: ExitStatus,
    /// Standard output and standard error.
    pub output: String,
}

/// Why a wait ended before its condition held.
#[derive(Debug, thiserror::Error)]
pub enum WaitError {
    /// The process exited first.
    #[error("the process exited ({}); its log ends with:\n{}", .0.status, tail(&.0.output))]
    Exited(Exited),
    /// The process is still running.
    #[error("timed out; the log ends with:\n{log_tail}")]
    TimedOut {
        /// The last lines of the log.
        log_tail: String,
    },
}

/// A running or exited child process. Its standard output and standard error go to one log.
///
/// It is killed when this value is dropped, and on Linux also when the calling process dies. A drop during a
/// panic prints the end of the log.
pub struct Process {
    child: Mutex<Child>,
    spawner: Spawner,
    command_line: String,
    log: File,
    pub(crate) timeout: Duration,
    /// Log lines that [`Process::wait_for_log`] has consumed.
    consumed_lines: AtomicUsize,
}

impl Process {
    /// Spawns `command` without waiting for it to be ready.
    ///
    /// # Panics
    /// If the program cannot be run.
    pub fn spawn(command: Command) -> Process {
        let program = command.get_program().to_owned();
        let spawned = tempfile::tempfile().and_then(|log| Process::logging_to(command, log));
        spawned.unwrap_or_else(|error| panic!("cannot run {}: {error}", program.display()))
    }

    /// Spawns `command` with its log in a file that outlasts it.
    ///
    /// # Errors
    /// If the file cannot be created or the program cannot be run.
    pub fn spawn_with_log(command: Command, log: &Path) -> io::Result<Process> {
        let log = File::options().read(true).write(true).create(true).truncate(true).open(log)?;
        Process::logging_to(command, log)
    }

    pub(crate) fn logging_to(mut command: Command, log: File) -> io::Result<Process> {
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?);
        let command_line = format!("{command:?}");
        let spawner = Spawner::new(command);
        let child = Mutex::new(spawner.spawn()?);
        Ok(Process {
            child,
            spawner,
            command_line,
            log,
            timeout: TIMEOUT,
            consumed_lines: AtomicUsize::new(0),
        })
    }

    /// Kills the process if it is running, and spawns the same command again. The log continues.
    ///
    /// # Errors
    /// If the program cannot be run.
    pub fn restart(&mut self) -> io::Result<()> {
        self.kill();
        self.child = Mutex::new(self.spawner.spawn()?);
        Ok(())
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child().id()
    }

    /// The exit status, or `None` while the process is running or stopped.
    pub fn status(&self) -> Option<ExitStatus> {
        self.child().try_wait().expect("the process is our child")
    }

    /// Whether the process has not exited.
    pub fn is_running(&self) -> bool {
        self.status().is_none()
    }

    /// Sends a signal, unless the process has exited.
    pub fn signal(&self, signal: Signal) {
        let mut child = self.child();
        // The id of a reaped child may belong to another process.
        if matches!(child.try_wait(), Ok(None)) {
            kill_process(Pid::from_child(&child), signal).expect("the process is our child");
        }
    }

    /// Sends SIGKILL and waits for the exit.
    pub fn kill(&self) {
        let mut child = self.child();
        let _ = (child.kill(), child.wait());
    }

    /// Sends SIGTERM and waits for the exit.
    ///
    /// # Panics
    /// On timeout.
    pub fn terminate(&self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait()
    }

    /// Sends SIGTERM, and SIGKILL if the process is still running after `grace`.
    pub fn stop(&self, grace: Duration) {
        self.signal(Signal::TERM);
        let deadline = Instant::now() + grace;
        let _ = self.wait_until(|| (Instant::now() > deadline).then_some(()));
        self.kill();
    }

    /// Waits for the exit.
    ///
    /// # Panics
    /// On timeout.
    pub fn wait(&self) -> ExitStatus {
        self.wait_until(|| self.status()).unwrap_or_else(|error| panic!("no exit: {error}"))
    }

    /// [`Process::wait`] without blocking the runtime.
    pub async fn wait_async(&self) -> ExitStatus {
        self.wait_until_async(|| self.status()).await.unwrap_or_else(|error| panic!("no exit: {error}"))
    }

    /// Polls `check` until it returns a value.
    ///
    /// # Errors
    /// If the process exits first, or on timeout.
    pub fn wait_until<T>(&self, mut check: impl FnMut() -> Option<T>) -> Result<T, WaitError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            match self.poll(&mut check, deadline)? {
                Some(value) => return Ok(value),
                None => thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// [`Process::wait_until`] without blocking the runtime between polls.
    pub async fn wait_until_async<T>(&self, mut check: impl FnMut() -> Option<T>) -> Result<T, WaitError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            match self.poll(&mut check, deadline)? {
                Some(value) => return Ok(value),
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    fn poll<T>(&self, check: impl FnOnce() -> Option<T>, deadline: Instant) -> Result<Option<T>, WaitError> {
        // Read the status first, so that the last check sees every effect of a process that has exited.
        let status = self.status();
        match (check(), status) {
            (None, Some(status)) => Err(WaitError::Exited(Exited { status, output: self.log() })),
            (None, None) if Instant::now() > deadline => {
                Err(WaitError::TimedOut { log_tail: self.log_tail() })
            }
            (value, _) => Ok(value),
        }
    }

    /// Waits for the next log line that contains `needle`, consumes the log up to it, and returns it.
    ///
    /// # Panics
    /// If the process exits without logging it, or on timeout.
    pub fn wait_for_log(&self, needle: &str) -> String {
        let found = self.wait_until(|| {
            let log = self.unread_log();
            let (index, line) = complete_lines(&log).enumerate().find(|(_, line)| line.contains(needle))?;
            self.consume(index + 1);
            Some(line.to_owned())
        });
        found.unwrap_or_else(|error| panic!("the log has no {needle:?}: {error}"))
    }

    pub(crate) fn consume(&self, lines: usize) {
        self.consumed_lines.fetch_add(lines, Relaxed);
    }

    /// The whole log so far. Servers log asynchronously: wait for an expected line, or for the exit.
    pub fn log(&self) -> String {
        self.last_bytes_of_log(u64::MAX)
    }

    fn last_bytes_of_log(&self, count: u64) -> String {
        let length = self.log.metadata().expect("the log is open").len();
        let mut bytes = vec![0; length.min(count) as usize];
        // The file offset is shared with the child, and must not move.
        self.log.read_exact_at(&mut bytes, length.saturating_sub(count)).expect("the log only grows");
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// The log after the last consumed line.
    pub fn unread_log(&self) -> String {
        self.log().split_inclusive('\n').skip(self.consumed_lines.load(Relaxed)).collect()
    }

    /// The last lines of the log, for error messages.
    pub fn log_tail(&self) -> String {
        tail(&self.last_bytes_of_log(TAIL_BYTES))
    }

    fn child(&self) -> MutexGuard<'_, Child> {
        self.child.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if thread::panicking() {
            eprintln!("---- end of the log of {}\n{}", self.command_line, self.log_tail());
        }
    }
}

/// The lines of a log, without a last one that is still being written.
pub(crate) fn complete_lines(log: &str) -> impl Iterator<Item = &str> {
    log.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'))
}

fn tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}

//! Termination signals: for commands that run until interrupted, for those that must clean up, and for a
//! container's first process.

use crate::{args::Failure, exit};
use futures::FutureExt as _;
use rustix::process::Signal;
use std::{
    future::poll_fn,
    io, process,
    sync::atomic::{AtomicU64, Ordering},
    task::Poll,
    thread,
};
use tokio::signal::unix::{self, SignalKind};

/// The signals that ask a process to end.
const TERMINATION_SIGNALS: [Signal; 4] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT];

/// The signals that end a process by default, although they neither ask for that nor report a crash. Go programs
/// ignore them, and tools send them to a whole job, for example to make it reopen its log.
pub(crate) fn stray_signals() -> Vec<i32> {
    let portable = [
        Signal::USR1,
        Signal::USR2,
        Signal::ALARM,
        Signal::VTALARM,
        Signal::PROF,
        Signal::XCPU,
        Signal::XFSZ,
    ];
    let signals = portable.into_iter().map(Signal::as_raw);
    #[cfg(target_os = "linux")]
    let signals = signals
        .chain([libc::SIGIO, libc::SIGPWR, libc::SIGSTKFLT])
        .chain(libc::SIGRTMIN()..=libc::SIGRTMAX());
    signals.collect()
}

/// The signals for which the command has created an [`Interrupt`], as a set of [`bit`]s.
static HANDLED_BY_COMMAND: AtomicU64 = AtomicU64::new(0);

/// The bit of `signal` in a set of signals, numbered as in the kernel's masks.
fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// The exit code that a shell reports for a process which `signal` has killed.
fn exit_code(signal: Signal) -> u8 {
    u8::try_from(128 + signal.as_raw()).unwrap_or(exit::ERROR)
}

/// The failure of a command that `signal` has ended before it had a result.
pub(crate) fn ended_by(signal: Signal) -> Failure {
    Failure::silent(exit_code(signal))
}

/// Makes termination signals end the program if it is process 1, for which the kernel drops signals that have
/// no handler. The exit code is 128 plus the signal's number, as a shell would report it.
pub fn exit_on_signals_as_init() {
    if process::id() == 1
        && let Err(error) = spawn_signal_thread()
    {
        errln!("Warning: cannot listen for signals: {error}");
    }
}

/// Waits for the signals on a separate thread, because commands block theirs on files and standard input.
fn spawn_signal_thread() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    for signal in TERMINATION_SIGNALS {
        let _context = runtime.enter();
        let mut stream = unix::signal(SignalKind::from_raw(signal.as_raw()))?;
        runtime.spawn(async move {
            stream.recv().await;
            if HANDLED_BY_COMMAND.load(Ordering::SeqCst) & bit(signal.as_raw()) == 0 {
                process::exit(exit_code(signal).into());
            }
        });
    }
    let wait = move || runtime.block_on(std::future::pending::<()>());
    thread::Builder::new().name("signals".to_owned()).spawn(wait).map(drop)
}

/// Makes SIGINT and SIGTERM end the program with code 0, even while it waits for the reader of its output.
/// For commands that run until interrupted and have nothing to clean up.
///
/// # Errors
/// When a handler cannot be installed.
pub(crate) fn exit_on_interrupt() -> Result<(), Failure> {
    exit_on_interrupt_with(|_| 0)
}

/// As [`exit_on_interrupt`], but the code is 128 plus the signal's number. For commands that wait for one
/// result, so that a script does not take an interruption for that result.
pub(crate) fn fail_on_interrupt() -> Result<(), Failure> {
    exit_on_interrupt_with(exit_code)
}

fn exit_on_interrupt_with(code: fn(Signal) -> u8) -> Result<(), Failure> {
    let mut interrupt = Interrupt::listen_for([Signal::INT, Signal::TERM])?;
    tokio::spawn(async move {
        let signal = interrupt.received().await;
        process::exit(code(signal).into());
    });
    Ok(())
}

/// The result of a command that holds a lock or a leadership until `signal` arrives. SIGINT and SIGTERM are
/// the regular ways to end it.
pub(crate) fn released_by(signal: Signal) -> Result<(), Failure> {
    if signal == Signal::INT || signal == Signal::TERM { Ok(()) } else { Err(ended_by(signal)) }
}

/// The signals that the process ignores, as it does SIGHUP under `nohup`. `None` if they cannot be read.
#[cfg(target_os = "linux")]
fn ignored_signals() -> Option<u64> {
    Some(procfs::process::Process::myself().ok()?.status().ok()?.sigign)
}

#[cfg(not(target_os = "linux"))]
fn ignored_signals() -> Option<u64> {
    None
}

/// Keeps the [`stray_signals`] from ending the process. It installs handlers, because child processes would
/// inherit an ignored signal. A signal that the caller has set to be ignored stays so.
fn drop_stray_signals() {
    let ignored = ignored_signals().unwrap_or(0);
    for signal in stray_signals().into_iter().filter(|signal| ignored & bit(*signal) == 0) {
        // The handler outlives its stream. An emulator may reserve a signal, which is no reason to fail.
        drop(unix::signal(SignalKind::from_raw(signal)));
    }
}

/// Listens for termination signals. Once it is created, they no longer terminate the process.
pub(crate) struct Interrupt {
    streams: Vec<(Signal, unix::Signal)>,
}

impl Interrupt {
    /// Listens for SIGINT, SIGTERM and SIGHUP, and drops stray signals. For commands that must clean up.
    ///
    /// # Errors
    /// When a handler cannot be installed.
    pub(crate) fn listen() -> Result<Self, Failure> {
        let mut interrupt = Interrupt::listen_for([Signal::INT, Signal::TERM])?;
        interrupt.add_unless_ignored(Signal::HUP)?;
        drop_stray_signals();
        Ok(interrupt)
    }

    fn listen_for(signals: [Signal; 2]) -> Result<Self, Failure> {
        let mut interrupt = Interrupt { streams: Vec::new() };
        signals.into_iter().try_for_each(|signal| interrupt.add(signal))?;
        Ok(interrupt)
    }

    /// Listens for `signal` too. A signal that the caller has set to be ignored stays so, also for child
    /// processes.
    pub(crate) fn add_unless_ignored(&mut self, signal: Signal) -> Result<(), Failure> {
        let may_be_ignored = ignored_signals().is_none_or(|ignored| ignored & bit(signal.as_raw()) != 0);
        if may_be_ignored { Ok(()) } else { self.add(signal) }
    }

    fn add(&mut self, signal: Signal) -> Result<(), Failure> {
        let stream = unix::signal(SignalKind::from_raw(signal.as_raw()));
        self.streams.push((signal, stream.map_err(|error| Failure::new(exit::ERROR, error))?));
        HANDLED_BY_COMMAND.fetch_or(bit(signal.as_raw()), Ordering::SeqCst);
        Ok(())
    }

    /// Forgets a `signal` that has arrived, but was not [received](Interrupt::received) yet.
    pub(crate) fn discard(&mut self, signal: Signal) {
        for (_, stream) in self.streams.iter_mut().filter(|(kind, _)| *kind == signal) {
            stream.recv().now_or_never();
        }
    }

    /// Waits for the next signal. Cancel-safe.
    pub(crate) async fn received(&mut self) -> Signal {
        poll_fn(|context| {
            for (signal, stream) in &mut self.streams {
                if stream.poll_recv(context).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

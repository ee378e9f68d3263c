//! Termination signals: for commands that run until interrupted, for those that must clean up, and for a container's first process.

use crate::{args::Failure, exit};
use std::{
    io, process,
    sync::atomic::{AtomicBool, Ordering},
    thread,
};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Whether the command has created an [`Interrupt`], and so exits by itself on SIGINT and SIGTERM.
static COMMAND_LISTENS: AtomicBool = AtomicBool::new(false);

/// Makes termination signals end the program if it is process 1, for which the kernel drops signals that have no handler.
/// The exit code is 128 plus the signal's number, as a shell would report it.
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
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()] {
        let _context = runtime.enter();
        let mut signals = signal(kind)?;
        let is_interrupt = [SignalKind::interrupt(), SignalKind::terminate()].contains(&kind);
        runtime.spawn(async move {
            signals.recv().await;
            if !(is_interrupt && COMMAND_LISTENS.load(Ordering::SeqCst)) {
                process::exit(128 + kind.as_raw_value());
            }
        });
    }
    let wait = move || runtime.block_on(std::future::pending::<()>());
    thread::Builder::new().name("signals".to_owned()).spawn(wait).map(drop)
}

/// Makes SIGINT and SIGTERM end the program with code 0, even while it waits for the reader of its output. For commands
/// that run until interrupted and have nothing to clean up.
///
/// # Errors
/// When a handler cannot be installed.
pub(crate) fn exit_on_interrupt() -> Result<(), Failure> {
    let mut interrupt = Interrupt::listen()?;
    tokio::spawn(async move {
        interrupt.received().await;
        process::exit(0);
    });
    Ok(())
}

/// Listens for SIGINT and SIGTERM. Once it is created, neither terminates the process.
pub(crate) struct Interrupt {
    interrupt: Signal,
    terminate: Signal,
}

impl Interrupt {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// When a handler cannot be installed.
    pub(crate) fn listen() -> Result<Self, Failure> {
        let failed = |error| Failure::new(exit::ERROR, error);
        let interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        let terminate = signal(SignalKind::terminate()).map_err(failed)?;
        COMMAND_LISTENS.store(true, Ordering::SeqCst);
        Ok(Interrupt { interrupt, terminate })
    }

    /// Waits for either signal. Cancel-safe.
    pub(crate) async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

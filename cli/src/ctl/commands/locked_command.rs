//! Waits for the command of `lock`, and passes termination signals on to it.
//!
//! Two things must not happen. The command must not get a signal twice, because many programs take the second
//! one as a request to skip their cleanup. And a signal that etcdctl has passed on must not end the lock
//! while the command's work goes on, as it would if a shell died and left its current step running.

use crate::interrupt::Interrupt;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    io,
    os::unix::process::ExitStatusExt as _,
    process::{ExitStatus, Stdio},
    time::Duration,
};
use tokio::process::{Child, Command};

/// How long a supervisor gets to signal the other processes of a service after the first.
const BROADCAST_DELAY: Duration = Duration::from_millis(100);

/// An idle child process that shows whether a signal was sent to etcdctl alone. A terminal, `timeout` and
/// systemd signal all processes of a group, and so kill the witness too.
pub(super) struct Witness(Option<Child>);

impl Witness {
    /// Starts the witness, which exits with etcdctl. Without `cat`, every signal counts as sent to etcdctl
    /// alone.
    pub(super) fn start() -> Self {
        let mut idle = Command::new("cat");
        Witness(idle.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok())
    }

    /// Closes the input of the witness, and returns the signal that has killed it before, if any.
    async fn stop(&mut self) -> Option<i32> {
        self.0.take()?.wait().await.ok()?.signal()
    }
}

/// Waits for `command` to exit. If it was passed a signal, this also ends and waits for what it has left
/// running.
pub(super) async fn wait(
    mut command: Child,
    mut witness: Witness,
    interrupt: &mut Interrupt,
) -> io::Result<ExitStatus> {
    let mut forwarded = None;
    let status = loop {
        let signal = tokio::select! {
            status = command.wait() => break status?,
            signal = interrupt.received() => signal,
        };
        tokio::time::sleep(BROADCAST_DELAY).await;
        // `timeout` signals etcdctl first, and then the group.
        interrupt.discard(signal);
        let was_broadcast = witness.stop().await == Some(signal.as_raw());
        witness = Witness::start();
        // The command has not been reaped, so no other process can have its id.
        if let Some(pid) = command.id().and_then(|id| Pid::from_raw(id.cast_signed()))
            && !was_broadcast
        {
            orphans::adopt();
            forward(signal, pid);
            forwarded = Some(signal);
        }
    };
    witness.stop().await;
    if let Some(signal) = forwarded {
        orphans::end(signal, interrupt).await;
    }
    Ok(status)
}

fn forward(signal: Signal, pid: Pid) {
    if let Err(error) = kill_process(pid, signal) {
        errln!("Warning: cannot pass signal {} on to the command: {error}", signal.as_raw());
    }
}

#[cfg(target_os = "linux")]
mod orphans {
    use super::{Duration, Interrupt, Pid, Signal, forward};
    use rustix::process::{WaitOptions, getpid, set_child_subreaper, wait};

    const POLL_INTERVAL: Duration = Duration::from_millis(50);

    /// From now on, a descendant whose parent exits becomes a child of this process. A daemon that the
    /// command has detached earlier is left alone.
    pub(super) fn adopt() {
        if let Err(error) = set_child_subreaper(Some(getpid())) {
            errln!("Warning: processes that the command has started may outlast the lock: {error}");
        }
    }

    /// Passes `signal` and any later one on to each adopted process, and returns when none is left.
    pub(super) async fn end(mut signal: Signal, interrupt: &mut Interrupt) {
        let mut signalled = Vec::new();
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((exited, _))) => signalled.retain(|pid| *pid != exited),
                Ok(None) => {
                    for pid in children() {
                        if !signalled.contains(&pid) {
                            forward(signal, pid);
                            signalled.push(pid);
                        }
                    }
                    if let Ok(next) = tokio::time::timeout(POLL_INTERVAL, interrupt.received()).await {
                        signal = next;
                        signalled.clear();
                    }
                }
                // No child is left.
                Err(_) => return,
            }
        }
    }

    fn children() -> Vec<Pid> {
        let processes = procfs::process::all_processes().into_iter().flatten().flatten();
        let stats = processes.filter_map(|process| process.stat().ok());
        stats
            .filter(|stat| stat.ppid == getpid().as_raw_pid())
            .filter_map(|stat| Pid::from_raw(stat.pid))
            .collect()
    }
}

/// Other systems let no process adopt its descendants.
#[cfg(not(target_os = "linux"))]
mod orphans {
    pub(super) fn adopt() {}

    pub(super) async fn end(_: super::Signal, _: &mut super::Interrupt) {}
}

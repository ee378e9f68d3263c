//! Waits for the command of `lock`, passes termination signals on to it, and ends it when the lock is lost.
//!
//! Two things must not happen. The command must not get a signal twice, because many programs take the second
//! one as a request to skip their cleanup. And a signal must not end the lock while the command's work goes
//! on, as it would if a shell died and left its current step running.
//!
//! If etcdctl itself dies, a [`LockGuard`] ends the command.
//!
//! The command stays in etcdctl's process group. In a group of its own it could not prompt on the terminal,
//! and it would survive a SIGKILL for that group.

use crate::{
    interrupt::{Interrupt, stray_signals},
    lock_guard::LockGuard,
};
use futures::{FutureExt as _, future::FusedFuture};
use rustix::process::{Pid, Signal, getpgid, getpgrp, kill_process};
use std::{
    collections::HashSet,
    io,
    os::unix::process::ExitStatusExt as _,
    pin::pin,
    process::{ExitStatus, Stdio},
    time::Duration,
};
use tokio::{
    process::{Child, Command},
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, sleep_until},
};

/// How long a supervisor gets to signal the other processes of a service after the first.
const BROADCAST_DELAY: Duration = Duration::from_millis(100);
/// How long the command may clean up after the lock was lost, while the next holder may already run.
const GRACE: Duration = Duration::from_secs(5);
/// How often the end of a process that is not etcdctl's child is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An idle child process that shows whether a signal was sent to etcdctl alone. A terminal, `timeout` and
/// systemd signal all processes of a group, and so kill the witness too.
struct Witness(Option<Child>);

impl Witness {
    /// Starts the witness, which exits with etcdctl. Without `cat`, every signal counts as sent to etcdctl
    /// alone.
    fn start() -> Self {
        let mut idle = Command::new("cat");
        Witness(idle.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok())
    }

    fn pid(&self) -> Option<Pid> {
        pid_of(self.0.as_ref()?)
    }

    /// The signal that has killed the witness, if it has died.
    fn cause_of_death(&mut self) -> Option<i32> {
        self.0.as_mut()?.try_wait().ok()??.signal()
    }

    /// Closes the input of the witness, and returns the signal that has killed it before, if any.
    async fn stop(&mut self) -> Option<i32> {
        self.0.take()?.wait().await.ok()?.signal()
    }
}

/// `None` once the child has been reaped, when another process may have its id.
fn pid_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.cast_signed())
}

/// A running command.
pub(super) struct LockedCommand {
    command: Child,
    witness: Witness,
    guard: Option<LockGuard>,
    /// The children that etcdctl had before the command, such as a `tee` that reads its output.
    inherited: HashSet<Pid>,
    /// The processes that the command had started when a signal arrived. The lock lasts until they have
    /// exited. Those that its cleanup starts later, such as a service, are left alone.
    work: HashSet<Pid>,
    /// The last signal that etcdctl had to pass on, and the processes that have got it.
    forwarded: Option<(Signal, HashSet<Pid>)>,
}

impl LockedCommand {
    /// Starts `command`. With a `lease_ttl`, the command is ended if etcdctl dies, before that lease can expire.
    pub(super) fn spawn(command: &mut Command, lease_ttl: Option<Duration>) -> io::Result<Self> {
        // A lease is renewed after a third of its TTL, so two thirds are normally left.
        let mut guard = lease_ttl.and_then(|ttl| LockGuard::start(GRACE.min(ttl / 3)));
        processes::adopt_orphans();
        let inherited = processes::descendants(&HashSet::new()).iter().map(|process| process.pid).collect();
        let witness = Witness::start();
        let command = command.spawn()?;
        if let (Some(guard), Some(pid)) = (&mut guard, pid_of(&command)) {
            guard.add(pid);
        }
        Ok(LockedCommand { command, witness, guard, inherited, work: HashSet::new(), forwarded: None })
    }

    /// Waits for the command to exit, and after a signal also for the rest of its work. When `stop` resolves,
    /// they get SIGTERM, and after [`GRACE`] SIGKILL.
    pub(super) async fn wait(
        mut self,
        interrupt: &mut Interrupt,
        stop: impl Future<Output = ()>,
    ) -> io::Result<ExitStatus> {
        let mut stop = pin!(stop.fuse());
        let mut kill_at = Instant::now();
        let mut is_killed = false;
        let mut child_exited = signal(SignalKind::child())?;
        let mut status = None;
        let mut has_explained = false;
        loop {
            tokio::select! {
                exited = self.command.wait(), if status.is_none() => {
                    status = Some(exited?);
                    // A signal to the whole group may have ended the command before etcdctl has noticed it.
                    if self.witness.stop().await.is_some() {
                        self.record_work();
                    }
                    self.witness = Witness::start();
                }
                signal = interrupt.received() => self.pass_on(signal, interrupt).await,
                () = &mut stop, if !stop.is_terminated() => {
                    kill_at = Instant::now() + GRACE;
                    self.forward(Signal::TERM);
                }
                () = sleep_until(kill_at), if stop.is_terminated() && !is_killed => {
                    is_killed = true;
                    self.forward(Signal::KILL);
                }
                _ = child_exited.recv() => self.replace_dead_witness(),
                () = sleep(POLL_INTERVAL), if status.is_some() => {}
            }
            let running = self.running();
            let Some(status) = status else { continue };
            let left: Vec<_> = running.iter().filter(|process| self.work.contains(&process.pid)).collect();
            let Some(first) = left.first() else {
                self.witness.stop().await;
                if let Some(guard) = self.guard {
                    guard.dismiss();
                }
                return Ok(status);
            };
            if !std::mem::replace(&mut has_explained, true) {
                errln!(
                    "The command has exited; waiting for its process {} ({:?})",
                    first.pid.as_raw_pid(),
                    first.name
                );
            }
            // A process whose parent still runs is stopped by that parent.
            if let Some((signal, signalled)) = &mut self.forwarded {
                for orphan in left.iter().filter(|process| process.is_child && signalled.insert(process.pid))
                {
                    send(*signal, orphan.pid);
                }
            }
        }
    }

    /// Passes a signal that etcdctl has received on to the command, unless the command has received it too.
    async fn pass_on(&mut self, signal: Signal, interrupt: &mut Interrupt) {
        self.record_work();
        sleep(BROADCAST_DELAY).await;
        // `timeout` signals etcdctl first, and then the group.
        interrupt.discard(signal);
        let was_broadcast = self.witness.stop().await == Some(signal.as_raw());
        self.witness = Witness::start();
        // A command such as `timeout` leaves the group, and so misses its signals.
        let has_left =
            pid_of(&self.command).is_some_and(|pid| getpgid(Some(pid)).is_ok_and(|group| group != getpgrp()));
        if !was_broadcast || has_left {
            self.forward(signal);
        }
    }

    /// A stray signal to the group kills the witness, which could then show no later signal. After a termination
    /// signal, [`LockedCommand::pass_on`] needs the dead witness.
    fn replace_dead_witness(&mut self) {
        if self.witness.cause_of_death().is_some_and(|signal| stray_signals().contains(&signal)) {
            self.record_work();
            self.witness = Witness::start();
        }
    }

    fn forward(&mut self, signal: Signal) {
        self.record_work();
        self.forwarded = Some((signal, HashSet::new()));
        if let Some(pid) = pid_of(&self.command) {
            send(signal, pid);
        }
    }

    fn record_work(&mut self) {
        for process in self.running() {
            if self.work.insert(process.pid)
                && let Some(guard) = &mut self.guard
            {
                guard.add(process.pid);
            }
        }
    }

    /// The processes that the command has started, apart from daemons. It reaps the orphans that have exited.
    fn running(&self) -> Vec<Process> {
        let mut running = processes::descendants(&self.inherited);
        running.retain(|process| ![pid_of(&self.command), self.witness.pid()].contains(&Some(process.pid)));
        for zombie in running.iter().filter(|process| process.has_exited && process.is_child) {
            // It has exited already, so this neither blocks nor fails.
            let _ = rustix::process::waitpid(Some(zombie.pid), rustix::process::WaitOptions::NOHANG);
        }
        running.retain(|process| !process.has_exited && !process.is_daemon);
        running
    }
}

fn send(signal: Signal, pid: Pid) {
    if let Err(error) = kill_process(pid, signal) {
        errln!("Warning: cannot pass signal {} on to the command: {error}", signal.as_raw());
    }
}

/// A descendant of etcdctl.
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only Linux lists them"))]
struct Process {
    pid: Pid,
    name: String,
    /// Whether etcdctl is its parent, as it is of every orphan.
    is_child: bool,
    /// Whether it has left etcdctl's session, as a daemon does.
    is_daemon: bool,
    has_exited: bool,
}

#[cfg(target_os = "linux")]
mod processes {
    use super::{HashSet, Pid, Process};
    use rustix::process::{getpid, set_child_subreaper};

    /// From now on, a descendant whose parent exits becomes a child of this process.
    pub(super) fn adopt_orphans() {
        if let Err(error) = set_child_subreaper(Some(getpid())) {
            errln!("Warning: processes that the command has started may outlast the lock: {error}");
        }
    }

    /// This process's descendants, without the `excluded` ones and their descendants.
    pub(super) fn descendants(excluded: &HashSet<Pid>) -> Vec<Process> {
        let processes = procfs::process::all_processes().into_iter().flatten().flatten();
        let stats: Vec<_> = processes.filter_map(|process| process.stat().ok()).collect();
        let Some(own) = stats.iter().find(|stat| stat.pid == getpid().as_raw_pid()) else {
            return Vec::new();
        };
        let mut found = Vec::new();
        let mut parents = vec![own.pid];
        while let Some(parent) = parents.pop() {
            for stat in stats.iter().filter(|stat| stat.ppid == parent) {
                let Some(pid) = Pid::from_raw(stat.pid).filter(|pid| !excluded.contains(pid)) else {
                    continue;
                };
                parents.push(stat.pid);
                found.push(Process {
                    pid,
                    name: stat.comm.clone(),
                    is_child: parent == own.pid,
                    is_daemon: stat.session != own.session,
                    has_exited: stat.state == 'Z',
                });
            }
        }
        found
    }
}

/// Other systems let no process adopt its descendants, so only the command itself is signalled and awaited.
#[cfg(not(target_os = "linux"))]
mod processes {
    pub(super) fn adopt_orphans() {}

    pub(super) fn descendants(_: &super::HashSet<super::Pid>) -> Vec<super::Process> {
        Vec::new()
    }
}

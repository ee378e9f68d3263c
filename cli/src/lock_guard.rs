//! Ends the command of `lock` if etcdctl dies, so that the command does not run beside the next holder.
//!
//! No process can handle SIGKILL or its own crash, so a second process does this: the *guard*, which is etcdctl's
//! binary under another name. It reads the ids of the command's processes from a pipe. The kernel closes that pipe
//! however etcdctl ends. After a regular end, etcdctl has killed the guard first.
//!
//! A parent-death signal would reach only the command itself, and leave the current step of a script running.
//!
//! This needs Linux's `/proc`. Other systems have no guard.

#[cfg(target_os = "linux")]
pub use linux::run_if_lock_guard;
use rustix::process::Pid;
use std::{
    io::{self, Write as _},
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
    time::Duration,
};

/// The guard's program name. It lacks `etcdctl`, so that `pkill etcdctl` spares the guard.
const NAME: &str = "lock-guard";

/// A running guard. If it is dropped without [`LockGuard::dismiss`], it ends the processes.
pub(crate) struct LockGuard(Child);

impl LockGuard {
    /// Starts a guard that waits `grace` between SIGTERM and SIGKILL. A failure is only a warning, because the
    /// lock still works.
    pub(crate) fn start(grace: Duration) -> Option<LockGuard> {
        if cfg!(not(target_os = "linux")) {
            return None;
        }
        let mut command = Command::new("/proc/self/exe");
        // In a group of its own, it gets none of the signals for the command and etcdctl.
        command.arg0(NAME).arg(grace.as_millis().to_string()).process_group(0);
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        let warn = |error: &io::Error| errln!("Warning: the command would outlast a killed etcdctl: {error}");
        spawned.inspect_err(warn).ok().map(LockGuard)
    }

    /// Adds a process, with the descendants that it will have, to those that the guard ends.
    pub(crate) fn add(&mut self, pid: Pid) {
        if let Some(pipe) = &mut self.0.stdin {
            // This fails only if somebody has killed the guard.
            let _ = pipe.write_all(format!("{}\n", pid.as_raw_pid()).as_bytes());
        }
    }

    /// Ends the guard, and nothing else.
    pub(crate) fn dismiss(mut self) {
        if self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}

/// Does nothing on this system.
#[cfg(not(target_os = "linux"))]
pub fn run_if_lock_guard() {}

#[cfg(target_os = "linux")]
mod linux {
    use super::NAME;
    use procfs::process::{Process, Stat, all_processes};
    use rustix::process::{Pid, Signal, kill_process};
    use std::{
        collections::HashSet,
        env, io, process, thread,
        time::{Duration, Instant},
    };

    const POLL_INTERVAL: Duration = Duration::from_millis(50);
    /// How long SIGKILL is repeated, for the children that a process starts just before it dies.
    const KILLING_TIME: Duration = Duration::from_secs(1);

    /// A process's id and start time. The id alone may be reused.
    type Identity = (i32, u64);

    /// If this process was started as a guard, does the guard's work and exits.
    pub fn run_if_lock_guard() {
        let mut args = env::args_os();
        if args.next().is_none_or(|name| name != NAME) {
            return;
        }
        let grace_ms = args.next().and_then(|text| text.to_str()?.parse().ok()).unwrap_or_default();
        let identify = |line: String| Some(identity(&Process::new(line.parse().ok()?).ok()?.stat().ok()?));
        let work = io::stdin().lines().map_while(Result::ok).filter_map(identify).collect();
        end(work, Duration::from_millis(grace_ms));
        process::exit(0);
    }

    fn identity(stat: &Stat) -> Identity {
        (stat.pid, stat.starttime)
    }

    /// Sends SIGTERM to `work` and its descendants, and SIGKILL to those that are left after `grace`.
    fn end(mut work: HashSet<Identity>, grace: Duration) {
        let kill_at = Instant::now() + grace;
        let found = running(&mut work);
        if found.is_empty() {
            return;
        }
        send(Signal::TERM, &found);
        let mut left = found;
        while !left.is_empty() && Instant::now() < kill_at + KILLING_TIME {
            thread::sleep(POLL_INTERVAL);
            left = running(&mut work);
            if Instant::now() >= kill_at {
                send(Signal::KILL, &left);
            }
        }
        // This comes last, because a write to a terminal or a full pipe can block.
        errln!("etcdctl has died and lost its lock, so the command was stopped");
    }

    fn send(signal: Signal, pids: &[Pid]) {
        for pid in pids {
            // The process may have exited since it was listed.
            let _ = kill_process(*pid, signal);
        }
    }

    /// Adds the descendants of `work` to it, and returns those of all that still run. A descendant that has left
    /// its parent's session is a daemon, and is left alone.
    fn running(work: &mut HashSet<Identity>) -> Vec<Pid> {
        let processes = all_processes().into_iter().flatten().flatten();
        let stats: Vec<Stat> = processes.filter_map(|process| process.stat().ok()).collect();
        let mut parents: Vec<&Stat> = stats.iter().filter(|stat| work.contains(&identity(stat))).collect();
        let mut found = Vec::new();
        while let Some(parent) = parents.pop() {
            let children =
                stats.iter().filter(|stat| stat.ppid == parent.pid && stat.session == parent.session);
            parents.extend(children.filter(|child| work.insert(identity(child))));
            if parent.state != 'Z' {
                found.extend(Pid::from_raw(parent.pid));
            }
        }
        found
    }
}

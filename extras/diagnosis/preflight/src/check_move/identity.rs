//! Runs checks with another process's user, groups and capabilities, so that the kernel judges file access as
//! it does for that process.

use std::{io, thread};

/// Runs `check` on a thread with the identity of process `pid`. On Linux, each thread has its own.
pub(super) fn run_as<T: Send>(pid: u32, check: impl FnOnce() -> T + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new().spawn_scoped(scope, || assume(pid).map(|()| check()))?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[cfg(target_os = "linux")]
fn assume(pid: u32) -> io::Result<()> {
    use rustix::{
        process::{Gid, Pid, Uid, getegid, geteuid, getgroups},
        thread::{
            CapabilitySets, capabilities, set_capabilities, set_keep_capabilities, set_thread_gid,
            set_thread_groups, set_thread_uid,
        },
    };

    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let ids = |field: &str| -> Vec<u32> {
        let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap_or_default();
        line.split_whitespace().filter_map(|id| id.parse().ok()).collect()
    };
    // The last id of a line is the one for file access.
    let user = Uid::from_raw(ids("Uid:").pop().ok_or(io::ErrorKind::InvalidData)?);
    let group = Gid::from_raw(ids("Gid:").pop().ok_or(io::ErrorKind::InvalidData)?);
    let groups: Vec<Gid> = ids("Groups:").into_iter().map(Gid::from_raw).collect();
    let own = capabilities(None)?;
    let shared = own.permitted & capabilities(Pid::from_raw(pid.cast_signed()))?.effective;
    // Only what differs is set: the member's own user lacks the right to set anything.
    let others = |groups: &[Gid]| groups.iter().copied().filter(|other| *other != group).collect::<Vec<_>>();
    if others(&getgroups()?) != others(&groups) {
        set_thread_groups(&groups)?;
    }
    if getegid() != group {
        set_thread_gid(group)?;
    }
    if geteuid() != user {
        set_keep_capabilities(true)?;
        set_thread_uid(user)?;
    }
    Ok(set_capabilities(None, CapabilitySets { effective: shared, permitted: shared, ..own })?)
}

#[cfg(not(target_os = "linux"))]
fn assume(_: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

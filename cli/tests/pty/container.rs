//! The tools as a container's first process, for which signals have no default action.

use super::server::ETCDCTL;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use oxetcd_testkit::{Process, Server, skip};
use rustix::fs::{Mode, OFlags, open};
use std::{fs, process::Command};

fn in_pid_namespace(program: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--pid", "--kill-child", program]);
    command
}

fn has_namespaces() -> bool {
    in_pid_namespace("true").output().is_ok_and(|output| output.status.success())
}

/// Signals the child of `unshare`, and returns its exit code.
fn stop(unshare: &Process, signal: Signal) -> Option<i32> {
    let parent = format!("PPid:\t{}\n", unshare.pid());
    let child = fs::read_dir("/proc").expect("procfs").flatten().find_map(|entry| {
        fs::read_to_string(entry.path().join("status")).ok().filter(|status| status.contains(&parent))?;
        entry.file_name().to_str()?.parse().ok()
    });
    kill(Pid::from_raw(child.expect("the tool runs")), signal).expect("it can be signalled");
    unshare.wait().code()
}

#[test]
fn signals_end_process_1_while_it_is_blocked() {
    if !has_namespaces() {
        return skip("no PID namespace");
    }
    let dir = tempfile::tempdir().expect("a directory");
    let pipe = dir.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT] {
        let mut command = in_pid_namespace(ETCDCTL);
        command.args(["get", "key", "--endpoints=https://127.0.0.1:0", "--cacert"]).arg(&pipe);
        let tool = Process::spawn(command);
        // This succeeds once the tool has opened the pipe, which it then reads forever.
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let _writer = tool.wait_until(|| open(&pipe, flags, Mode::empty()).ok()).expect("it reads the CA");
        assert_eq!(stop(&tool, signal), Some(128 + signal as i32), "{signal}");
    }
}

#[test]
fn process_1_releases_its_lock_on_sigterm() {
    if !has_namespaces() {
        return skip("no PID namespace");
    }
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let mut command = in_pid_namespace(ETCDCTL);
    command.args(["--endpoints", server.endpoint(), "lock", "mutex", "--ttl=600"]);
    let holder = Process::spawn(command);
    holder.wait_for_log("mutex/");
    assert_eq!(stop(&holder, Signal::SIGTERM), Some(0));
    let get = ["--endpoints", server.endpoint(), "get", "--prefix", "mutex"];
    let left = Command::new(ETCDCTL).args(get).output().expect("etcdctl runs");
    assert!(left.status.success() && left.stdout.is_empty(), "{left:?}");
}

//! Background threads respect the operator's nice value and system call filter.
#![cfg(target_os = "linux")]

use crate::support::wait_until;
use oxetcd_api::etcdserverpb::{HashKvRequest, PutRequest, RangeRequest, SnapshotRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, maintenance_client::MaintenanceClient};
use oxetcd_testkit::{Server, require_program, skip};
use rustix::process::{Pid, getpriority_process};
use std::{fs, path::Path, process::Command};
use tonic::transport::Channel;

/// Runs its arguments under a part of systemd's `SystemCallFilter=~@resources`.
const FILTER: &str = r"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
#define DENY(call) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS)
int main(int argc, char **argv) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), DENY(SYS_setpriority), DENY(SYS_ioprio_set), DENY(SYS_sched_setaffinity),
        DENY(SYS_sched_setattr), DENY(SYS_sched_setscheduler), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = { sizeof rules / sizeof *rules, rules };
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) || execv(argv[1], argv + 1);
}";

async fn start_through(mut wrapper: Command, dir: &Path) -> (Server, Channel) {
    let member = Server::command(&dir.join("data"), &[]);
    wrapper.current_dir(dir).arg(member.get_program()).args(member.get_args());
    let server = Server::launch(wrapper).unwrap();
    let channel = Channel::from_shared(server.url()).unwrap().connect().await.unwrap();
    (server, channel)
}

#[tokio::test]
async fn lists_and_snapshots_survive_a_filter_that_kills_for_setpriority() {
    if !require_program("cc", &["--version"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("filter.c"), FILTER).unwrap();
    assert!(
        Command::new("cc").current_dir(&dir).args(["-o", "filter", "filter.c"]).status().unwrap().success()
    );
    let (server, channel) = start_through(Command::new(dir.path().join("filter")), dir.path()).await;
    let mut kv = KvClient::new(channel.clone());
    for key in ["k1", "k2"] {
        kv.put(PutRequest::new(key, vec![0; 1 << 20])).await.unwrap();
    }
    assert_eq!(kv.range(RangeRequest::prefix("k")).await.unwrap().into_inner().kvs.len(), 2);
    let mut snapshot =
        MaintenanceClient::new(channel).snapshot(SnapshotRequest {}).await.unwrap().into_inner();
    while snapshot.message().await.unwrap().is_some() {}
    assert!(server.is_running());
}

/// The nice value of the nicest background thread. One that has only just started still has the process's.
fn background_nice(server: &Server) -> Option<i32> {
    let threads = fs::read_dir(format!("/proc/{}/task", server.pid())).unwrap().flatten();
    threads
        .filter(|thread| fs::read(thread.path().join("comm")).is_ok_and(|name| name == b"background\n"))
        .filter_map(|thread| {
            getpriority_process(Pid::from_raw(thread.file_name().to_str()?.parse().ok()?)).ok()
        })
        .max()
}

#[tokio::test]
#[ignore = "full tier"]
async fn background_priority_is_relative_to_the_operators() {
    if !fs::read_to_string("/proc/self/status").unwrap().contains("Seccomp:\t0") {
        return skip("runs under a seccomp filter");
    }
    for increment in [0, 8, 19] {
        let dir = tempfile::tempdir().unwrap();
        let mut nice = Command::new("nice");
        nice.arg(format!("-n{increment}"));
        let (server, channel) = start_through(nice, dir.path()).await;
        let mut seen = None;
        // An idle thread can end before it is seen.
        wait_until("a background thread is seen", async || {
            KvClient::new(channel.clone()).put(PutRequest::new("k", "")).await.unwrap();
            MaintenanceClient::new(channel.clone()).hash_kv(HashKvRequest::default()).await.unwrap();
            seen = background_nice(&server);
            seen.is_some()
        })
        .await;
        assert_eq!(seen, Some((getpriority_process(None).unwrap() + increment + 5).min(19)));
    }
}

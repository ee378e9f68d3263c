//! Passwords are hidden from the command line that `ps` shows to other users, and from messages.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, PATIENCE},
};
use oxetcd_testkit::poll;
use std::{
    fs,
    net::TcpListener,
    process::{Command, Stdio},
    time::Duration,
};

const POLL: Duration = Duration::from_millis(5);

#[test]
fn a_password_among_the_arguments_is_overwritten() {
    // This listener never responds, so the command keeps running.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("it is bound").to_string();
    let calls: [&[&str]; 3] = [
        &["--user", "root:hemlig", "get", "a"],
        &["--user=root", "--password=hemlig", "get", "a"],
        &["user", "add", "alice:hemlig"],
    ];
    for call in calls {
        let mut child = Command::new(ETCDCTL)
            .args(["--endpoints", &address, "--command-timeout=100s", "--dial-timeout=100s"])
            .args(call)
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("etcdctl can be started");
        let (Ok(seen) | Err(seen)) = poll::retry(PATIENCE, POLL, || {
            let line = fs::read(format!("/proc/{}/cmdline", child.id())).expect("it runs");
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            let ended = child.try_wait().expect("a child can be asked").is_some();
            if line.contains("xxxxxx") || ended { Ok(line) } else { Err(line) }
        });
        let _ = (child.kill(), child.wait());
        assert!(seen.contains("xxxxxx") && !seen.contains("hemlig"), "{call:?}: {seen}");
    }
}

#[test]
fn messages_name_a_setting_without_its_secret() {
    let endpoint = format!("--endpoints=http://{}", oxetcd_testkit::free_address());
    let get = "get k --dial-timeout=1ms --command-timeout=1ms";
    for (variable, line, expected) in [
        ("ETCDCTL_ROOT_PW=hemlig", get, "ETCDCTL_ROOT_PW=***"),
        ("ETCDCTL_USERNAME=root:hemlig", get, "ETCDCTL_USERNAME=***"),
        ("ETCDCTL_USER=root:hemlig", &format!("{get} --debug"), "ETCDCTL_USER=root:***"),
        ("ETCDCTL_PASSWORD=hemlig", &format!("{get} --debug"), "ETCDCTL_PASSWORD=***"),
        ("ETCDCTL_AUTH_JWT_TOKEN=hemlig", &format!("{get} --debug"), "ETCDCTL_AUTH_JWT_TOKEN=***"),
        ("ETCDCTL_API=3", "get k -password=hemlig", "-password=***"),
        ("ETCDCTL_API=3", "get k -url=postgres://me:hemlig@host", "-url=***"),
        ("ETCDCTL_API=2", "--no-sync --debug user add ann:hemlig", "cURL Command"),
    ] {
        let mut command = Command::new(ETCDCTL);
        command.envs(variable.split_once('=')).arg(&endpoint).args(line.split(' '));
        let stderr = String::from_utf8(command.output_in_time().unwrap().stderr).unwrap();
        assert!(stderr.contains(expected) && !stderr.contains("hemlig"), "{variable} {line}: {stderr}");
    }
}

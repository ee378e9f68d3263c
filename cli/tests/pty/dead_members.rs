//! Commands that address each endpoint by itself, when the first endpoint is dead.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use oxetcd_testkit::{free_address, poll};
use std::{net::TcpListener, process::Command, time::Duration};

/// Runs etcdctl, and returns its exit code, standard output and standard error.
fn ctl(endpoints: &str, line: &str) -> (Option<i32>, String, String) {
    let mut command = Command::new(ETCDCTL);
    let output = command.args(["--endpoints", endpoints]).args(line.split(' ')).output_in_time().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn move_leader_does_not_wait_for_dead_endpoints() {
    let server = Server::start();
    let members = server.ctl(&["member", "list"]).1;
    let id = members.split(',').next().unwrap();
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    let dead = [free_address(), frozen.local_addr().unwrap()].map(|address| address.to_string());

    let endpoints = format!("{},{}", dead.join(","), server.endpoint());
    let (code, stdout, stderr) = ctl(&endpoints, &format!("move-leader {id} --command-timeout=1000s"));
    assert_eq!((code, &*stderr), (Some(0), ""));
    assert!(stdout.starts_with("Leadership transferred"), "{stdout}");

    let (code, _, stderr) = ctl(&dead.join(","), &format!("move-leader {id} --command-timeout=100ms"));
    assert_eq!(code, Some(1));
    assert!(
        dead.iter().all(|endpoint| stderr.contains(&format!("status of endpoint {endpoint} "))),
        "{stderr}"
    );
}

#[test]
#[ignore = "full tier"]
fn a_failed_login_at_a_dead_endpoint_does_not_skip_the_others() {
    let server = Server::start_with("http", &["--bcrypt-cost=4"]);
    for setup in [&["user", "add", "root:secret"][..], &["auth", "enable"]] {
        assert_eq!(server.ctl(setup).0, Some(0));
    }
    let endpoints = format!("{},{}", free_address(), server.endpoint());
    for command in ["endpoint status", "endpoint hashkv", "defrag"] {
        // On a busy machine, the short timeout may expire at the live member too.
        let reaches_the_live_member = || {
            let line = format!("{command} --user=root:secret --dial-timeout=500ms --command-timeout=100s");
            let (code, stdout, stderr) = ctl(&endpoints, &line);
            assert_eq!(code, Some(2), "{stderr}");
            stdout.contains(server.endpoint())
        };
        assert!(poll::until(Duration::from_secs(60), Duration::ZERO, reaches_the_live_member), "{command}");
    }
    let twice = [server.endpoint(); 2].join(",");
    let (code, _, stderr) = ctl(&twice, "defrag --user=root:wrong --dial-timeout=100s");
    assert!(code == Some(2) && !stderr.contains("Failed to log in"), "a wrong password ends it: {stderr}");
}

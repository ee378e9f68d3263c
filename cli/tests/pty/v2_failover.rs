//! v2 writes that must not be applied twice, when a member fails.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use std::{
    io::Read as _,
    net::TcpListener,
    process::{Command, Output},
    sync::mpsc,
    thread,
};

fn v2(endpoints: &str, args: &[&str]) -> Output {
    Command::new(ETCDCTL)
        .env("ETCDCTL_API", "2")
        .args(["--no-sync", "--timeout=100s", "--total-timeout=100s", "--endpoints", endpoints])
        .args(args)
        .output_in_time()
        .expect("etcdctl can be started")
}

#[test]
fn a_write_skips_members_that_refuse_the_connection() {
    let server = Server::start();
    let dir = tempfile::tempdir().unwrap();
    let dead = format!("unix://{},", dir.path().join("absent").display());
    let endpoints = format!("{}http://{}", dead.repeat(9), server.endpoint());
    for args in [&["mk", "k", "v"][..], &["rm", "k"], &["mk", "--in-order", "queue", "job"]] {
        let output = v2(&endpoints, args);
        assert!(output.status.success(), "{args:?}: {output:?}");
    }
}

#[test]
fn a_write_whose_response_is_lost_is_not_sent_again() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoints = format!("http://{0},http://{0}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || {
        for mut connection in listener.incoming().map(Result::unwrap) {
            let mut method = [0; 3];
            connection.read_exact(&mut method).unwrap();
            if method != *b"GET" {
                sender.send(()).unwrap();
            }
        }
    });
    for args in [&["mk", "k", "v"][..], &["rm", "k"], &["mk", "--in-order", "queue", "job"]] {
        assert!(!v2(&endpoints, args).status.success());
        assert_eq!(requests.try_iter().count(), 1, "{args:?}");
    }
}

#[test]
fn a_write_avoids_frozen_members() {
    let server = Server::start();
    // The kernel accepts connections, and nothing reads them.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let frozen = vec![format!("http://{}", listener.local_addr().unwrap()); 4].join(",");
    let endpoints = format!("{frozen},http://{},{frozen}", server.endpoint());
    for args in [&["mk", "k", "v"][..], &["rm", "k"], &["mk", "--in-order", "queue", "job"]] {
        let output = v2(&endpoints, args);
        assert!(output.status.success(), "{args:?}: {output:?}");
    }
}

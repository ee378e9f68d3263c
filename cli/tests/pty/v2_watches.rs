//! The long polls of the v2 `watch` and `exec-watch`, against a scripted member.

use super::server::{ETCDCTL, PATIENCE};
use oxetcd_testkit::Process;
use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    process::Command,
};

/// An etcdctl that has text on its standard input, and the listeners of its two members.
struct Watcher {
    process: Process,
    members: [TcpListener; 2],
}

impl Watcher {
    fn start(args: &[&str]) -> Watcher {
        let members = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        for member in &members {
            member.set_nonblocking(true).unwrap();
        }
        let urls = members.each_ref().map(|member| format!("http://{}", member.local_addr().unwrap()));
        let mut command = Command::new("sh");
        command.env("ETCDCTL_API", "2").args([
            "-c",
            "exec \"$0\" \"$@\" <<END\nfor the caller\nEND",
            ETCDCTL,
        ]);
        command.args(["--no-sync", "--endpoints", &urls.join(",")]).args(args);
        Watcher { process: Process::spawn(command), members }
    }

    fn accept(&self, member: usize) -> TcpStream {
        let (connection, _) = self.process.wait_until(|| self.members[member].accept().ok()).unwrap();
        connection.set_nonblocking(false).unwrap();
        connection.set_read_timeout(Some(PATIENCE)).unwrap();
        connection
    }
}

fn read_poll(connection: &TcpStream, wait_index: u64) {
    let lines = BufReader::new(connection).lines().map(Result::unwrap);
    let head = lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
    assert!(head.contains(&format!("&waitIndex={wait_index} ")), "{head:?}");
}

/// Reads a poll for `wait_index`, and sends the headers of a store at index 7.
fn accept_poll(mut connection: &TcpStream, wait_index: u64) {
    read_poll(connection, wait_index);
    connection
        .write_all(b"HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nTransfer-Encoding: chunked\r\n\r\n")
        .unwrap();
}

fn send_change(mut connection: &TcpStream, index: u64) {
    let body =
        format!(r#"{{"action":"set","node":{{"key":"/k","value":"v{index}","modifiedIndex":{index}}}}}"#);
    connection.write_all(format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len()).as_bytes()).unwrap();
}

#[test]
fn a_watch_keeps_its_connection_until_the_member_closes_it() {
    let watcher = Watcher::start(&["watch", "--forever", "--after-index=7", "k"]);
    for indexes in [8..12, 12..14] {
        let connection = watcher.accept(0);
        for index in indexes {
            accept_poll(&connection, index);
            send_change(&connection, index);
            watcher.process.wait_for_log(&format!("v{index}"));
        }
    }
}

#[test]
fn a_repeated_poll_starts_where_the_first_did() {
    let watcher = Watcher::start(&["watch", "k"]);
    accept_poll(&watcher.accept(0), 0);
    let mut connection = watcher.accept(1);
    accept_poll(&connection, 8);
    connection.write_all(b"0\r\n\r\n").unwrap();
    accept_poll(&connection, 8);
    send_change(&connection, 9);
    assert!(watcher.process.wait().success());
}

#[test]
fn a_cleared_history_ends_only_a_watch_that_was_given_its_index() {
    const CLEARED: &str =
        r#"{"errorCode":401,"message":"The event in requested index is outdated and cleared"}"#;
    for (args, first_index) in [(&["watch", "k"][..], 0), (&["watch", "--after-index=7", "k"], 8)] {
        let watcher = Watcher::start(args);
        let mut connection = watcher.accept(0);
        accept_poll(&connection, first_index);
        connection.write_all(b"0\r\n\r\n").unwrap();
        read_poll(&connection, 8);
        let response =
            format!("HTTP/1.1 400 Bad Request\r\nContent-Length: {}\r\n\r\n{CLEARED}", CLEARED.len());
        connection.write_all(response.as_bytes()).unwrap();
        if first_index == 0 {
            accept_poll(&connection, 0);
            send_change(&connection, 2000);
            watcher.process.wait_for_log("may have been missed");
        }
        assert_eq!(watcher.process.wait().success(), first_index == 0);
    }
}

#[test]
fn an_idle_poll_has_tcp_keepalive() {
    const KEEPALIVE_TIMER: &str = "02:";
    let watcher = Watcher::start(&["watch", "k"]);
    let connection = watcher.accept(0);
    accept_poll(&connection, 0);
    let ports =
        [connection.peer_addr(), connection.local_addr()].map(|end| format!(":{:04X}", end.unwrap().port()));
    let has_timer = |socket: &str| {
        let fields: Vec<_> = socket.split_whitespace().collect();
        fields[1].ends_with(&ports[0])
            && fields[2].ends_with(&ports[1])
            && fields[5].starts_with(KEEPALIVE_TIMER)
    };
    let found = || fs::read_to_string("/proc/net/tcp").unwrap().lines().any(has_timer).then_some(());
    watcher.process.wait_until(found).unwrap();
}

#[test]
fn the_command_of_exec_watch_has_no_input() {
    let watcher = Watcher::start(&["exec-watch", "k", "--", "sh", "-c", "echo \"read: [$(cat)]\""]);
    let connection = watcher.accept(0);
    accept_poll(&connection, 0);
    send_change(&connection, 8);
    assert_eq!(watcher.process.wait_for_log("read:"), "read: []");
}

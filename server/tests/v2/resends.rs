//! Which requests the v2 etcdctl sends to the next member when a response is lost.

use oxetcd_testkit::{Process, beside};
use std::{net::TcpListener, process::Command};

#[test]
fn creations_and_deletions_are_sent_once() {
    // A write follows a health check of each member, so a repeated one would make four connections.
    for (line, expected) in
        [("mk key value", 3), ("mkdir dir", 3), ("rm key", 3), ("rmdir dir", 3), ("get key", 2)]
    {
        let members = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        for member in &members {
            member.set_nonblocking(true).unwrap();
        }
        let urls = members.each_ref().map(|member| format!("http://{}", member.local_addr().unwrap()));
        let mut command = Command::new(beside("oxetcd-cli", "etcdctl"));
        command.env("ETCDCTL_API", "2").args(["--no-sync", "--timeout=60s", "--total-timeout=60s"]);
        command.args(["--endpoints", &urls.join(",")]).args(line.split(' '));
        let etcdctl = Process::spawn(command);
        let mut attempts = 0;
        let close_connections = || {
            attempts += members.iter().filter(|member| member.accept().is_ok()).count();
            None::<()>
        };
        etcdctl.wait_until(close_connections).expect_err("only the exit ends the wait");
        assert_eq!(attempts, expected, "{line}: {}", etcdctl.log());
    }
}

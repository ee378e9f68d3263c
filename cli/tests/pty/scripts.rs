//! What scripts rely on: the snapshot commands of etcd 3.5, the texts that installers search for, and a
//! silent stderr on success.
//!
//! covers: etcdctl snapshot status
//! covers: etcdctl snapshot restore --backend --bump-revision --data-dir --initial-advertise-peer-urls
//! covers: etcdctl snapshot restore --initial-cluster
//! covers: etcdctl snapshot restore --initial-cluster-token --initial-memory-map-size --mark-compacted --name
//! covers: etcdctl snapshot restore --skip-hash-check --wal-dir

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use oxetcd_testkit::relay::{Pipe, Relay};
use std::{net::TcpListener, process::Command, sync::Arc};
use tokio::sync::Notify;

/// Runs etcdctl in the server's directory, in an installer's environment. Returns exit code, stdout and
/// stderr.
fn ctl(server: &Server, line: &str) -> (Option<i32>, String, String) {
    let mut command = Command::new(ETCDCTL);
    command
        .env("ETCDCTL_API", "3")
        .env("ETCDCTL_ENDPOINTS", server.endpoint())
        .env("ETCDCTL_COMMAND_TIMEOUT", "100s");
    let output = command
        .args(line.split_whitespace())
        .current_dir(server.dir.path())
        .output_in_time()
        .expect("it starts");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn snapshots_are_inspected_and_restored_as_with_3_5() {
    let server = Server::start();
    for line in ["put k old", "put k v", "snapshot save s.db"] {
        assert_eq!(ctl(&server, line).0, Some(0));
    }
    // These commands accept a flag together with its environment variable.
    let (code, json, notice) =
        ctl(&server, "--endpoints=unused:1 --cacert=missing snapshot status s.db -w json");
    assert_eq!((code, &*notice), (Some(0), "Deprecated: Use `etcdutl snapshot status` instead.\n\n"));
    let status: serde_json::Map<_, _> = serde_json::from_str(&json).expect("JSON");
    assert_eq!((status.len(), &status["revision"]), (4, &3.into()), "{json}");
    assert!(status["totalKey"].as_u64() > Some(2), "all records count: {json}");
    assert_eq!(ctl(&server, "snapshot status s.db").1.split(", ").count(), 4);
    let table = ctl(&server, "snapshot status s.db -w table").1;
    assert!(
        table.starts_with("+--") && table.contains("| REVISION | TOTAL KEYS | TOTAL SIZE |\n"),
        "{table}"
    );

    let (code, _, log) = ctl(
        &server,
        "snapshot restore s.db --name m --initial-cluster m=http://127.0.0.1:7 --initial-cluster-token t \
         --initial-advertise-peer-urls http://127.0.0.1:7 --data-dir new --wal-dir log --skip-hash-check=true \
         --bump-revision 100 --mark-compacted --initial-memory-map-size 1 --backend bolt",
    );
    assert!(
        code == Some(0) && log.starts_with("Deprecated: Use `etcdutl snapshot restore` instead.\n"),
        "{log}"
    );
    let [data, wal] = [("data-dir", "new"), ("wal-dir", "log")]
        .map(|(flag, name)| format!("--{flag}={}", server.dir.path().join(name).display()));
    let got = Server::start_with("http", &[&data, &wal]).ctl(&["get", "k", "-w=fields"]).1;
    assert!(got.contains("\"Revision\" : 103\n") && got.contains("\"Value\" : \"v\"\n"), "{got}");
    // As RKE calls it, with an endpoint in brackets and flags for TLS that are not needed.
    let line =
        "--endpoints=[127.0.0.1:2379] --cacert ca --cert c --key k snapshot restore s.db --data-dir=rke/";
    assert_eq!(ctl(&server, line).0, Some(0));
    assert!(server.dir.path().join("rke/member/snap").is_dir());
    assert_eq!(ctl(&server, "snapshot restore").0, Some(128));
}

#[test]
fn kubespray_finds_the_texts_that_it_searches_for() {
    let server = Server::start();
    let (code, out, _) = ctl(&server, "endpoint health");
    assert!(code == Some(0) && out.contains(" is healthy"), "{out}");

    // The installer takes the ID from the first column, and selects by peer URL.
    let list = ctl(&server, "member list").1;
    let columns: Vec<&str> = list.split(", ").collect();
    let json: serde_json::Value = serde_json::from_str(&ctl(&server, "member list -w json").1).expect("JSON");
    assert_eq!(json["members"][0]["ID"].as_u64(), u64::from_str_radix(columns[0], 16).ok(), "{list}");
    assert_eq!(json["members"][0]["peerURLs"][0], columns[3]);
    let (code, _, said) = ctl(&server, &format!("member add again --peer-urls={}", columns[3]));
    assert!(code == Some(1) && said.contains("Peer URLs already exists"), "{said}");

    let silent = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let endpoint = format!("--endpoints={}", silent.local_addr().expect("it is bound"));
    let args = [&endpoint, "--dial-timeout=100ms", "--command-timeout=100ms", "endpoint", "health"];
    let output = Command::new(ETCDCTL).args(args).output_in_time().expect("it starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains(" is unhealthy") && said.ends_with("Error: unhealthy cluster\n"), "{said}");
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(1), &b""[..]));
}

/// Relays to `endpoint`, but only once two connections have come: etcdctl opens the second when its login is
/// slow.
fn slow_relay(endpoint: &str) -> Relay {
    let second_is_connected = Arc::new(Notify::new());
    let mut connections = 0;
    let relay = Relay::start_on_thread(move |connection| {
        connections += 1;
        let is_first = connections == 1;
        let second_is_connected = second_is_connected.clone();
        async move {
            if is_first {
                second_is_connected.notified().await;
            }
            let (requests, responses) = connection.dial().await.expect("the server listens");
            second_is_connected.notify_one();
            let forward_and_close = |mut pipe: Pipe| async move { pipe.forward().await };
            tokio::join!(forward_and_close(requests), forward_and_close(responses));
        }
    });
    relay.set_target(endpoint);
    relay
}

#[test]
#[ignore = "full tier"]
fn only_a_failed_command_warns() {
    let server = Server::start();
    // A login without authentication is refused, and so is the first attempt to enable it without the role.
    for line in ["--user=root:pw --dial-timeout=100s put k v", "user add root:pw", "auth enable"] {
        let (code, _, said) = ctl(&server, line);
        assert_eq!((code, &*said), (Some(0), ""), "{line}");
    }
    let relay = slow_relay(server.endpoint());
    let mut slow = Command::new(ETCDCTL);
    slow.args(["--endpoints", &relay.address().to_string(), "--user=root:pw"]);
    let output = slow
        .args(["--dial-timeout=100s", "--command-timeout=100s", "put", "k", "v"])
        .output_in_time()
        .expect("it starts");
    assert_eq!((&output.stdout[..], &output.stderr[..]), (&b"OK\n"[..], &b""[..]), "{output:?}");

    let (code, _, said) = ctl(&server, "get k");
    assert!(code == Some(1) && said.starts_with("{\"level\":\"warn\""), "{said}");
    assert!(said.ends_with("Error: etcdserver: user name is empty\n"), "{said}");
}

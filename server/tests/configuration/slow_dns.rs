//! Members that know each other by name, under a resolver that is late, slow or silent.
//!
//! Each test runs again in network and mount namespaces of its own, where it replaces `/etc/resolv.conf`.

use crate::support::{Server, http};
use oxetcd_datadir::{Member, Restore};
use oxetcd_testkit::{Process, free_port, http::is_healthy, require_program};
use std::{
    net::UdpSocket,
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

const INSIDE: &str = "OXETCD_TEST_OWN_RESOLVER";
const LATENCY: Duration = Duration::from_secs(3);
static IS_SILENT: AtomicBool = AtomicBool::new(false);

/// Every name has the address 127.0.0.1.
fn serve_names(socket: &UdpSocket, latency: Duration) {
    let mut query = [0; 512];
    while let Ok((_, asker)) = socket.recv_from(&mut query) {
        let end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap() + 5;
        let is_ipv4 = query[end - 3] == 1;
        let record: &[u8] = if is_ipv4 { b"\xc0\x0c\0\x01\0\x01\0\0\0\x01\0\x04\x7f\0\0\x01" } else { b"" };
        let response =
            [&query[..2], &[0x85, 0x80, 0, 1, 0, is_ipv4.into(), 0, 0, 0, 0], &query[12..end], record]
                .concat();
        let socket = socket.try_clone().unwrap();
        if !IS_SILENT.load(Ordering::Relaxed) {
            thread::spawn(move || {
                thread::sleep(latency);
                socket.send_to(&response, asker)
            });
        }
    }
}

fn member(dir: &Path, number: usize, ports: &[u16], state: &str) -> Process {
    let url = |number: usize| format!("http://m{number}.cluster.test:{}", ports[number]);
    let all: Vec<_> = (0..ports.len()).map(|number| format!("m{number}={}", url(number))).collect();
    let mut command = Server::command(&dir.join(number.to_string()), &["--strict-reconfig-check=false"]);
    command.args([
        format!("--name=m{number}"),
        format!("--listen-peer-urls=http://127.0.0.1:{}", ports[number]),
    ]);
    command.args(["--initial-advertise-peer-urls", &url(number), "--initial-cluster", &all.join(",")]);
    command.args(["--initial-cluster-state", state]).env("NO_PROXY", "*");
    if IS_SILENT.load(Ordering::Relaxed) {
        // A look-up then takes longer than the test waits for a start.
        command.env("RES_OPTIONS", "timeout:30 attempts:5");
    }
    Process::spawn(command)
}

/// Runs the test `name` again in namespaces of its own, and returns `false`. Returns `true` in that second
/// run.
fn enter_namespaces(name: &str) -> bool {
    if std::env::var_os(INSIDE).is_some() {
        return true;
    }
    if require_program("unshare", &["-rnm", "ip", "link", "set", "lo", "up"]) {
        let dir = tempfile::tempdir().unwrap();
        let setup = r#"ip link set lo up && yes nameserver 127.0.0.1 | head -n 3 >"$0" && mount --bind "$0" /etc/resolv.conf && exec "$@""#;
        let mut again = Command::new("unshare");
        again.args(["-rnm", "sh", "-c", setup]).arg(dir.path().join("resolv.conf")).env(INSIDE, "1");
        again.arg(std::env::current_exe().unwrap()).args([&format!("slow_dns::{name}"), "--include-ignored"]);
        let output = again.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("ok. 1 passed"), "{text}{}", String::from_utf8_lossy(&output.stderr));
    }
    false
}

#[test]
#[ignore = "full tier"]
fn first_start_and_join_wait_for_a_name_to_resolve() {
    if !enter_namespaces("first_start_and_join_wait_for_a_name_to_resolve") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let start = |name: &str, port: u16, others: &str, state: &str| {
        let url = format!("http://127.0.0.1:{port}");
        let mut command = Server::command(&dir.path().join(name), &["--name", name]);
        command.args(["--listen-peer-urls", &url, "--initial-advertise-peer-urls", &url]);
        command.arg(format!("--initial-cluster={others}{name}=http://{name}.cluster.test:{port}"));
        command.args(["--initial-cluster-state", state]);
        Process::spawn(command)
    };
    let [sole_port, leader_port, joining_port] = [(); 3].map(|()| free_port());
    let leader_url = format!("http://127.0.0.1:{leader_port}");
    let cluster = format!("default={leader_url}");
    let urls = ["--listen-peer-urls", &leader_url, "--initial-advertise-peer-urls", &leader_url];
    let leader =
        Server::start(&dir.path().join("leader"), &[&urls[..], &["--initial-cluster", &cluster]].concat());
    let add = format!(r#"{{"peerURLs":["http://127.0.0.1:{joining_port}"]}}"#);
    assert_eq!(http(leader.endpoint(), "POST", "/v3/cluster/member/add", &add).status, 200);

    let waiting = [
        start("sole", sole_port, "", "new"),
        start("joining", joining_port, &format!("{cluster},"), "existing"),
    ];
    for member in &waiting {
        member.wait_for_log("waiting for DNS");
    }
    let socket = UdpSocket::bind("127.0.0.1:53").unwrap();
    thread::spawn(move || serve_names(&socket, Duration::ZERO));
    for member in waiting {
        Server::ready(member).unwrap();
    }
}

#[test]
#[ignore = "full tier"]
fn a_cluster_forms_grows_and_reconnects() {
    if !enter_namespaces("a_cluster_forms_grows_and_reconnects") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let socket = UdpSocket::bind("127.0.0.1:53").unwrap();
    thread::spawn(move || serve_names(&socket, LATENCY));
    let dir = dir.path();
    let ports = [free_port(), free_port(), free_port()];
    let ready = |process| Server::ready(process).unwrap();
    let [first, second] = [0, 1].map(|number| member(dir, number, &ports[..2], "new")).map(ready);
    let add = format!(r#"{{"peerURLs":["http://m2.cluster.test:{}"]}}"#, ports[2]);
    assert_eq!(http(first.endpoint(), "POST", "/v3/cluster/member/add", &add).status, 200);
    let third = ready(member(dir, 2, &ports, "existing"));

    second.kill();
    std::fs::remove_dir_all(dir.join("1")).unwrap();
    let wiped = Server::ready(member(dir, 1, &ports[..2], "new")).err().expect("a wiped member is refused");
    assert!(wiped.output.contains("already been bootstrapped"), "{}", wiped.output);

    // The restarted member resolves no name, so the other one must find it.
    IS_SILENT.store(true, Ordering::Relaxed);
    third.kill();
    let third = ready(member(dir, 2, &ports, "existing"));
    let address = first.endpoint().parse().unwrap();
    first.process().wait_until(|| is_healthy(address, "/health").then_some(())).unwrap();
    assert!(third.terminate().success());

    // A restored sole member still has the old --initial-cluster.
    first.kill();
    let data_dir = dir.join("restored/0");
    let peer_urls = vec![format!("http://m0.cluster.test:{}", ports[0])];
    let restore = Restore {
        snapshot: dir.join("2/member/snap/db"),
        wal_dir: data_dir.join("member/wal"),
        data_dir,
        members: vec![Member { id: 1, name: "m0".into(), peer_urls, ..Member::default() }],
        me: 1,
        skip_hash_check: true,
        bump_revision: 0,
        backend: None,
    };
    restore.execute(&mut |_| {}).unwrap();
    assert!(ready(member(&dir.join("restored"), 0, &ports, "new")).terminate().success());
}

//! The official server and ours take turns on one data directory; each continues where the other stopped.
//!
//! `cargo xtask mixed` runs this: it fetches the official release and says in `OXETCD_OFFICIAL` where it is.

use crate::{
    state::{State, connect, read, snap, write},
    support::{Server, http, http_get},
};
use oxetcd_storage_bolt::Reader;
use oxetcd_testkit::{http::has_decided_versions, not_applicable};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

const TURNS: usize = 3;
/// One engine that works on etcd's file in place, and one that imports and exports it.
const ENGINES: [&str; 2] = ["bolt", "lmdb"];

/// Starts the member with the official `program`, or else with ours. Waits for the cluster version, without
/// which an older etcd could not get its data back.
pub(crate) fn launch(
    program: Option<&Path>,
    dir: &Path,
    ports: (u16, u16),
    more: &[&str],
    name: &str,
) -> Server {
    let client = format!("http://127.0.0.1:{}", ports.0);
    let peer = format!("http://127.0.0.1:{}", ports.1);
    let cluster = format!("m={peer}");
    let flags = [
        "--name",
        "m",
        "--listen-client-urls",
        &client,
        "--advertise-client-urls",
        &client,
        "--listen-peer-urls",
        &peer,
        "--initial-advertise-peer-urls",
        &peer,
        "--initial-cluster",
        &cluster,
        "--snapshot-count",
        "20",
    ];
    let mut command = Command::new(program.unwrap_or(oxetcd_testkit::server_program()));
    command.arg("--data-dir").arg(dir).args(flags).args(more);
    let server = Server::launch(command).unwrap_or_else(|refusal| panic!("{name}: {refusal:?}"));
    let address = server.endpoint().parse().expect("an address");
    let decided = server.process().wait_until(|| has_decided_versions(address).then_some(()));
    decided.unwrap_or_else(|error| panic!("{name} has not decided its versions: {error}"));
    server
}

/// Checks a member's state against `before`, writes to it, and stops it.
async fn turn(server: Server, dir: &Path, before: Option<State>, name: &str) -> State {
    let channel = connect(&server.url()).await;
    if let Some(before) = before {
        assert_eq!(read(&channel).await, before, "as {name} found it");
    }
    write(&channel, name).await;
    let after = read(&channel).await;
    drop(channel);
    server.terminate();
    let database = Reader::open(snap(dir).join("db")).expect("a database");
    database.check().unwrap_or_else(|damage| panic!("as {name} left it: {damage}"));
    after
}

/// Both in turn, beginning with the official program or ours.
async fn take_turns(official: &Path, official_begins: bool, engine: &str) {
    let dir = tempfile::tempdir().expect("a folder");
    // Keep the ports across turns, because the member's identity depends on its URLs.
    let ports = (oxetcd_testkit::free_port(), oxetcd_testkit::free_port());
    let mut state = None;
    for number in 0..2 * TURNS {
        let is_official = (number % 2 == 0) == official_begins;
        let name = format!("{}{number}", if is_official { "official" } else { "ours" });
        let flags = if is_official { &[][..] } else { &["--backend", engine] };
        let server = launch(is_official.then_some(official), dir.path(), ports, flags, &name);
        state = Some(turn(server, dir.path(), state, &name).await);
    }
}

/// The version of an official program: `3.7.1`.
pub(crate) fn version(official: &Path) -> String {
    let said = Command::new(official).arg("--version").output().expect("it runs").stdout;
    String::from_utf8_lossy(&said).split_whitespace().nth(2).expect("etcd Version: ...").to_owned()
}

pub(crate) fn official() -> PathBuf {
    let folder =
        std::env::var_os("OXETCD_OFFICIAL").expect("OXETCD_OFFICIAL names a folder: see `cargo xtask mixed`");
    Path::new(&folder).join("etcd")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn etcd_and_oxetcd_alternate_on_one_data_dir_external() {
    for engine in ENGINES {
        take_turns(&official(), true, engine).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn etcd_can_take_over_a_new_oxetcd_data_dir_external() {
    let official = official();
    if !version(&official).starts_with("3.7.") {
        return not_applicable("this release cannot open the data of a new 3.7 cluster");
    }
    for engine in ENGINES {
        take_turns(&official, false, engine).await;
    }
}

#[test]
#[ignore = "needs the official etcd: cargo xtask mixed"]
fn etcd_and_oxetcd_share_v2_keys_in_one_data_dir_external() {
    let official = official();
    if !version(&official).starts_with("3.5.") {
        return not_applicable("this release has no v2 API");
    }
    let dir = tempfile::tempdir().expect("a folder");
    let ports = (oxetcd_testkit::free_port(), oxetcd_testkit::free_port());
    let mut before = None;
    for turn in 0..2 * TURNS {
        let server = launch((turn % 2 == 0).then_some(&official), dir.path(), ports, &["--enable-v2"], "v2");
        let keys = || http_get(server.endpoint(), "/v2/keys/?sorted=true&quorum=true");
        assert!(before.is_none_or(|before| before == keys()), "turn {turn}: {:?}", keys());
        for number in 0..15 {
            assert!(
                http(server.endpoint(), "PUT", &format!("/v2/keys/{number}?value={turn}"), "").status < 300
            );
        }
        before = Some(keys());
        server.kill();
    }
}

#[test]
#[ignore = "needs the official etcd: cargo xtask mixed"]
fn a_directory_from_the_backup_command_of_etcd_3_5_starts_as_a_new_cluster_external() {
    let official = official();
    if !version(&official).starts_with("3.5.") {
        return not_applicable("this release has no backup command");
    }
    let v3_key = |server: &Server| http(server.endpoint(), "POST", "/v3/kv/range", r#"{"key":"aw=="}"#).body;
    let v2_keys = |server: &Server| http_get(server.endpoint(), "/v2/keys/?sorted=true&quorum=true");
    // Only the longer history has a raft snapshot.
    for (writes, with_v3, engine) in
        [(3, true, "bolt"), (3, false, "lmdb"), (30, true, "lmdb"), (30, false, "memory")]
    {
        let dir = tempfile::tempdir().unwrap();
        let source = dir.path().join("source");
        let ports = (oxetcd_testkit::free_port(), oxetcd_testkit::free_port());
        let server = launch(Some(&official), &source, ports, &["--enable-v2"], "etcd");
        for number in 0..writes {
            assert!(http(server.endpoint(), "PUT", &format!("/v2/keys/{number}?value=v"), "").status < 300);
        }
        let put = r#"{"key":"aw==","value":"dmFsdWU="}"#;
        assert_eq!(http(server.endpoint(), "POST", "/v3/kv/put", put).status, 200);
        server.terminate();

        let back_up = |name: &str| {
            let target = dir.path().join(name);
            let mut command = Command::new(official.with_file_name("etcdutl"));
            command.args(["backup", &format!("--with-v3={with_v3}"), "--data-dir"]).arg(&source);
            assert!(command.arg("--backup-dir").arg(&target).output().unwrap().status.success());
            target
        };
        // A backup can change the indexes of the v2 keys, so etcd's own start on it is the reference.
        let server = launch(
            Some(&official),
            &back_up("reference"),
            ports,
            &["--enable-v2", "--force-new-cluster"],
            "etcd",
        );
        let expected = v2_keys(&server);
        assert_eq!(expected.1.matches("createdIndex").count(), writes);
        server.kill();

        let backup = back_up("backup");
        for state in ["--initial-cluster-state=new", "--initial-cluster-state=existing"] {
            let refusal = Server::try_start(&backup, &[state]).err().expect("it needs the flag");
            assert!(refusal.output.contains("start it once with --force-new-cluster"), "{}", refusal.output);
        }
        // The kill leaves the forced changes only in the log, unless the engine has just committed.
        Server::start(&backup, &["--force-new-cluster", "--backend", engine]).kill();
        for start in ["after the kill", "after a clean stop"] {
            let server = Server::start(&backup, &["--backend", engine]);
            assert_eq!(v2_keys(&server), expected, "{engine}, {start}");
            assert_eq!(v3_key(&server).contains("dmFsdWU="), with_v3, "{engine}, {start}");
            let members = http(server.endpoint(), "POST", "/v3/cluster/member/list", "{}").body;
            assert_eq!(members.matches("peerURLs").count(), 1, "{members}");
            assert!(server.terminate().success());
        }
    }
}

//! Which states of a cluster are ready, and what its members must hash for that.
//!
//! The rehearsal passes its choice of scans on to doctor.
//! covers: etcdctl doctor --scan --scan-limit-bytes

use super::{Site, call, kinds, put};
use crate::support::Server;
use oxetcd_testkit::{Process, free_address, server_program};
use serde_json::json;
use std::{fs, path::Path, process::Command};

/// With this variable, every store counts as large.
const ALL_LARGE: (&str, &str) = ("OXETCD_LIMITS", "small_store_bytes=1");

fn compact(server: &Server) {
    call(
        server,
        "kv/compaction",
        &json!({ "revision": put(server)["header"]["revision"], "physical": true }).to_string(),
    );
}

#[test]
#[ignore = "full tier"]
fn member_with_separate_http_ports_is_ready_and_a_large_one_is_hashed_only_on_request() {
    let site = Site::new();
    let [client, pages] = [(); 2].map(|()| format!("http://{}", free_address()));
    let flags = [
        "--listen-client-urls",
        &client,
        "--advertise-client-urls",
        &client,
        "--listen-client-http-urls",
        &pages,
    ];
    let server = Server::start(&site.path("members"), &flags);
    for scans in [false, true] {
        let mut command = site.command(&[format!("--pid={}", server.pid()), format!("--scan={scans}")]);
        let report = site.report(command.envs([ALL_LARGE]));
        assert!(report["verdict"] == "ready" && report["member_hash"].is_number() == scans, "{report}");
    }
}

#[test]
#[ignore = "full tier"]
fn cluster_with_a_learner_is_ready_unless_that_is_down() {
    let site = Site::new();
    let (voter, flags) = site.start(server_program(), 1, &[]).remove(0);
    let [client, peer] = [(); 2].map(|()| format!("http://{}", free_address()));
    call(&voter, "cluster/member/add", &json!({ "peerURLs": [peer], "isLearner": true }).to_string());
    let mut command = Command::new(server_program());
    command.args([
        "--name=m1",
        "--initial-cluster-state=existing",
        &site.flag("data-dir", "members/learner"),
    ]);
    command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
    command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
    command.arg(format!("--initial-cluster=m0=http://{},m1={peer}", voter.peer()));
    let learner = Server::launch(command).unwrap();
    for member in [&voter, &learner] {
        let report = site.report(&mut site.command(&[format!("--pid={}", member.pid())]));
        assert!(report["verdict"] == "ready" && kinds(&report, "hashes") == ["note"], "{report}");
    }
    learner.kill();
    let output = site.command(&flags).args(["-w", "simple", "--command-timeout=3s"]).output().unwrap();
    assert!(output.stdout.ends_with(b"not ready; repair the cluster first\n"), "{output:?}");
}

#[test]
#[ignore = "full tier"]
fn compaction_during_the_rehearsal_is_a_note() {
    let site = Site::new();
    let (server, flags) = site.start(server_program(), 1, &[]).remove(0);
    let settings: String = flags.iter().map(|flag| flag[2..].replacen('=', ": ", 1) + "\n").collect();
    // The process that opens the copy waits for its settings.
    let pipe = site.path("settings");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let rehearsal = Process::spawn(site.command(&[site.flag("config-file", "settings")]));
    fs::write(&pipe, &settings).unwrap();
    rehearsal.wait_for_log("opening the copy");
    compact(&server);
    fs::write(&pipe, &settings).unwrap();
    assert!(rehearsal.wait().success() && rehearsal.log().contains("has compacted"), "{}", rehearsal.log());
}

fn metric(server: &Server, name: &str) -> u64 {
    server.scrape().get(name).expect(name) as u64
}

#[test]
#[ignore = "needs the official etcd: cargo xtask mixed"]
fn mixed_rehearsal_and_move_of_a_large_compacted_store_make_no_official_member_scan_external() {
    let site = Site::new();
    let official = Path::new(&std::env::var_os("OXETCD_OFFICIAL").expect("set by xtask")).join("etcd");
    let mut members = site.start(&official, 3, &["--election-timeout=6000"]);
    if call(&members[0].0, "maintenance/status", "{}")["version"] == "3.5.1" {
        return oxetcd_testkit::not_applicable("this release keeps no hashes of compactions");
    }
    members.sort_by_cached_key(|(server, _)| metric(server, "etcd_server_is_leader"));
    let (first, flags) = members.remove(0);
    // Those of the other follower, and of the leader.
    let scans = || [0, 1].map(|at| metric(&members[at].0, "etcd_mvcc_hash_rev_duration_seconds_count"));
    let rehearse = |more: &[&str]| site.report(site.command(&flags).args(more).envs([ALL_LARGE]));
    assert_eq!((kinds(&rehearse(&[]), "hashes"), scans()), (vec!["unchecked"], [0, 0]));
    compact(&first);
    put(&first);
    assert_eq!((&rehearse(&[])["verdict"], scans()), (&json!("ready"), [0, 0]));
    assert_eq!((&rehearse(&["--scan"])["verdict"], scans()), (&json!("ready"), [1, 1]));

    first.terminate();
    let start = |env: &[(&str, &str)]| {
        let mut command = Command::new(server_program());
        command.args(&flags).envs(env.iter().copied());
        Server::launch(command).unwrap()
    };
    let moved = start(&[ALL_LARGE]);
    let logs =
        |text| moved.process().wait_until(|| moved.process().log().contains(text).then_some(())).unwrap();
    logs("postponing the hash comparison");
    compact(&moved);
    logs("finished the repeated initial corruption check");
    assert_eq!(scans(), [1, 1]);

    put(&moved);
    moved.terminate();
    let _small = start(&[]);
    assert!(matches!(scans(), [(2..), 1]), "only the follower scans a small store: {:?}", scans());
}

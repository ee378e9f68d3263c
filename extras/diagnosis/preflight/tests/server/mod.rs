//! `etcd check-move`, and what `etcd check-config` says of data. `cargo xtask mixed` compares the rehearsal
//! with real moves.

mod cluster;
mod doctor;
mod pid;
mod risks;

use crate::{
    past::{SURPLUS, alter, mark_as_etcds},
    state::{contents, go_data_dir, snap},
    support::{Server, files, http, run},
};
use oxetcd_storage::Table;
use oxetcd_testkit::{
    Member, Process, Signal, beside, http::has_decided_versions, require_program, server_program,
    set_initial_cluster,
};
use serde_json::Value;
use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    thread,
};
use tempfile::TempDir;

/// A temporary directory with the subdirectories `members` and `scratch`.
struct Site(TempDir);

impl Site {
    fn new() -> Self {
        beside("oxetcd-cli", "etcdctl");
        let site = Site(tempfile::tempdir().unwrap());
        for name in &["members", "scratch"] {
            fs::create_dir(site.path(name)).unwrap();
        }
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().canonicalize().unwrap().join(name)
    }

    fn flag(&self, flag: &str, name: &str) -> String {
        format!("--{flag}={}", self.path(name).display())
    }

    fn copies(&self) -> Vec<PathBuf> {
        fs::read_dir(self.path("scratch")).unwrap().map(|entry| entry.unwrap().path()).collect()
    }

    /// Starts a cluster, and returns its members with their flags.
    fn start(&self, program: &Path, size: usize, more: &[&str]) -> Vec<(Server, Vec<String>)> {
        let member = |at| {
            let mut member = Member::new(program, &format!("m{at}"), &self.path("members"));
            member.data_dir.set_file_name(format!("data{at}"));
            member.with_flags([self.flag("wal-dir", &format!("members/wal{at}"))]).with_flags(more)
        };
        let mut members: Vec<_> = (0..size).map(member).collect();
        set_initial_cluster(&mut members);
        let spawned: Vec<_> =
            members.iter().map(|member| (Process::spawn(member.command()), member.args())).collect();
        let ready = |(process, flags)| {
            let server = Server::ready(process).unwrap();
            let address = server.endpoint().parse().unwrap();
            server.process().wait_until(|| has_decided_versions(address).then_some(())).unwrap();
            (server, flags)
        };
        spawned.into_iter().map(ready).collect()
    }

    fn command(&self, flags: &[String]) -> Command {
        let mut command = Command::new(server_program());
        command.args(["check-move", "-w", "json", "--dial-timeout=60s", "--command-timeout=60s"]);
        command.arg(self.flag("scratch-dir", "scratch")).args(flags);
        command
    }

    /// Runs a rehearsal, which must exit by its verdict and leave no copy.
    fn report(&self, command: &mut Command) -> Value {
        let output = command.output().unwrap();
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(
            report["verdict"],
            ["ready", "refused", "", "risks"][output.status.code().unwrap() as usize]
        );
        assert_eq!(self.copies(), [] as [PathBuf; 0]);
        report
    }

    fn assert_not_tried(&self, command: &mut Command, reason: &str) {
        let report = self.report(command);
        assert!(report["verdict"] == "risks" && report["takeover"].is_null(), "{report}");
        assert!(report.to_string().contains(reason), "{report}");
    }
}

/// The kinds of the findings of one check.
fn kinds<'a>(report: &'a Value, check: &str) -> Vec<&'a str> {
    let findings = report["findings"].as_array().unwrap().iter();
    findings.filter(|found| found["check"] == check).map(|found| found["kind"].as_str().unwrap()).collect()
}

fn wrapped(wrapper: &[&str], inner: &Command) -> Command {
    let mut command = Command::new(wrapper[0]);
    command.args(&wrapper[1..]).arg(inner.get_program()).args(inner.get_args());
    command
}

fn call(server: &Server, method: &str, body: &str) -> Value {
    let answer = http(server.endpoint(), "POST", &format!("/v3/{method}"), body);
    assert_eq!(answer.status, 200, "{}", answer.body);
    serde_json::from_str(&answer.body).unwrap()
}

fn put(server: &Server) -> Value {
    call(server, "kv/put", r#"{"key":"YQ=="}"#)
}

#[test]
#[ignore = "full tier"]
fn rehearsal_reports_what_would_be_served_and_is_never_ready_untried() {
    let site = Site::new();
    let (server, flags) =
        site.start(server_program(), 1, &["--bcrypt-cost=4", "--enable-v2=false"]).remove(0);
    put(&server);
    call(&server, "lease/grant", r#"{"TTL":"5000"}"#);
    call(&server, "auth/user/add", r#"{"name":"root","password":"secret"}"#);
    call(&server, "auth/user/grant", r#"{"user":"root","role":"root"}"#);
    let hash = call(&server, "maintenance/hashkv", "{}")["hash"].clone();
    let report = site.report(site.command(&flags).env("ETCD_ROOT_PASSWORD", "secret"));
    assert_eq!(kinds(&report, "root-password"), ["risk"], "{report}");
    call(&server, "auth/enable", "{}");
    let report = site.report(site.command(&flags).arg("--enable-v2").env("ETCDCTL_USER", "root:secret"));
    let served = &report["takeover"];
    assert_eq!(report["verdict"], "ready", "{report}");
    assert!(["keys", "leases", "users"].iter().all(|count| served[count] == 1), "{report}");
    assert_eq!((&served["hash"], &report["member_hash"]), (&hash, &hash));
    assert_eq!(served["members"][0]["name"], "m0");
    assert!(report.to_string().contains("--enable-v2=false"), "{report}");

    site.assert_not_tried(site.command(&flags).arg("--user=root:wrong"), "authentication failed");
    site.assert_not_tried(site.command(&flags).arg(site.flag("wal-dir", "members")), "no log in");
    let inside = site.flag("scratch-dir", "members/wal0");
    site.assert_not_tried(site.command(&flags).args(["--user=root:secret", &inside]), "within the member's");

    fs::write(site.path("members/data0/member/snap/0000000000000002-0000000000100000.snap"), "").unwrap();
    site.assert_not_tried(site.command(&flags).arg("--user=root:secret"), "never continued the database");

    let checked = oxetcd_server::internal::check_config(&flags, &[]);
    assert!(checked.code == 0 && checked.stdout.contains("run `etcd check-move`"), "{checked:?}");
}

#[test]
#[ignore = "full tier"]
fn rehearsal_writes_only_to_its_scratch_directory_and_causes_no_election() {
    trace_under_writes(server_program());
}

#[test]
#[ignore = "needs the official etcd: cargo xtask mixed"]
fn mixed_rehearsal_leaves_official_members_alone_external() {
    trace_under_writes(&Path::new(&std::env::var_os("OXETCD_OFFICIAL").expect("set by xtask")).join("etcd"));
}

fn trace_under_writes(program: &Path) {
    if !require_program("strace", &["-f", "--seccomp-bpf", "-e", "trace=fsync", "true"]) {
        return;
    }
    let site = Site::new();
    // Raft snapshots overtake the database while it is fetched. A busy machine must cause no election.
    let more = ["--snapshot-count=2", "--max-snapshots=0", "--election-timeout=6000"];
    let members = site.start(program, 3, &more);
    let (server, flags) = &members[0];
    let term = put(server)["header"]["raft_term"].clone();
    let mut rehearsal = site.command(flags);
    rehearsal.args(["--peer-auto-tls", "--auto-tls", "--password=hush", "--user=root"]);
    rehearsal.args([site.flag("log-outputs", "members/log"), site.flag("audit-log", "members/audit")]);
    rehearsal.arg(format!("--archive-url=file://{}", site.path("members").display()));
    let mut strace = Command::new("strace");
    strace.args([
        "-f",
        "--seccomp-bpf",
        "-qq",
        "-y",
        "-s999",
        "-esignal=none",
        "-etrace=%file,listen,flock,fchmod,fchown",
    ]);
    strace.arg("-o").arg(site.path("trace")).arg(rehearsal.get_program()).args(rehearsal.get_args());
    let report = thread::scope(|scope| {
        let rehearsal = scope.spawn(|| site.report(&mut strace));
        while !rehearsal.is_finished() {
            put(server);
        }
        rehearsal.join().unwrap()
    });
    assert!(report["takeover"]["keys"] == 1 && report["verdict"] != "refused", "{report}");
    assert_eq!(put(server)["header"]["raft_term"], term);

    let trace = fs::read_to_string(site.path("trace")).unwrap();
    let scratch = site.path("scratch").display().to_string();
    assert!(trace.contains("members/wal0/") && !trace.contains("etcdctl"), "{trace}");
    assert!(kinds(&report, "cluster").is_empty(), "doctor has examined the cluster: {report}");
    assert_eq!(trace.matches("hush").count(), 1, "only our own command line has the password");
    for line in trace.lines().filter(|line| !only_reads(line)) {
        let is_own =
            [&scratch, "/proc/self/oom_score_adj", "/proc/self/mem"].iter().any(|path| line.contains(*path));
        assert!(is_own && !line.contains("/members"), "{line}");
    }
    site.assert_not_tried(
        site.command(flags).args(["--endpoints", members[1].0.endpoint()]),
        "is another member",
    );
}

/// Whether a line of strace shows a call that changes nothing, or only the result of an earlier one.
fn only_reads(line: &str) -> bool {
    let call = line.trim_start_matches(|c: char| c.is_ascii_digit() || c == ' ');
    match call.split('(').next().unwrap() {
        "open" | "openat" => {
            line.contains("O_RDONLY") && !line.contains("O_CREAT") && !line.contains("O_TRUNC")
        }
        name => ["<...", "???", "stat", "access", "readlink", "execve", "getcwd"]
            .iter()
            .any(|part| name.contains(part)),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn both_checks_refuse_the_stopped_directories_that_a_start_refuses() {
    let site = Site::new();
    let dir = site.path("members");
    go_data_dir(&dir, &[]).await;
    // Without its preallocated zeros, the log is quick to copy and compare.
    let segment = files(&dir.join("member/wal"), "wal").remove(0);
    fs::File::options().write(true).open(&segment).unwrap().set_len(1 << 20).unwrap();
    mark_as_etcds(&dir);
    let intact = [segment.clone(), snap(&dir).join("db")].map(|path| (fs::read(&path).unwrap(), path));
    let flags = [site.flag("data-dir", "members")];
    let checked = run(&["check-config", &flags[0]]);
    assert!(checked.status.success() && checked.output.contains("a member can start"), "{checked:?}");
    let report = site.report(&mut site.command(&flags));
    assert!(report["takeover"]["keys"] == 80 && kinds(&report, "cluster") == ["unchecked"], "{report}");

    let surplus = [(Table::Members, "ab", SURPLUS.as_bytes()), (Table::Cluster, "clusterVersion", b"3.6.0")];
    let faults: [(&str, &dyn Fn()); 3] = [
        ("refusing to take over", &|| alter(&dir, &surplus)),
        ("etcdutl migrate --data-dir DIR --target-version 3.7", &|| {
            alter(&dir, &[(Table::Meta, "storageVersion", b"3.8.0")])
        }),
        ("is corrupt at offset", &|| fs::write(&segment, [7; 4096]).unwrap()),
    ];
    for (cause, damage) in faults {
        for (bytes, path) in &intact {
            fs::write(path, bytes).unwrap();
        }
        damage();
        mark_as_etcds(&dir);
        let before = contents(&dir);
        let checked = run(&["check-config", &flags[0]]);
        assert!(checked.status.code() == Some(1) && checked.output.contains(cause), "{checked:?}");
        let report = site.report(&mut site.command(&flags));
        assert!(report["verdict"] == "refused" && report.to_string().contains(cause), "{report}");
        assert!(!report.to_string().contains("scratch"), "{report}");
        assert!(contents(&dir) == before, "{cause}");
        assert!(Server::try_start(&dir, &[]).err().unwrap().output.contains(cause));
    }
    let before_a_start = run(&["check-config", &flags[0], "--offline"]);
    assert!(
        before_a_start.status.success() && !before_a_start.output.contains("can start"),
        "{before_a_start:?}"
    );
}

#[test]
fn copy_is_private_and_is_removed_on_a_signal_or_by_the_next_rehearsal() {
    let site = Site::new();
    Server::start(&site.path("members"), &[]).terminate();
    let segment = files(&site.path("members/member/wal"), "wal").remove(0);
    fs::File::options().write(true).open(segment).unwrap().set_len(1 << 20).unwrap();
    // A pipe gives the settings only once, so the process that opens the copy waits.
    let pipe = site.path("settings");
    for signal in [Signal::KILL, Signal::TERM, Signal::INT, Signal::HUP] {
        assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let rehearsal = Process::spawn(site.command(&[site.flag("config-file", "settings")]));
        fs::write(&pipe, format!("data-dir: {}", site.path("members").display())).unwrap();
        rehearsal.wait_for_log("opening the copy");
        let [copy] = &site.copies()[..] else { panic!("{:?}", site.copies()) };
        assert_eq!(copy.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        let opened_by_child = fs::File::options().write(true).open(&pipe).unwrap();
        rehearsal.signal(signal);
        rehearsal.wait();
        assert_eq!(copy.exists(), signal == Signal::KILL);
        drop(opened_by_child);
        fs::remove_file(&pipe).unwrap();
    }
}

#[test]
fn prefix_of_a_live_log_ends_before_snapshots_that_are_newer_than_the_database() {
    use oxetcd_consensus::{OsDisk, Wal, raftpb, walpb};
    let site = Site::new();
    let mut wal = Wal::create(Arc::new(OsDisk), &site.path("members"), b"owner", Default::default()).unwrap();
    for index in (1..=9).map(Some) {
        let entry = raftpb::Entry { index, term: Some(1), ..Default::default() };
        wal.append(&[entry], Some(&raftpb::HardState { term: Some(1), vote: None, commit: index }), true)
            .unwrap();
        if matches!(index, Some(3 | 6)) {
            wal.save_snapshot(&walpb::Snapshot {
                index,
                term: Some(1),
                conf_state: Some(Default::default()),
            })
            .unwrap();
        }
    }
    for (applied, expected) in [(2, (0, 3)), (3, (3, 6)), (5, (3, 6)), (7, (6, 9))] {
        let (path, len) = Wal::prefix_for(&OsDisk, &site.path("members"), applied).unwrap().remove(0);
        let copy = site.path("scratch").join(path.file_name().unwrap());
        fs::write(copy, &fs::read(path).unwrap()[..len as usize]).unwrap();
        let replay = Wal::read_newest(&OsDisk, &site.path("scratch")).unwrap();
        assert_eq!((replay.start.index(), replay.entries.last().unwrap().index()), expected);
    }
}

//! Compares the flags, HTTP routes, metrics and [raw exchanges](wire) of the official server and ours, after
//! the same workload.

use super::{documented, wire};
use crate::paths;
use anyhow::{Context, Result, bail, ensure};
use oxetcd_testkit::{Member, Scrape, http::Streamed};
use regex::Regex;
use std::{
    collections::BTreeSet,
    fs,
    net::SocketAddr,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};

const LIMIT: Duration = Duration::from_secs(30);

/// Calls of the JSON gateway, which both servers count as gRPC calls too. Two of them fail.
const WORK: [(&str, &str); 16] = [
    ("lease/grant", r#"{"ID":7,"TTL":600}"#),
    ("kv/put", r#"{"key":"YQ==","value":"b25l"}"#),
    ("kv/put", r#"{"key":"YQ==","value":"dHdv"}"#),
    ("kv/put", r#"{"key":"Yg==","value":"b25l","lease":7}"#),
    ("kv/put", r#"{"key":"Yw==","value":"b25l","lease":7}"#),
    ("kv/put", r#"{"key":"ZA==","lease":8}"#),
    ("kv/range", r#"{"key":"YQ==","range_end":"eg=="}"#),
    ("kv/range", r#"{"key":""}"#),
    ("kv/txn", r#"{"success":[{"request_put":{"key":"ZQ=="}},{"request_put":{"key":"Zg=="}}]}"#),
    ("kv/deleterange", r#"{"key":"ZQ=="}"#),
    ("lease/timetolive", r#"{"ID":7}"#),
    ("lease/revoke", r#"{"ID":7}"#),
    ("auth/role/add", r#"{"name":"app"}"#),
    ("maintenance/hashkv", "{}"),
    ("kv/compaction", r#"{"revision":4,"physical":true}"#),
    ("maintenance/defragment", "{}"),
];

/// Series that count the workload: they must change by the same amount on both servers. Any other must change
/// on ours if it does on the official one. Messages and ranges are not among them: see `docs/differences.md`.
const EXACT: &str = "^grpc_server_(started|handled)|^etcd_mvcc_(put|delete|txn)_total|^etcd_debugging_(lease_|auth_)\
    |^etcd_server_(apply|request)_duration_seconds_count|^etcd_server_client_requests\
    |^etcd_debugging_mvcc_(.*_revision|keys_total|total_put_size|events_total|watcher_total|watch_stream_total)";
/// Series that depend on time, machine load, the engine's layout, or the last steps and health checks of
/// startup.
const UNSTEADY: &str = "^process_|^os_|_bucket|seconds_sum|slow|pending|inflight|_db_total_size|open_read|failed\
    |leader|cluster_version|ClusterVersion|ClusterMember|op=.unknown|health|type=.Range|range_duration";

/// Compares the servers in two directories.
pub(crate) fn compare_surface(official: &Path, ours: &Path) -> Result<()> {
    check_marks(official)?;
    let official = official.join("etcd");
    let ours = ours.join("etcd");
    let dir = tempfile::tempdir()?;
    // Our metrics must change because of the workload, not of a timer that fires during it on a slow machine.
    // etcd allows all origins by default.
    let our_flags = ["--backend-batch-interval=1h", "--cors=*"];
    let start = |program, name, flags: &[&str]| {
        Member::new(program, name, dir.path()).quiet().with_flags(flags).start_alone()
    };
    let servers = [start(&official, "official", &[])?, start(&ours, "ours", &our_flags)?];
    let differences =
        [flags(&official, &ours)?, metrics(&servers)?, routes(&servers)?, wire::exchanges(&servers)?]
            .concat();
    ensure!(differences.is_empty(), "the servers differ:\n{}", differences.join("\n"));
    Ok(())
}

fn printed(program: &Path, args: &[&str]) -> Result<String> {
    let output = Command::new(program).args(args).output()?;
    Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn flags(official: &Path, ours: &Path) -> Result<Vec<String>> {
    let help = printed(official, &["--help"])?;
    let flags: BTreeSet<_> =
        Regex::new(r"(?m)^\s+--[a-z0-9-]+")?.find_iter(&help).map(|flag| flag.as_str().trim()).collect();
    ensure!(flags.len() > 80, "too few flags in the official help:\n{help}");
    println!("{} flags", flags.len());
    let mut differences = Vec::new();
    for flag in flags {
        let knows =
            |program| printed(program, &["--version", flag]).map(|text| !text.contains("not defined"));
        if !knows(ours)? && knows(official)? {
            differences.push(format!("{flag} is unknown"));
        }
    }
    // Operators remove the marked flags before a rollback, so exactly those that etcd rejects must be marked.
    let our_help = printed(ours, &["--help"])?;
    let entry = Regex::new(r"(?m)^  (--[a-z0-9-]+) '.*\n(.*)")?;
    ensure!(entry.find_iter(&our_help).count() > 80, "too few flags in our help:\n{our_help}");
    for captures in entry.captures_iter(&our_help) {
        let flag = &captures[1];
        let is_marked = captures[2].ends_with("Not a flag of etcd.");
        let is_rejected = printed(official, &["--version", flag])?.contains("not defined");
        if is_marked != is_rejected {
            differences.push(format!("{flag}: marked as ours: {is_marked}, rejected by etcd: {is_rejected}"));
        }
    }
    Ok(differences)
}

/// Checks that docs/commands.md marks exactly the commands and flags that the binaries in `official` lack.
fn check_marks(official: &Path) -> Result<()> {
    for documented::Command { name, is_marked, flags } in documented::read()? {
        let words: Vec<_> = name.split(' ').collect();
        let [binary @ ("etcdctl" | "etcdutl"), command @ ..] = &words[..] else { continue };
        let help = |flag: &str| printed(&official.join(binary), &[command, &["--help", flag]].concat());
        let has_command = help("--help")?.contains(&format!("Usage:\n  {name} "));
        ensure!(has_command != is_marked, "docs/commands.md mismarks {name}");
        for flag in flags.iter().filter(|_| has_command) {
            let long = &flag.names[0];
            let lacks_flag = help(long)?.contains("unknown flag");
            ensure!(lacks_flag == flag.is_marked, "docs/commands.md mismarks {name} {long}");
        }
    }
    Ok(())
}

fn send(to: SocketAddr, method: &str, path: &str, body: &str) -> Result<Streamed> {
    send_as(to, (method, path), "application/json", body)
}

fn send_as(to: SocketAddr, (method, path): (&str, &str), content_type: &str, body: &str) -> Result<Streamed> {
    let headers = [("Connection", "keep-alive"), ("Content-Type", content_type)];
    Streamed::open(to, (method, path), &headers, body, LIMIT).with_context(|| format!("{method} {path}"))
}

fn routes([official, ours]: &[Member; 2]) -> Result<Vec<String>> {
    let list = fs::read_to_string(paths::root().join("xtask/compat/surface.routes"))?;
    let lines: Vec<_> = list.lines().filter(|line| !line.starts_with('#')).collect();
    println!("{} routes", lines.len());
    let mut differences = Vec::new();
    for line in lines {
        let [port, method, path, ref body @ ..] = line.split(' ').collect::<Vec<_>>()[..] else {
            bail!("no request: {line}")
        };
        let address = |server: &Member| if port == "peer" { server.peer } else { server.client };
        let content_type = body.get(1).unwrap_or(&"application/json");
        let body = body.first().unwrap_or(&"");
        let head = |server| {
            send_as(address(server), (method, path), content_type, body)
                .map(|answer| wire::head(&answer.head))
        };
        differences.extend(wire::difference(line, &head(official)?, &head(ours)?));
    }
    Ok(differences)
}

/// Opens a watch and waits for its confirmation: only then is it certain to see the next write.
fn watch(server: &Member) -> Result<Streamed> {
    let mut answer = send(server.client, "POST", "/v3/watch", r#"{"create_request":{"key":"YQ=="}}"#)?;
    let text = answer.line()?;
    ensure!(text.contains("\"created\""), "no watch was created: {text}");
    Ok(answer)
}

fn metrics(servers: &[Member; 2]) -> Result<Vec<String>> {
    let scrape = || anyhow::Ok([Scrape::of(servers[0].client)?, Scrape::of(servers[1].client)?]);
    let before = scrape()?;
    let mut watches = Vec::new();
    for server in servers {
        watches.push(watch(server)?);
        for (path, body) in WORK {
            send(server.client, "POST", &format!("/v3/{path}"), body)?;
        }
    }
    // Both servers update some metrics after they have responded.
    let end = Instant::now() + LIMIT;
    loop {
        let after = scrape()?;
        let differences = movements(&before, &after)?;
        if differences.is_empty() || Instant::now() > end {
            println!("{} series", after[0].series().count());
            return Ok(differences);
        }
        thread::sleep(Duration::from_millis(500));
    }
}

fn movements(before: &[Scrape; 2], after: &[Scrape; 2]) -> Result<Vec<String>> {
    let page = fs::read_to_string(paths::root().join("docs/metrics.md"))?;
    let (_, absent) = page
        .split_once("## etcd metrics that are not exported")
        .context("docs/metrics.md lists no absent metrics")?;
    let absent: Vec<_> =
        absent.lines().filter_map(|item| item.strip_prefix("* `")?.split(['`', '*']).next()).collect();
    let exact = Regex::new(EXACT)?;
    let unsteady = Regex::new(UNSTEADY)?;
    let name = |series: &str| series.split('{').next().unwrap_or_default().to_owned();
    let ours: BTreeSet<_> = after[1].series().map(name).collect();
    let mut differences = BTreeSet::new();
    for series in after[0].series().filter(|series| !absent.iter().any(|start| series.starts_with(start))) {
        let [expected, found] = [0, 1].map(|side| after[side].value(series) - before[side].value(series));
        let agrees = if exact.is_match(series) { found == expected } else { expected == 0.0 || found != 0.0 };
        if !ours.contains(&name(series)) {
            differences.insert(format!("{} is missing", name(series)));
        } else if !agrees && !unsteady.is_match(series) {
            differences.insert(format!("{series} changed by {found}, official {expected}"));
        }
    }
    Ok(differences.into_iter().collect())
}

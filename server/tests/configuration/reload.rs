//! SIGHUP and `systemctl reload`: a member applies its configuration file without a restart.

use crate::{
    harness::{
        ask,
        cluster::{Cluster, require_ours},
        member::Member,
    },
    support::{Server, http, http_with, wait_until},
};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, DeleteOptions, GetOptions};
use oxetcd_testkit::Signal;
use serde_json::json;
use std::{fs, os::unix::process::ExitStatusExt, path::Path};

type Outcome = Result<(), Box<dyn std::error::Error>>;

const SMALL_QUOTA: &str = "--quota-backend-bytes=1000000";
const LARGE_QUOTA: &str = "--quota-backend-bytes=50000000";
const NO_SPACE: &str = "database space exceeded";

/// Starts a cluster whose members have `settings` in their files; `None` if the server under test is not ours.
async fn start(size: usize, settings: &[&str]) -> Option<Cluster> {
    if !require_ours() {
        return None;
    }
    let mut cluster = Cluster::planned(size).await;
    for index in cluster.indices() {
        // The tests do not retry their calls, so an election would fail them.
        cluster.member(index).flags.push("--election-timeout=5000".to_owned());
        cluster.member(index).launch_with_file(settings);
    }
    for index in cluster.indices() {
        cluster.member(index).ready().await;
    }
    Some(cluster)
}

/// The quota in the member's status, which its metric must show too.
async fn quota(member: &Member) -> i64 {
    let bytes = ask::status(&member.url()).await.expect("a status").db_size_quota;
    assert_eq!(member.metric("etcd_server_quota_backend_bytes", ""), bytes as f64);
    bytes
}

async fn fill(client: &mut Client) {
    for number in 0.. {
        assert!(number < 400, "the quota is never reached");
        if let Err(error) = client.put(format!("filler/{number}"), vec![0; 100_000], None).await {
            return assert!(error.to_string().contains(NO_SPACE), "{error}");
        }
    }
}

fn status_for_origin(member: &Member, origin: &str) -> u16 {
    http_with(&member.client.to_string(), "GET", "/version", &[("Origin", origin)], "").status
}

fn has_line(path: &Path, words: &[&str]) -> bool {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().any(|line| words.iter().all(|word| line.contains(word)))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_cluster_takes_writes_after_a_reload_and_a_disarm_while_a_watch_stays_open() -> Outcome {
    let Some(mut cluster) = start(3, &[SMALL_QUOTA]).await else { return Ok(()) };
    let url = cluster.member(0).url();
    let mut client = Client::connect([&url], None).await?;
    let mut watch = client.watch("key", None).await?;
    assert!(watch.message().await?.is_some_and(|response| response.created()));
    fill(&mut client).await;

    for index in cluster.indices() {
        let member = cluster.member(index);
        assert_eq!(member.reload(&[LARGE_QUOTA]).await["changed"], json!(["quota-backend-bytes"]));
        assert_eq!(quota(member).await, 50_000_000);
    }
    assert!(client.put("key", "early", None).await.is_err_and(|error| error.to_string().contains(NO_SPACE)));
    // A member may have proposed its own alarm just before its reload.
    wait_until("a put succeeds", async || {
        for alarm in ask::alarms(&url).await {
            let mut options = AlarmOptions::new();
            options.with_member(alarm.member_id);
            client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(options)).await.expect("disarmed");
        }
        client.put("key", "value", None).await.is_ok()
    })
    .await;
    let response = watch.message().await?.ok_or("the watch has ended")?;
    assert_eq!(response.events()[0].kv().ok_or("no record")?.value(), b"value");
    for index in cluster.indices() {
        ask::put(&cluster.member(index).url(), "other", "value").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn space_is_managed_by_the_reloaded_settings() -> Outcome {
    let Some(mut cluster) = start(1, &["--quota-backend-bytes=-1"]).await else { return Ok(()) };
    let member = &*cluster.member(0);
    let mut client = Client::connect([member.url()], None).await?;
    for number in 0..30 {
        client.put(format!("filler/{number}"), vec![0; 100_000], None).await?;
    }
    wait_until("the size is measured", async || {
        ask::status(&member.url()).await.is_ok_and(|status| status.db_size_in_use > 3_000_000)
    })
    .await;

    let refusal = member.reload(&[SMALL_QUOTA]).await;
    assert!(
        refusal["error"].as_str().is_some_and(|error| error.contains("would stop all puts")),
        "{refusal}"
    );
    member.reload(&["--quota-backend-bytes=5000000"]).await;
    assert_eq!(quota(member).await, 5_000_000);
    fill(&mut client).await;
    member.reload(&[LARGE_QUOTA, "--auto-disarm-nospace"]).await;
    member.logs("disarmed the NOSPACE alarm", 1).await;
    client.delete("filler/", Some(DeleteOptions::new().with_prefix())).await?;
    client.put("key", "value", None).await?;

    // The first schedule would sleep for five minutes.
    member.reload(&["--auto-compaction-mode=revision", "--auto-compaction-retention=1000"]).await;
    assert!(
        member.get(oxetcd_sharing::report::PATH).contains("1000 revisions"),
        "doctor must see the new retention"
    );
    member.reload(&["--auto-compaction-retention=1s"]).await;
    member.logs("completed auto compaction", 1).await;
    assert!(client.get("key", Some(GetOptions::new().with_revision(2))).await.is_err());

    member.reload(&["--auto-defrag-free-percent=50", "--auto-defrag-free-megabytes=1"]).await;
    wait_until("the file shrinks", async || {
        ask::status(&member.url()).await.is_ok_and(|status| status.db_size < 1_000_000)
    })
    .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn origins_prefixes_and_the_log_level_reload() -> Outcome {
    const ORIGIN: &str = "http://app.example";
    let Some(mut cluster) = start(1, &["--metrics-prefixes=kept/,old/"]).await else { return Ok(()) };
    let member = &*cluster.member(0);
    let mut client = Client::connect([member.url()], None).await?;
    client.put("kept/1", "", None).await?;
    assert_eq!(status_for_origin(member, ORIGIN), 403);

    let outcome = member.reload(&["--metrics-prefixes=kept/,new/", "--cors=http://app.example"]).await;
    assert_eq!(outcome["changed"], json!(["cors", "metrics-prefixes"]));
    assert_eq!(status_for_origin(member, ORIGIN), 200);
    for key in ["kept/2", "old/1", "new/1"] {
        client.put(key, "", None).await?;
    }
    let puts = |prefix| member.metric("oxetcd_prefix_puts_total", prefix);
    assert_eq!([puts("kept/"), puts("new/")], [2.0, 1.0]);
    assert!(!member.get("/metrics").contains("old/"));
    member.reload(&[]).await;
    assert_eq!(status_for_origin(member, ORIGIN), 403);

    // At the level `debug`, each call is logged.
    let debug_lines = || member.log().matches(r#""level":"debug""#).count();
    let mut logs_debug_lines = async |settings: &[&str]| {
        // A less verbose level is set just after the first reload's line.
        member.reload(settings).await;
        member.reload(settings).await;
        let earlier = debug_lines();
        client.put("key", "", None).await.expect("a put");
        // The log is written in order, so this also waits for the lines of the put.
        member.reload(settings).await;
        debug_lines() > earlier
    };
    assert!(logs_debug_lines(&["--log-level=debug"]).await);
    assert!(!logs_debug_lines(&[]).await);
    let set = http(&member.client.to_string(), "PUT", "/config/local/log", r#"{"Level":"debug"}"#);
    assert_eq!(set.status, 204);
    assert!(logs_debug_lines(&[]).await, "a level from HTTP stays while the file's does not change");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_is_opened_reopened_moved_and_closed() -> Outcome {
    let Some(mut cluster) = start(1, &[]).await else { return Ok(()) };
    let member = &*cluster.member(0);
    let [first, rotated, second] =
        ["first", "rotated", "second"].map(|name| member.data_dir.with_file_name(name));
    let flag = |path: &Path| format!("--audit-log={}", path.display());
    let mut client = Client::connect([member.url()], None).await?;

    member.reload(&[&flag(&first)]).await;
    let mut watch = client.watch("first-watcher", None).await?;
    client.put("before-rotation", "", None).await?;
    wait_until("the put is logged", async || has_line(&first, &["before-rotation"])).await;
    fs::rename(&first, &rotated)?;
    assert_eq!(member.reload_file().await["changed"], json!([]));
    assert!(first.exists());

    member.reload(&[&flag(&second)]).await;
    watch.watch("second-watcher", None).await?;
    while watch.message().await?.ok_or("the stream ended")?.watch_id() != 1 {}
    wait_until("an open stream follows", async || has_line(&second, &["second-watcher"])).await;
    client.put("last", "", None).await?;
    member.reload(&[]).await;
    assert!(has_line(&second, &["KV/Put", "last"]), "queued records are flushed");
    client.put("unlogged", "", None).await?;
    assert!(member.process().terminate().success());
    assert!(![first, rotated, second].iter().any(|path| has_line(path, &["unlogged"])));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_with_an_error_changes_nothing() -> Outcome {
    let Some(mut cluster) = start(1, &[SMALL_QUOTA]).await else { return Ok(()) };
    let member = &*cluster.member(0);
    let no_directory = format!("--audit-log={}", member.data_dir.join("missing/audit.log").display());
    let mut outcomes = Vec::new();
    for mistake in [&no_directory, "--auto-compaction-retention=soon", "--heartbeat-interval=0"] {
        outcomes.push(member.reload(&[LARGE_QUOTA, "--cors=*", mistake]).await);
    }
    member.write_config(&[]);
    let misspelt =
        fs::read_to_string(member.config_file())?.replacen('{', r#"{"quota-backend-byte": 50000000,"#, 1);
    for content in [&misspelt, "", "log-level: info", "cors: ["] {
        fs::write(member.config_file(), content)?;
        outcomes.push(member.reload_file().await);
    }
    fs::remove_file(member.config_file())?;
    outcomes.push(member.reload_file().await);
    let causes = [
        "--audit-log",
        "soon",
        "heartbeat-interval",
        "unknown key",
        "empty",
        "incomplete",
        "etcd.conf.yml",
        "etcd.conf.yml",
    ];
    for (outcome, cause) in outcomes.iter().zip(causes) {
        assert!(outcome["error"].as_str().is_some_and(|error| error.contains(cause)), "{outcome}");
    }
    assert_eq!(quota(member).await, 1_000_000);
    assert_eq!(status_for_origin(member, "http://app.example"), 403);
    member.reload(&[SMALL_QUOTA, "--log-level=warn"]).await;
    assert_eq!(
        member.reload(&[LARGE_QUOTA, "--log-level=warn"]).await["changed"],
        json!(["quota-backend-bytes"])
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_that_need_a_restart_are_named_and_not_applied() -> Outcome {
    let Some(mut cluster) = start(1, &[]).await else { return Ok(()) };
    let member = &*cluster.member(0);
    let settings = [
        LARGE_QUOTA,
        "--max-request-bytes=100",
        "--discovery-user=root",
        "--discovery-password=hunter2",
        #[cfg(feature = "console")]
        "--enable-console=false",
    ];
    assert_eq!(member.reload(&settings).await["changed"], json!(["quota-backend-bytes"]));
    assert_eq!(member.reload(&settings).await["changed"], json!([]));
    let log = member.log();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("need a restart")).collect();
    assert_eq!(warnings.len(), 2, "each reload repeats the warning: {log}");
    for warning in warnings {
        assert!(warning.contains("max-request-bytes") && warning.contains("password"), "{warning}");
        assert_eq!(warning.contains("enable-console"), cfg!(feature = "console"));
        assert!(!warning.contains("quota"), "{warning}");
    }
    assert!(!log.contains("hunter2"));
    Ok(ask::put(&member.url(), "key", &"x".repeat(1000)).await?)
}

#[test]
fn sighup_ends_a_member_without_a_file() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    server.process().signal(Signal::HUP);
    assert_eq!(server.wait().0.signal(), Some(Signal::HUP.as_raw()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn sighup_during_startup_is_applied_once_the_member_serves() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned(2).await;
    let waiting = cluster.member(0);
    waiting.launch_with_file(&[]);
    waiting.logs("serving peers", 1).await;
    waiting.write_config(&[LARGE_QUOTA]);
    waiting.process().signal(Signal::HUP);
    cluster.restart(1).await;
    cluster.member(0).logs("reloaded the configuration file", 1).await;
    assert_eq!(quota(cluster.member(0)).await, 50_000_000);
}

/// Runs the unit's `ExecReload` lines as systemd does, for the process `pid` and the configuration `file`.
/// Returns the output of the line that fails.
#[cfg(all(target_os = "linux", feature = "diagnosis"))]
fn systemctl_reload(pid: u32, file: &Path) -> Result<(), String> {
    let unit = include_str!("../../../packaging/etcd.service")
        .replace("/usr/bin/etcd", &oxetcd_testkit::server_program().display().to_string())
        .replace("/etc/etcd/etcd.conf.yml", &file.display().to_string())
        .replace("${MAINPID}", &pid.to_string());
    for line in unit.lines().filter_map(|line| line.strip_prefix("ExecReload=")) {
        let output = std::process::Command::new("sh").args(["-c", line]).output().expect("a shell");
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned());
        }
    }
    Ok(())
}

#[cfg(all(target_os = "linux", feature = "diagnosis"))]
#[tokio::test(flavor = "multi_thread")]
async fn the_unit_signals_only_a_member_that_can_reload_a_valid_file() -> Outcome {
    let Some(mut cluster) = start(1, &[]).await else { return Ok(()) };
    let member = &*cluster.member(0);
    let file = member.config_file();
    member.write_config(&["--auto-compaction-retention=soon"]);
    assert!(systemctl_reload(member.process().pid(), &file).is_err_and(|said| said.contains("soon")));
    fs::write(&file, "")?;
    assert!(systemctl_reload(member.process().pid(), &file).is_err_and(|said| said.contains("is empty")));
    member.write_config(&[LARGE_QUOTA]);
    systemctl_reload(member.process().pid(), &file)?;
    member.logs("reloaded the configuration file", 1).await;
    assert_eq!(quota(member).await, 50_000_000);
    assert!(!member.log().contains("failed to reload"));

    let dir = tempfile::tempdir()?;
    let without_file = Server::start(dir.path(), &[]);
    assert!(
        systemctl_reload(without_file.pid(), &file).is_err_and(|said| said.contains("restart it instead"))
    );
    assert!(without_file.terminate().success());
    Ok(())
}

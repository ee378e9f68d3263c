//! The log while the member runs: its level, and an output that is never read.

use crate::support::{Server, files, http, http_get, http_with};
use etcd_client::{Client, MemberAddOptions};
use oxetcd_testkit::{Member, poll, server_program, start_cluster};
use rustix::fs::{CWD, Mode, mkfifoat};
use std::{
    fs::OpenOptions,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

type Outcome = Result<(), Box<dyn std::error::Error>>;

#[tokio::test(flavor = "multi_thread")]
async fn log_level_is_changed_over_http() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost", "4"]);
    let mut client = Client::connect([server.url()], None).await?;
    let put = |body: &str| {
        let answer = http(server.endpoint(), "PUT", "/config/local/log", body);
        (answer.status, answer.body)
    };
    client.put("quiet", "1", None).await?;
    assert_eq!(put(r#"{"Level":"DEBUG"}"#), (204, String::new()));
    client.put("told", "1", None).await?;
    assert_eq!(put(r#"{"Level":"WARNING"}"#), (204, String::new()));
    assert_eq!(put(r#"{"Level":"info"}"#), (204, String::new()));
    client.put("quiet", "2", None).await?;
    assert_eq!(put(r#"{"Level":"LOUD"}"#), (400, "Invalid log level LOUD\n".to_owned()));
    let (status, text) = put("{");
    assert!(status == 400 && text.starts_with("Invalid json body: "), "{text}");
    assert_eq!(http_get(server.endpoint(), "/config/local/log").0, 405);
    // With users it is for administrators.
    client.user_add("root", "secret", None).await?;
    client.role_add("root").await?;
    client.user_grant_role("root", "root").await?;
    client.auth_enable().await?;
    let (status, text) = put(r#"{"Level":"DEBUG"}"#);
    assert_eq!(status, 403, "{text}");
    let log = server.terminate_and_read();
    assert!(log.contains(r#"key:\"told\""#), "{log}");
    assert!(!log.contains("quiet"), "{log}");
    Ok(())
}

/// A pipe holds 64 KiB. After that a writer blocks until the pipe is read, which never happens here.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn blocked_log_output_does_not_block_server() -> Outcome {
    let dir = tempfile::tempdir()?;
    let pipe = dir.path().join("pipe");
    mkfifoat(CWD, &pipe, Mode::RWXU)?;
    // Keep both ends open, or the server would block when it opens the pipe.
    let _held = OpenOptions::new().read(true).write(true).open(&pipe)?;
    let outputs = format!("stderr,{}", pipe.display());
    let data = dir.path().join("data");
    let server = Server::start(&data, &["--log-level", "debug", "--log-outputs", &outputs]);
    let client = Client::connect([server.url()], None).await?;
    // Each request logs over 200 bytes, which in total fills the pipe several times.
    let writers: Vec<_> = (0..8)
        .map(|writer| {
            let mut client = client.clone();
            tokio::spawn(async move {
                for number in 0..150 {
                    client.put(format!("{writer}/{number}"), "value", None).await?;
                }
                Ok::<_, etcd_client::Error>(())
            })
        })
        .collect();
    for writer in writers {
        writer.await??;
    }
    assert_eq!(http_get(server.endpoint(), "/readyz").0, 200);
    // The blocked output does not prevent the shutdown either.
    assert!(server.terminate().success());
    Ok(())
}

#[test]
fn rotated_files_are_compressed_and_times_are_local() -> Outcome {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("etcd.log");
    let old = "x".repeat(1 << 20) + "\n";
    std::fs::write(&file, &old)?;
    std::fs::write(dir.path().join("etcd-2001-01-01T00-00-00.000.log.gz"), "one too many")?;
    let outputs = format!("--log-outputs=stderr,{}", file.display());
    let rule = r#"--log-rotation-config-json={"maxSize":1,"maxBackups":1,"compress":true,"localtime":true}"#;
    let flags = [&outputs, "--enable-log-rotation", rule];
    let _server = Server::start_after("export TZ=IST-5:30", &dir.path().join("data"), &flags);
    let is_logged = poll::until(Duration::from_secs(60), Duration::from_millis(20), || {
        std::fs::read_to_string(&file).is_ok_and(|log| log.contains("+0530\",\"caller\""))
    });
    assert!(is_logged, "no line in local time");
    let is_compressed = || files(dir.path(), "log").len() == 1;
    assert!(poll::until(Duration::from_secs(60), Duration::from_millis(20), is_compressed));
    let [rotated] = &files(dir.path(), "gz")[..] else { panic!("not exactly one rotated file") };
    assert!(std::io::read_to_string(flate2::read::GzDecoder::new(std::fs::File::open(rotated)?))? == old);
    let utc = jiff::Timestamp::now().strftime("etcd-%Y-%m-%dT%H-%M-%S.z").to_string();
    assert!(*rotated > dir.path().join(utc), "{rotated:?} is not named by a time ahead of UTC");
    assert_eq!(files(dir.path(), "log"), [file]);
    Ok(())
}

/// Bitnami's entry point deletes the data directory when it sees the level `fatal`.
#[test]
#[cfg(feature = "lmdb")]
fn a_refusal_to_start_is_shown_at_any_level_and_is_not_fatal() -> Outcome {
    let dir = tempfile::tempdir()?;
    assert!(Server::start(dir.path(), &["--backend=lmdb"]).terminate().success());
    let refusal = Server::try_start(dir.path(), &["--backend=bolt", "--log-level=fatal"]).err();
    let log = refusal.ok_or("it started on another engine's data")?.output;
    assert!(log.contains(r#""level":"error""#) && log.contains("etcdutl convert"), "{log}");
    assert!(!log.contains(r#""level":"fatal""#), "{log}");
    Ok(())
}

#[test]
fn a_stream_for_another_member_is_logged_in_etcds_words() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let learner = r#"{"peerURLs":["http://127.0.0.1:1"],"isLearner":true}"#;
    let added = http(server.endpoint(), "POST", "/v3/cluster/member/add", learner).body;
    let added: serde_json::Value = serde_json::from_str(&added)?;
    let hex =
        |id: &serde_json::Value| id.as_str().unwrap_or_default().parse().map(|id: u64| format!("{id:x}"));
    let cluster = hex(&added["header"]["cluster_id"])?;
    let from = hex(&added["member"]["ID"])?;
    let headers = [
        ("X-Etcd-Cluster-ID", &*cluster),
        ("X-Server-Version", "3.7.1"),
        ("X-Min-Cluster-Version", "3.0.0"),
        ("X-Raft-To", "1"),
    ];
    // 404 until the transport knows the learner.
    let path = format!("/raft/stream/message/{from}");
    let mut statuses = (0..10_000).map(|_| http_with(server.peer(), "GET", &path, &headers, "").status);
    assert_eq!(statuses.find(|status| *status != 404), Some(412));
    server.wait_for_log("ignored streaming request; ID mismatch");

    let foreign = [("X-Etcd-Cluster-ID", "1"), headers[1], headers[2]];
    assert_eq!(http_with(server.peer(), "GET", &path, &foreign, "").status, 412);
    server.wait_for_log("request cluster ID mismatch");
    Ok(())
}

#[test]
fn elections_are_logged_in_etcd_s_words_and_failed_v2_conditions_not_at_all() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    for status in [201, 412] {
        assert_eq!(
            http(server.endpoint(), "PUT", "/v2/keys/lock?prevExist=false&value=me", "").status,
            status
        );
    }
    let process = server.process();
    process.terminate();
    let log = process.log();
    assert!(!log.contains("failed to apply request"), "{log}");
    assert_eq!(log.matches(" elected leader ").count(), 1, "{log}");
    Ok(())
}

#[test]
#[ignore = "full tier"]
fn a_lost_leader_is_logged_in_etcd_s_words() -> Outcome {
    let dir = tempfile::tempdir()?;
    let mut members = ["a", "b"].map(|name| Member::new(server_program(), name, dir.path()));
    start_cluster(&mut members)?;
    let count = || members[0].log().matches(" lost leader ").count();
    let before = count();
    members[1].stop();
    let logged = members[0].process().wait_until(|| (count() > before).then_some(()));
    assert!(logged.is_ok(), "{}", members[0].log());
    Ok(())
}

#[cfg(target_os = "linux")]
#[test]
fn memory_mlock_warns_or_says_why_it_is_refused() -> Outcome {
    let dir = tempfile::tempdir()?;
    match Server::try_start(dir.path(), &["--memory-mlock"]) {
        Ok(server) => assert!(server.process().log().contains("it does not lock the database file")),
        // This user may not lock that much.
        Err(exited) => assert!(format!("{exited:?}").contains("memory cannot be locked"), "{exited:?}"),
    }
    Ok(())
}

/// Serves probes like a peer whose clock is `offset_ms` ahead. Returns its URL and the count of its probes.
fn peer_with_clock(offset_ms: i64) -> std::io::Result<(String, Arc<AtomicUsize>)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}", listener.local_addr()?);
    let probes = Arc::new(AtomicUsize::new(0));
    let counter = probes.clone();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            let lines = BufReader::new(&connection).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            if head.first().is_some_and(|line| line.starts_with("GET /raft/probing")) {
                let now = jiff::Timestamp::try_from(std::time::SystemTime::now()).expect("a valid time");
                let now = now + jiff::SignedDuration::from_millis(offset_ms);
                let body = format!(r#"{{"OK":true,"Now":"{now}"}}"#);
                let _ = write!(connection, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{body}");
                counter.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    Ok((url, probes))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_clock_drift_above_a_second_is_logged() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--max-learners=4", "--strict-reconfig-check=false"]);
    let mut client = Client::connect([server.url()], None).await?;
    let mut peers = Vec::new();
    for offset_ms in [-5000, -500, 500, 5000] {
        let (url, probes) = peer_with_clock(offset_ms)?;
        let added = client.member_add([url], Some(MemberAddOptions::new().with_is_learner())).await?;
        peers.push((offset_ms, added.member().ok_or("no member")?.id(), probes));
    }
    for (offset_ms, id, probes) in peers {
        poll::wait_until("the peer is probed three times", async || probes.load(Ordering::SeqCst) >= 3).await;
        let log = server.process().log();
        let mut warnings = log.lines().filter(|line| line.contains("prober found high clock drift"));
        assert_eq!(warnings.any(|line| line.contains(&format!("{id:x}"))), offset_ms.abs() > 1000, "{log}");
    }
    Ok(())
}

//! The space quota: a full member refuses requests that grow the store, accepts those that free space, and
//! recovers when the alarm is disarmed.

use crate::support::{Server, http, http_get};
use etcd_client::{AlarmAction, AlarmType, Client, DeleteOptions, GetOptions, Txn, TxnOp};
use oxetcd_testkit::{Member, poll::wait_until, server_program, start_cluster};
use std::time::Duration;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const QUOTA_BYTES: &str = "2000000";
const FULL: &str = "etcdserver: mvcc: database space exceeded";

/// Puts values of 64 KiB until one is refused. Returns how many were taken.
async fn fill(client: &mut Client) -> Result<usize, Box<dyn std::error::Error>> {
    for number in 0..1000 {
        if let Err(error) = client.put(format!("fill/{number}"), vec![7; 64 << 10], None).await {
            assert!(error.to_string().contains(FULL), "{error}");
            return Ok(number);
        }
    }
    Err("the quota was never reached".into())
}

/// After a write was rejected, the alarm must be raised.
async fn alarm_is_raised(client: &mut Client) -> Outcome {
    let alarms = client.alarm(AlarmAction::Get, AlarmType::Nospace, None).await?;
    let [alarm] = alarms.alarms() else { return Err("no alarm".into()) };
    assert_ne!(alarm.member_id(), 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn writes_resume_after_freeing_space_and_disarm() -> Outcome {
    let dir = tempfile::tempdir()?;
    let extra = ["--quota-backend-bytes", QUOTA_BYTES, "--backend-batch-interval", "1ms"];
    let server = Server::start(dir.path(), &extra);
    let mut client = Client::connect([server.url()], None).await?;
    client.put("before", "1", None).await?;
    let taken = fill(&mut client).await?;
    assert!(taken > 10, "{taken} values of 64 KiB fit into {QUOTA_BYTES} bytes");
    alarm_is_raised(&mut client).await?;
    // Also after a restart.
    assert!(server.terminate().success());
    let server = Server::start(dir.path(), &extra);
    let mut client = Client::connect([server.url()], None).await?;
    for refused in [client.put("small", "1", None).await.err(), client.lease_grant(60, None).await.err()] {
        assert!(refused.is_some_and(|error| error.to_string().contains(FULL)));
    }
    let (status, body) = http_get(server.endpoint(), "/health");
    assert_eq!((status, body.as_str()), (503, "{\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n"));
    assert_eq!(http_get(server.endpoint(), "/health?exclude=NOSPACE").0, 200);
    assert_eq!(http_get(server.endpoint(), "/readyz").0, 200);
    let status = client.status().await?;
    assert!(status.errors().iter().any(|error| error.contains("NOSPACE")), "{:?}", status.errors());
    // Reads, deletions and compactions still work.
    assert_eq!(client.get("before", None).await?.count(), 1);
    let gone = client.delete("fill/", Some(DeleteOptions::new().with_prefix())).await?;
    assert_eq!(gone.deleted(), taken as i64);
    let revision = gone.header().ok_or("a header")?.revision();
    let compaction = etcd_client::CompactionOptions::new().with_physical();
    client.compact(revision, Some(compaction)).await?;
    assert!(client.put("small", "1", None).await.is_err(), "the alarm stays until it is taken back");
    client.defragment().await?;
    let member = client.status().await?.header().ok_or("a header")?.member_id();
    let mut deactivate = etcd_client::AlarmOptions::new();
    deactivate.with_member(member);
    client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(deactivate)).await?;
    client.put("small", "1", None).await?;
    assert_eq!(http_get(server.endpoint(), "/health").0, 200);
    let left = client.get("", Some(GetOptions::new().with_all_keys().with_keys_only())).await?;
    assert_eq!(left.count(), 2);
    assert!(fill(&mut client).await? > 10);
    Ok(())
}

/// The three commands of docs/operations.md, and a write right behind them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn write_right_after_nospace_disarm_succeeds() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--quota-backend-bytes", QUOTA_BYTES]);
    let mut client = Client::connect([server.url()], None).await?;
    for _ in 0..5 {
        fill(&mut client).await?;
        let gone = client.delete("fill/", Some(DeleteOptions::new().with_prefix())).await?;
        let revision = gone.header().ok_or("a header")?.revision();
        client.compact(revision, Some(etcd_client::CompactionOptions::new().with_physical())).await?;
        let member = client.status().await?.header().ok_or("a header")?.member_id();
        let mut deactivate = etcd_client::AlarmOptions::new();
        deactivate.with_member(member);
        client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(deactivate)).await?;
        client.put("as large as the others", vec![7; 64 << 10], None).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn with_auto_disarm_deleting_and_compacting_is_enough() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--quota-backend-bytes", QUOTA_BYTES, "--auto-disarm-nospace"]);
    let mut client = Client::connect([server.url()], None).await?;
    let lease = client.lease_grant(3600, None).await?.id();
    client.put("leased", "1", Some(etcd_client::PutOptions::new().with_lease(lease))).await?;
    let taken = fill(&mut client).await?;
    alarm_is_raised(&mut client).await?;
    // No space was freed, so the alarm stays. Requests that free space still succeed.
    assert!(client.put("small", "1", None).await.is_err());
    client.lease_revoke(lease).await?;
    assert_eq!(client.get("leased", None).await?.count(), 0);
    let gone = client.delete("fill/", Some(DeleteOptions::new().with_prefix())).await?;
    assert_eq!(gone.deleted(), taken as i64);
    client.compact(gone.header().ok_or("a header")?.revision(), None).await?;
    // No defragmentation, no disarming, no restart.
    let reopened = async {
        while client.put("small", "1", None).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), reopened).await?;
    assert!(client.alarm(AlarmAction::Get, AlarmType::Nospace, None).await?.alarms().is_empty());
    assert!(fill(&mut client).await? > 10);
    Ok(())
}

/// The recipe of docs/operations.md, when the deleted records share their pages with kept ones.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn nospace_recovery_frees_fragmented_pages_on_every_engine() -> Outcome {
    let built = [("bolt", true), ("lmdb", cfg!(feature = "lmdb")), ("sled", cfg!(feature = "sled"))];
    for (backend, _) in built.into_iter().filter(|(_, is_built)| *is_built) {
        let dir = tempfile::tempdir()?;
        let server = Server::start(dir.path(), &["--backend", backend]);
        let mut client = Client::connect([server.url()], None).await?;
        for round in 0..40 {
            let key = |at| format!("/{}/{round}/{at}", if at % 2 == 0 { "old" } else { "new" });
            let puts: Vec<_> = (0..120).map(|at| TxnOp::put(key(at), vec![7; 400], None)).collect();
            client.txn(Txn::new().and_then(puts)).await?;
        }
        assert!(server.terminate().success());
        let server = Server::start(dir.path(), &["--quota-backend-bytes", QUOTA_BYTES, "--backend", backend]);
        let mut client = Client::connect([server.url()], None).await?;
        assert!(client.put("small", "1", None).await.is_err_and(|error| error.to_string().contains(FULL)));
        let gone = client.delete("/old/", Some(DeleteOptions::new().with_prefix())).await?;
        let revision = gone.header().ok_or("a header")?.revision();
        client.compact(revision, Some(etcd_client::CompactionOptions::new().with_physical())).await?;
        let mut deactivate = etcd_client::AlarmOptions::new();
        deactivate.with_member(gone.header().ok_or("a header")?.member_id());
        client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(deactivate)).await?;
        client.put("small", "1", None).await.map_err(|error| format!("{backend}: {error}"))?;
    }
    Ok(())
}

#[test]
fn every_request_that_adds_data_checks_the_quota() -> Outcome {
    for (path, body) in [
        ("/v3/kv/txn", r#"{"success":[{"request_put":{"key":"YQ=="}}]}"#),
        ("/v3/kv/txn", r#"{"failure":[{"request_txn":{"success":[{"request_put":{"key":"YQ=="}}]}}]}"#),
        ("/v3/lease/grant", r#"{"TTL":60}"#),
        ("/v2/keys/a?value=v", ""),
    ] {
        // A new member each time, because the alarm refuses writes by itself.
        let dir = tempfile::tempdir()?;
        let server = Server::start(dir.path(), &["--quota-backend-bytes=1"]);
        assert_eq!(http_get(server.endpoint(), "/health").0, 200);
        assert!(http(server.endpoint(), "POST", path, body).status >= 400, "{path} {body}");
        assert!(http_get(server.endpoint(), "/health").1.contains("NOSPACE"), "{path} {body}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_member_without_clients_raises_the_alarm_for_its_own_quota() -> Outcome {
    let dir = tempfile::tempdir()?;
    let member = |name| Member::new(server_program(), name, dir.path());
    let mut members = [member("large"), member("small").with_flags(["--quota-backend-bytes", QUOTA_BYTES])];
    start_cluster(&mut members)?;
    let mut client = Client::connect([members[0].url()], None).await?;
    wait_until("a put is refused", async || {
        let put = client.put("key", vec![7; 64 << 10], None).await;
        put.is_err_and(|error| error.to_string().contains(FULL))
    })
    .await;
    alarm_is_raised(&mut client).await?;
    let status = client.status().await?;
    assert!(status.db_size() < 1 << 30, "the other member is within its quota");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_member_that_catches_up_raises_no_alarm_for_compacted_puts() -> Outcome {
    let dir = tempfile::tempdir()?;
    let member = |name| {
        Member::new(server_program(), name, dir.path()).with_flags(["--quota-backend-bytes", QUOTA_BYTES])
    };
    let slow = ["--compaction-batch-limit=1", "--compaction-sleep-interval=20ms"];
    let mut members = [member("a"), member("b"), member("late").with_flags(slow)];
    start_cluster(&mut members)?;
    members[2].stop();
    let mut client = Client::connect([members[0].url()], None).await?;
    wait_until("a leader is left", async || client.put("key", "", None).await.is_ok()).await;
    let physical = || Some(etcd_client::CompactionOptions::new().with_physical());
    for number in 1..=100 {
        let put = client.put("key", vec![7; 64 << 10], None).await?;
        if number % 5 == 0 {
            client.compact(put.header().ok_or("a header")?.revision(), physical()).await?;
        }
    }
    members[2].spawn()?;
    members[2].wait_until_serving()?;
    let revision = client.put("key", "", None).await?.header().ok_or("a header")?.revision();
    let mut late = Client::connect([members[2].url()], None).await?;
    late.compact(revision, physical()).await?;
    assert!(late.alarm(AlarmAction::Get, AlarmType::Nospace, None).await?.alarms().is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_snapshot_with_an_unfinished_compaction_raises_no_alarm() -> Outcome {
    resumed_compaction_raises_no_alarm(ResumedFrom::Snapshot).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_restart_during_a_compaction_raises_no_alarm() -> Outcome {
    resumed_compaction_raises_no_alarm(ResumedFrom::OwnData).await
}

#[derive(PartialEq)]
enum ResumedFrom {
    Snapshot,
    OwnData,
}

async fn resumed_compaction_raises_no_alarm(source: ResumedFrom) -> Outcome {
    let dir = tempfile::tempdir()?;
    let member = |name| {
        Member::new(server_program(), name, dir.path()).with_flags([
            "--snapshot-count=10",
            "--snapshot-catchup-entries=1",
            "--compaction-batch-limit=1",
            "--compaction-sleep-interval=1h",
        ])
    };
    // With these settings, no member finishes the compaction.
    let mut members = ["a", "b", "late"].map(member);
    start_cluster(&mut members)?;
    if source == ResumedFrom::Snapshot {
        members[2].stop();
    }
    let mut client = Client::connect([members[0].url()], None).await?;
    wait_until("a leader is left", async || client.put("key", "", None).await.is_ok()).await;
    for _ in 0..100 {
        client.put("key", vec![7; 64 << 10], None).await?;
    }
    let revision = client.put("key", "", None).await?.header().ok_or("a header")?.revision();
    client.compact(revision, None).await?;
    for _ in 0..200 {
        client.put("key", "", None).await?;
    }
    if source == ResumedFrom::OwnData {
        Client::connect([members[2].url()], None).await?.get("key", None).await?;
        members[2].stop();
    }
    // Now the third member is over its quota, until it has finished the compaction after 3 s.
    let flags =
        ["--compaction-sleep-interval=30ms".to_owned(), format!("--quota-backend-bytes={QUOTA_BYTES}")];
    members[2].flags.extend(flags);
    members[2].spawn()?;
    members[2].wait_until_serving()?;
    wait_until("the compaction ends", async || {
        // A member checks its quota only while it applies puts.
        client.put("key", "", None).await.expect("no alarm refuses the put");
        members[2].log().contains("finished scheduled compaction")
    })
    .await;
    assert_eq!(members[2].log().contains("restored snapshot"), source == ResumedFrom::Snapshot);
    assert!(client.alarm(AlarmAction::Get, AlarmType::Nospace, None).await?.alarms().is_empty());
    Ok(())
}

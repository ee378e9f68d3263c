//! What a restore contains, and where it stops.

use super::{AGE, Archive, metric, put, stop, until};
use crate::harness::{ask, recovery::etcdutl, v2};
use etcd_client::{Client, MemberAddOptions, Permission, PutOptions};
use jiff::Timestamp;
use oxetcd_storage::Table;
use oxetcd_storage_bolt::Reader;
use oxetcd_testkit::{Server, server_program};
use std::{fs, ops::ControlFlow, os::unix::fs::PermissionsExt, path::Path};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn records(path: &Path) -> Vec<(&'static str, Vec<u8>, Vec<u8>)> {
    let reader = Reader::open(path).expect("a database");
    let mut records = Vec::new();
    for table in Table::ALL.map(Table::name) {
        let visit = |key: &[u8], value: &[u8]| {
            let mut value = value.to_vec();
            // The statistics of the v2 tree are each member's own.
            if key == b"v2/h" {
                let mut header: serde_json::Value = serde_json::from_slice(&value).expect("JSON");
                header["stats"].take();
                value = header.to_string().into_bytes();
            }
            records.push((table, key.to_vec(), value));
            ControlFlow::Continue(())
        };
        reader.scan(table.as_bytes(), b"", visit).expect("a table");
    }
    records
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_restore_equals_a_saved_snapshot_in_every_table() -> Outcome {
    for engine in ["bolt", "lmdb", "sled", "memory"] {
        let archive = Archive::new();
        // Only the stop uploads, and the minimum TTL is 3 s.
        let flags =
            ["--archive-interval=1h", "--election-timeout=2000", "--feature-gates=LeaseCheckpoint=false"];
        let server = archive
            .start("data", &[&flags[..], &["--enable-v2", "--bcrypt-cost=4", "--backend", engine]].concat());
        let mut client = Client::connect([server.url()], None).await?;
        for lease in [client.lease_grant(1000, None).await?, client.lease_grant(1000, None).await?] {
            client
                .put(lease.id().to_string(), "leased", Some(PutOptions::new().with_lease(lease.id())))
                .await?;
        }
        let leases = client.leases().await?;
        client.lease_revoke(leases.leases()[0].id()).await?;
        client.compact(3, Some(etcd_client::CompactionOptions::new().with_physical())).await?;
        client.user_add("reader", "password", None).await?;
        client.role_add("reading").await?;
        client.role_grant_permission("reading", Permission::read("k")).await?;
        client.user_grant_role("reader", "reading").await?;
        assert_eq!(v2::ask(&server.url(), "PUT", "/v2/keys/old?value=1").await?.status, 201);
        client.member_add(["http://127.0.0.1:1"], Some(MemberAddOptions::new().with_is_learner())).await?;
        ask::save(&server.url(), &archive.path("saved.db")).await;
        stop(server);
        assert_eq!(archive.restore(&[])?.0, 4);
        assert_eq!(records(&archive.path("restored.db")), records(&archive.path("saved.db")), "{engine}");
        assert_eq!(fs::metadata(archive.path("restored.db"))?.permissions().mode() & 0o077, 0);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_lease_keeps_the_minimum_ttl_of_its_cluster() -> Outcome {
    let archive = Archive::new();
    let server = archive.start("data", &["--election-timeout=40000", "--heartbeat-interval=4000"]);
    let lease = Client::connect([server.url()], None).await?.lease_grant(1, None).await?;
    assert_eq!(lease.ttl(), 60);
    stop(server);
    archive.restore(&[])?;
    let file = archive.path("restored.db").display().to_string();
    etcdutl(server_program(), &["snapshot", "restore", &file], &archive.path("second"));
    let server = Server::start(&archive.path("second"), &[]);
    let restored = Client::connect([server.url()], None).await?.lease_time_to_live(lease.id(), None).await?;
    assert_eq!(restored.granted_ttl(), 60);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_restore_to_a_time_has_exactly_the_writes_before_it() {
    let archive = Archive::new();
    let before = Timestamp::now();
    let mut times = Vec::new();
    // Within one segment, between segments, and across a restart.
    for interval in ["--archive-interval=1h", "--archive-interval=1ms"] {
        let server = archive.start("data", &[interval]);
        for _ in 0..4 {
            put(&server.url(), &times.len().to_string()).await;
            times.push(Timestamp::now());
        }
        stop(server);
    }
    assert_eq!(archive.spans(), [[(1, 9)]]);
    for (value, time) in times.iter().enumerate() {
        assert_eq!(archive.value(&[&format!("--to-time={time}")]), Ok(value.to_string()));
    }
    let early = archive.value(&[&format!("--to-time={before}")]).unwrap_err();
    assert!(early.contains("the first revision after it is 1"), "{early}");
    let late = archive.value(&["--to-revision=10"]).unwrap_err();
    assert!(late.contains("can be reached before it is 9"), "{late}");
}

#[tokio::test]
async fn entries_that_change_nothing_cause_no_upload() -> Outcome {
    let archive = Archive::new();
    let server = archive.start("data", &["--enable-v2", "--archive-interval=10ms"]);
    // From now on the leader logs its clock twice a second.
    v2::ask(&server.url(), "PUT", "/v2/keys/expiring?value=1&ttl=1000").await?;
    until("all is archived", || metric(&server, AGE) == 0.0).await;
    let objects = archive.objects("/log/");
    let applied = ask::status(&server.url()).await?.raft_applied_index;
    let mut client = Client::connect([server.url()], None).await?;
    client.delete("absent", None).await?;
    client.user_list().await?;
    ask::alarms(&server.url()).await;
    until("the clock is logged", || {
        metric(&server, "etcd_server_proposals_applied_total") > applied as f64 + 5.0
    })
    .await;
    assert_eq!((archive.objects("/log/"), archive.objects("/base/").len()), (objects, 1));
    Ok(())
}

#[tokio::test]
#[expect(deprecated, reason = "X25519 is the kind of key that age-keygen makes by default")]
#[ignore = "full tier"]
async fn only_the_secret_key_reads_an_encrypted_archive() -> Outcome {
    use age::{secrecy::ExposeSecret, x25519::Identity};
    let archive = Archive::new();
    let key = Identity::generate();
    fs::write(archive.path("key"), format!("\u{feff}# comment\r\n{}\r\n", key.to_string().expose_secret()))?;
    fs::write(archive.path("other"), Identity::generate().to_string().expose_secret())?;
    let server = archive.start("data", &[&format!("--archive-recipients={}", key.to_public())]);
    put(&server.url(), "secret").await;
    stop(server);
    for name in [archive.objects("/log/"), archive.objects("/base/")].concat() {
        let plain = age::decrypt(&key, &fs::read(archive.path("objects").join(name))?)?;
        assert_eq!(plain[..4], [0x28, 0xb5, 0x2f, 0xfd], "zstd's magic number");
    }
    assert_eq!(archive.value(&["--identity=other", "--identity=key"]).as_deref(), Ok("secret"));
    assert!(archive.value(&[]).unwrap_err().contains("is encrypted: pass"));
    assert!(archive.value(&["--identity=other"]).unwrap_err().contains("none of the given identities"));
    assert_ne!(archive.run("verify", &[])?[0]["undecrypted"], 0);
    assert_eq!(archive.run("verify", &["--identity=key"])?[0]["undecrypted"], 0);

    let mistaken = format!("--archive-recipients={}", key.to_string().expose_secret());
    let flags = archive.flags(&[&mistaken]);
    let exited =
        Server::try_start(&archive.path("data"), &flags.iter().map(String::as_str).collect::<Vec<_>>());
    let log = format!("{:?}", exited.err().expect("a secret key is refused"));
    assert!(log.contains("is a secret key") && !log.contains(key.to_string().expose_secret()), "{log}");
    Ok(())
}

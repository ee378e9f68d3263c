//! A program starts on `oxetcd-db`, outgrows it, and moves to a member with its revisions and leases. Then it
//! moves back.

use crate::Outcome;
use oxetcd_client::Client;
use oxetcd_datadir::Restore;
use oxetcd_db::{Bolt, Db, Memory, PutRequest, RangeRequest, etcdserverpb::LeaseRevokeRequest};
use oxetcd_server::{Member, config::Config};
use std::path::Path;

const URL: &str = "http://127.0.0.1:0";

/// Does what `etcdutl snapshot restore SNAPSHOT --data-dir DIR` and `etcd --data-dir DIR` do.
async fn start_from(snapshot: &Path, data_dir: &Path) -> Outcome<Member> {
    let member = oxetcd_datadir::Member {
        id: 1,
        name: "default".into(),
        peer_urls: vec![URL.into()],
        ..Default::default()
    };
    let restore = Restore {
        snapshot: snapshot.into(),
        data_dir: data_dir.into(),
        wal_dir: data_dir.join("member/wal"),
        me: member.id,
        members: vec![member],
        skip_hash_check: false,
        bump_revision: 0,
        backend: None,
    };
    restore.execute(&mut |_| {})?;
    let urls = ["listen-client", "advertise-client", "listen-peer", "initial-advertise-peer"];
    let mut flags = Vec::from(urls.map(|name| format!("--{name}-urls={URL}")));
    flags.push(format!("--data-dir={}", data_dir.display()));
    Ok(Member::launch(Config::parse_flags(flags.iter().map(String::as_str))?).await?)
}

#[tokio::test]
async fn revisions_and_leases_move_to_a_member_and_back() -> Outcome {
    let dir = tempfile::tempdir()?;
    let [file, snapshot, data_dir] =
        ["data.db", "snapshot.db", "default.etcd"].map(|name| dir.path().join(name));
    let db = Db::open(Bolt::open(file)?)?;
    let queued = db.put("jobs/1", "queued")?;
    db.put("jobs/1", "running")?;
    let lease = db.grant(3600)?;
    db.put_with_lease("workers/1", "busy", lease)?;
    let saved = db.save_snapshot(&snapshot)?;

    let member = start_from(&snapshot, &data_dir).await?;
    let client =
        Client::connect(oxetcd_client::Config::new([member.addresses().client[0].to_string()])).await?;
    let now = client.range(RangeRequest::prefix("")).await?;
    assert_eq!((now.revision(), now.kvs), (saved, db.list("")?));
    let earlier = client.range(RangeRequest { revision: queued, ..RangeRequest::key("jobs/1") }).await?;
    assert_eq!(earlier.kvs[0].value, "queued");
    client.put(PutRequest::new("jobs/1", "done")).await?;
    client.lease_revoke(LeaseRevokeRequest { id: lease }).await?;
    member.shutdown().await?;

    // The file of a member that has stopped cleanly serves as well as one from `etcdctl snapshot save`.
    let back = Db::restore(data_dir.join("member/snap/db"), Memory::new())?;
    assert_eq!((back.revision(), back.value("jobs/1")?), (saved + 2, Some("done".into())));
    assert_eq!(back.get("workers/1")?, None);
    Ok(())
}

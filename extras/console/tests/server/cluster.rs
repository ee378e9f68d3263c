//! Members, maintenance, leases and locks.

use crate::{
    console::{
        Outcome,
        browser::{Browser, eventually},
        member::{Member, free_url},
    },
    support::{Server, http},
};
use etcd_client::{LockOptions, PutOptions};
use sha2::{Digest, Sha256};

#[tokio::test]
#[ignore = "full tier"]
async fn a_member_is_observed_and_maintained() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    for id in [0xa1, 0xb2] {
        member.client.lease_grant(9000, Some(etcd_client::LeaseGrantOptions::new().with_id(id))).await?;
    }
    member.client.lock("job", Some(LockOptions::new().with_lease(0xb2))).await?;
    member.client.put("job/a1", "", Some(PutOptions::new().with_lease(0xa1))).await?;
    member.client.campaign("chief", "anna", 0xa1).await?;
    page.open(&member.url, "leases").await?;
    page.sees("table", "chief a1 anna empty job b2 a1").await?;
    page.sees("table", "2 h 30 min job/b2").await?;
    page.dialog("Revoke", &[]).await?;
    assert_eq!(member.get("chief/a1").await?, None);

    let id = member.client.status().await?.leader();
    let alarm = format!(r#"{{"action":"ACTIVATE","alarm":"NOSPACE","memberID":"{id}"}}"#);
    assert_eq!(http(member.server.endpoint(), "POST", "/v3/maintenance/alarm", &alarm).status, 200);
    page.click("Cluster").await?;
    page.sees(".banner.critical", "Member default is out of space (NOSPACE), so").await?;
    page.sees(".banner.critical", "click Compact, and Disarm the alarm.").await?;
    page.sees(".state.bad", "NOSPACE alarm").await?;
    page.sees(".plot b", "/s").await?;
    page.sees(".plot b", "MiB").await?;
    page.click("Disarm").await?;
    page.sees("dialog", "Disarm NOSPACE on default?").await?;
    page.submit(&[]).await?;
    page.sees_no("dialog", "Disarm").await?;
    page.sees("main", "No alarms").await?;
    page.sees(".state:not(.bad)", "Revision").await?;
    page.dialog("Defragment", &[]).await?;
    let metrics = http(member.server.endpoint(), "GET", "/metrics", "").body;
    assert!(
        metrics.lines().any(|line| line.contains(r#""OK",grpc_method="Defragment""#) && line.ends_with(" 1"))
    );
    page.dialog("Snapshot", &[]).await?;
    eventually(async || {
        let file = std::fs::read(page.dir.path().join("snapshot.db"))?;
        let (database, hash) = file.split_last_chunk::<32>().ok_or("the snapshot is empty")?;
        assert_eq!(Sha256::digest(database)[..], hash[..]);
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "full tier"]
async fn lag_is_shown_and_the_leader_is_moved() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let peers = [free_url(), free_url()];
    let flags = |at: usize| {
        [
            "--name",
            ["one", "two"][at],
            "--listen-peer-urls",
            &peers[at],
            "--initial-advertise-peer-urls",
            &peers[at],
            "--election-timeout=5000",
        ]
    };
    let cluster = format!("--initial-cluster=one={}", peers[0]);
    let mut first = Member::start(&[&flags(0)[..], &[&cluster]].concat()).await?;
    let learner = etcd_client::MemberAddOptions::new().with_is_learner();
    let id = first.client.member_add([&peers[1]], Some(learner)).await?.member().ok_or("no member")?.id();
    page.open(&first.url, "cluster").await?;
    eventually(async || {
        let row =
            format!("learner unreachable {} entries", first.client.clone().status().await?.raft_index());
        let shown = page.text("table").await?;
        if shown.contains(&row) { Ok(()) } else { Err(format!("no {row:?} in {shown}").into()) }
    })
    .await?;
    let dir = tempfile::tempdir()?;
    let cluster = format!("{cluster},two={}", peers[1]);
    let second =
        Server::start(dir.path(), &[&flags(1)[..], &[&cluster, "--initial-cluster-state=existing"]].concat());
    eventually(async || Ok(first.client.clone().member_promote(id).await?)).await?;
    page.sees("table", "two follower connected 0 entries").await?;
    page.dialog("Make leader", &[]).await?;
    page.sees("table", "two leader").await?;
    page.sees(".state:not(.bad)", "Revision").await?;
    second.kill();
    page.click("Keys").await?;
    page.sees(".state.bad", "no leader · two unreachable").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_header_names_an_unreachable_member_while_the_cluster_serves() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    page.open(&member.url, "keys").await?;
    page.sees(".state:not(.bad)", "Revision").await?;
    let learner = etcd_client::MemberAddOptions::new().with_is_learner();
    let id = member.client.member_add([free_url()], Some(learner)).await?.member().ok_or("no member")?.id();
    page.sees(".state.bad", &format!("Revision 1 · {id:x} unreachable")).await?;
    member.client.member_remove(id).await?;
    page.sees(".state:not(.bad)", "Revision").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_header_shows_the_release_and_a_nearly_full_quota() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&["--quota-backend-bytes=4000000"]).await?;
    page.open(&member.url, "keys").await?;
    page.sees("header .release", concat!("oxetcd ", env!("CARGO_PKG_VERSION"))).await?;
    page.sees(".state:not(.bad)", "Revision").await?;
    // With their overhead, these values take about 95% of the quota, so no alarm is raised.
    for at in 0..71 {
        member.put(format!("key{at}"), vec![b'x'; 50_000]).await?;
    }
    page.sees(".state.bad", "quota nearly full").await
}

#[cfg(feature = "postgres")]
#[tokio::test]
#[ignore = "full tier"]
async fn postgres_is_offered_only_the_actions_that_work() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let Some(postgres) = oxetcd_testkit::Postgres::any() else { return Ok(()) };
    let member = Member::start(&["--datastore-endpoint", &postgres.url()]).await?;
    member.put("key", "value").await?;
    page.open(&member.url, "cluster").await?;
    page.sees("main", "No alarms").await?;
    page.sees_no("main", "Defragment").await?;
    page.dialog("Compact", &[]).await?;
    page.dialog("Snapshot", &[]).await?;
    page.downloaded("snapshot.db").await.map(drop)
}

#[tokio::test]
#[ignore = "full tier"]
async fn without_a_quorum_the_members_own_data_is_shown() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    member.put_leased("app/a", "last known", 7).await?;
    // One of two members is no quorum.
    member.client.member_add([free_url()], None).await?;
    page.open(&member.url, "keys?key=app/a").await?;
    page.sees(".stale.critical", "No quorum: this member has no leader. You see its own data").await?;
    page.sees(".stale", "which may be stale").await?;
    page.sees(".value", "last known").await?;
    page.click("Open folder app/").await?;
    page.dialog("Export", &[]).await?;
    let file = String::from_utf8(page.downloaded("app-2.jsonl").await?)?;
    assert!(file.contains(r#"{"key":"app/a","value":"last known","lease":"0000000000000007"}"#), "{file}");
    page.click("Cluster").await?;
    page.sees("dl", &format!("Leader none oxetcd {}", env!("CARGO_PKG_VERSION"))).await?;
    page.sees("table", "voter unreachable").await?;
    page.sees_no("main", "The leader's console").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_lost_quorum_is_shown_before_the_login() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.client.user_add("root", "r", None).await?;
    member.client.user_grant_role("root", "root").await?;
    member.client.auth_enable().await?;
    let login = etcd_client::ConnectOptions::new().with_user("root", "r");
    let mut root = etcd_client::Client::connect([&member.url], Some(login)).await?;
    page.open(&member.url, "keys").await?;
    page.sees(".state:not(.bad)", "Logged out").await?;
    page.sees("header .release", concat!("oxetcd ", env!("CARGO_PKG_VERSION"))).await?;
    // One of two members is no quorum.
    root.member_add([free_url()], None).await?;
    page.sees(".banner.critical", "No quorum: this member has no leader, so you cannot log in").await?;
    page.submit(&[("User", "root"), ("Password", "r")]).await?;
    page.sees("dialog .problem", "A login needs a quorum").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn root_sees_limits_users_and_connections_as_text() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("/oxetcd/limits/keys/<b>batch/", "5").await?;
    member.put("/oxetcd/limits/requests/batch", "0").await?;
    member.put("/oxetcd/limits/leases/web", "many").await?;
    member.put("<b>batch/1", "").await?;
    member.enable_auth().await?;
    page.open(&member.url, "clients").await?;
    page.submit(&[("User", "root"), ("Password", "p")]).await?;
    page.sees("main", "<b>batch/ keys 5 1 0").await?;
    page.sees("main", "batch requests Suspended").await?;
    page.sees("main", "/oxetcd/limits/leases/web is ignored").await?;
    page.sees("main", "root 127.0.0.1:").await
}

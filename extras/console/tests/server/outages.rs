//! What the page says when members fail, lead no longer or are restored, and when responses are lost.

use crate::{
    console::{
        Outcome,
        browser::{Browser, eventually},
        member::{Member, free_url},
        proxy::Nginx,
    },
    support::Server,
};
use oxetcd_testkit::{relay::Relay, server_program};
use rustix::process::Signal;
use std::{
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test]
#[ignore = "full tier"]
async fn the_page_follows_a_leader_change_and_a_lost_quorum() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let Ok([leader, own, other]) = <[Member; 3]>::try_from(Member::cluster(3).await?) else {
        return Err("the cluster has three members".into());
    };
    let dir = tempfile::tempdir()?;
    let location = format!("location / {{ proxy_pass {}; }}", own.url);
    let Some(nginx) = Nginx::start(dir.path(), &location).await? else { return Ok(()) };
    page.open(&format!("http://{}", nginx.address), "live").await?;
    page.sees("main", "Watching").await?;
    leader.put("before", "").await?;
    leader.server.kill();
    // A read waits for the new leader, because a repeated put could apply twice.
    eventually(async || other.revision().await).await?;
    other.put("after", "").await?;
    page.sees(".feed", "after").await?;
    assert_eq!(page.text(".feed a").await?, "after before");
    assert!(!page.text("main").await?.contains("missing"));

    other.server.process().signal(Signal::STOP);
    page.sees(".stale", "Run etcdctl doctor. Other members: m").await?;
    page.click("Users").await?;
    page.sees("main .problem", "only with a quorum").await?;
    other.server.process().signal(Signal::CONT);
    page.sees("main", "No users.").await?;

    // Only the member that can be reached is offered the leadership.
    let status = own.client.clone().status().await?;
    let (leading, following) = if status.header().is_some_and(|header| header.member_id() == status.leader())
    {
        (own, other)
    } else {
        (other, own)
    };
    page.open(&leading.url, "clients").await?;
    page.holds(&format!("!!document.querySelector('main a[href=\"{}/console/#clients\"]')", following.url))
        .await?;
    page.click("Cluster").await?;
    page.sees("table", "unreachable").await?;
    page.sees("table", "Make leader").await?;
    assert_eq!(page.text("td button").await?, "Make leader");
    leading.server.kill();
    page.sees(".banner", "Other members:").await?;
    page.holds(&format!("!!document.querySelector('.banner a[href^=\"{}/\"]')", following.url)).await
}

#[tokio::test]
#[ignore = "full tier"]
async fn pages_recover_when_the_member_returns_from_an_older_snapshot() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let flags = ["--listen-client-urls", &free_url()];
    let mut member = Member::start(&flags).await?;
    let dir = tempfile::tempdir()?;
    let (mut snapshot, mut bytes) = (member.client.snapshot().await?, Vec::new());
    while let Some(part) = snapshot.message().await? {
        bytes.extend_from_slice(part.blob());
    }
    std::fs::write(dir.path().join("snapshot"), bytes)?;
    let mut restore = Command::new(server_program().with_file_name("etcdutl"));
    restore.args(["snapshot", "restore", "snapshot", "--data-dir=data", "--bump-revision=0"]);
    assert!(restore.current_dir(dir.path()).output()?.status.success());
    page.open(&member.url, "live").await?;
    page.sees("main", "Watching").await?;
    for _ in 0..5 {
        member.put("lost", "").await?;
    }
    page.sees("main", "5 received").await?;
    page.holds("performance.getEntriesByName(`${origin}/console/access/forms.js`).length > 0").await?;

    member.server.kill();
    page.click("Users").await?;
    page.sees("main .problem", "No connection").await?;
    let member = Member::of(Server::start(&dir.path().join("data"), &flags), dir).await?;
    page.sees("main", "No users.").await?;
    page.client.back().await?;
    page.sees("main", "the cluster went back to an earlier revision").await?;
    member.put("new", "").await?;
    page.sees(".feed a", "new lost").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_learner_shows_its_data_and_asks_for_no_login() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let [first, second, url] = [free_url(), free_url(), free_url()];
    let cluster = format!("--initial-cluster=default={first}");
    let mut voter = Member::start(&[
        &format!("--listen-peer-urls={first}"),
        &format!("--initial-advertise-peer-urls={first}"),
        &format!("--listen-client-urls={url}"),
        &format!("--advertise-client-urls={url}"),
        &cluster,
        "--bcrypt-cost=4",
    ])
    .await?;
    voter.put("a", "replicated").await?;
    voter.client.member_add([&second], Some(etcd_client::MemberAddOptions::new().with_is_learner())).await?;
    let learner = Member::start(&[
        "--name=pupil",
        &format!("--listen-peer-urls={second}"),
        &format!("--initial-advertise-peer-urls={second}"),
        &format!("{cluster},pupil={second}"),
        "--initial-cluster-state=existing",
    ])
    .await?;
    page.open(&learner.url, "keys?key=a").await?;
    page.sees(".value", "replicated").await?;
    page.sees(".stale", "This member is a learner.").await?;
    page.sees(".stale a", "default").await?;
    page.click("Cluster").await?;
    page.sees("table", "pupil learner this member").await?;
    page.click("Live").await?;
    page.sees("main", "Open the console of a voting member.").await?;

    voter.enable_auth().await?;
    page.sees(".banner", "This member is a learner, so you cannot log in.").await?;
    assert_eq!(page.text("dialog").await?, "");
    Ok(())
}

/// A relay that closes a connection instead of passing on the response to a transaction, while `losing` is set.
fn lossy_relay(losing: Arc<AtomicBool>) -> Relay {
    Relay::start(move |connection| {
        let losing = losing.clone();
        async move {
            let Ok((mut requests, mut responses)) = connection.dial().await else { return };
            let is_lost = AtomicBool::new(false);
            let upstream = async {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(length @ 1..) = requests.from.read(&mut buffer).await {
                    is_lost.fetch_or(buffer.starts_with(b"POST /v3/kv/txn") && losing.load(SeqCst), SeqCst);
                    let _ = requests.to.write_all(&buffer[..length]).await;
                }
            };
            let downstream = async {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(length @ 1..) = responses.from.read(&mut buffer).await
                    && !is_lost.load(SeqCst)
                {
                    let _ = responses.to.write_all(&buffer[..length]).await;
                }
            };
            tokio::select! {
                () = upstream => {}
                () = downstream => {}
            }
        }
    })
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_write_whose_response_was_lost_is_no_conflict() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    member.put("a", "old").await?;
    let losing = Arc::new(AtomicBool::new(false));
    let relay = lossy_relay(losing.clone());
    relay.set_target(member.server.endpoint());
    page.open(&format!("http://{}", relay.address()), "keys?key=a").await?;
    for (action, first, second, key, value) in [
        ("Edit", &[("Value", "one"), ("Lifetime in seconds", "9000")][..], &[][..], "a", "one"),
        ("Edit", &[("Value", "two")], &[("Value", "three")], "a", "three"),
        ("Rename", &[("New name", "b")], &[], "b", "three"),
    ] {
        page.click(action).await?;
        losing.store(true, SeqCst);
        page.submit(first).await?;
        page.sees("dialog .problem", "No connection").await?;
        losing.store(false, SeqCst);
        page.submit(second).await?;
        page.holds("!document.querySelector('dialog')").await?;
        page.sees(".value", value).await?;
        assert_eq!(member.folder("").await?, [(key.into(), value.into())]);
    }
    let leases: Vec<_> =
        member.client.leases().await?.leases().iter().map(|lease| Some(lease.id())).collect();
    assert_eq!(leases, [member.lease_of("b").await?]);
    Ok(())
}

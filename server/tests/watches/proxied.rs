//! Watchers that share a watch at the gRPC proxy do not harm each other, and users share none.

mod early_progress;

use crate::api::proxies::{proxy, proxy_at};
use crate::support::Server;
use etcd_client::{Client, ConnectOptions, Permission, WatchStream};
use oxetcd_testkit::{Member, server_program};
use std::{error::Error, time::Duration};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_ends_a_watch_although_another_user_watches_the_same_key() -> Result<(), Box<dyn Error>>
{
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4"]);
    let mut setup = Client::connect([server.url()], None).await?;
    for name in ["root", "alice"] {
        setup.user_add(name, "pw", None).await?;
        setup.role_add(name).await?;
        setup.user_grant_role(name, name).await?;
    }
    setup.role_grant_permission("alice", Permission::read("key")).await?;
    setup.auth_enable().await?;
    let proxy = proxy(&server, &[]);
    let connect = |name| Client::connect([&proxy.address], Some(ConnectOptions::new().with_user(name, "pw")));
    let mut root = connect("root").await?;
    let mut watches = Vec::new();
    for name in ["root", "alice"] {
        let mut watch = connect(name).await?.watch("key", None).await?;
        assert!(watch.message().await?.ok_or("a confirmation")?.created());
        root.put("key", "public", None).await?;
        assert_eq!(timeout(PATIENCE, watch.message()).await??.ok_or("an event")?.events().len(), 1);
        watches.push(watch);
    }
    root.user_revoke_role("alice", "alice").await?;
    root.put("key", "secret", None).await?;
    let last = timeout(PATIENCE, watches[1].message()).await??.ok_or("a cancellation")?;
    assert!(last.canceled() && last.events().is_empty(), "{last:?}");
    Ok(())
}

/// Opens a confirmed watch on a stream of its own.
async fn watch(client: &mut Client, key: &str) -> Result<WatchStream, Box<dyn Error>> {
    let mut stream = client.watch(key, None).await?;
    assert!(stream.message().await?.ok_or("a confirmation")?.created());
    Ok(stream)
}

/// Writes `key`, and expects that change as the next event of `stream`.
async fn expect_put(client: &mut Client, stream: &mut WatchStream) -> Result<(), Box<dyn Error>> {
    let revision = client.put("key", "value", None).await?.header().ok_or("a header")?.revision();
    let response = timeout(PATIENCE, stream.message()).await??.ok_or("an event")?;
    let revisions = response.events().iter().filter_map(|event| Some(event.kv()?.mod_revision()));
    assert_eq!(revisions.collect::<Vec<_>>(), [revision]);
    Ok(())
}

/// Requests progress until it is answered. A member ignores requests while a watcher is behind.
async fn expect_progress(stream: &mut WatchStream) -> Result<(), Box<dyn Error>> {
    let answered = async {
        loop {
            stream.request_progress().await?;
            if let Ok(response) = timeout(Duration::from_millis(50), stream.message()).await {
                return response;
            }
        }
    };
    assert_eq!(timeout(PATIENCE, answered).await??.ok_or("a response")?.watch_id(), -1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn new_watchers_are_served_after_the_revision_has_gone_back() -> Result<(), Box<dyn Error>> {
    const WRITES: usize = 5;
    let dir = tempfile::tempdir()?;
    let mut member = Member::new(server_program(), "member", dir.path()).start_alone()?;
    let proxy = proxy_at(&member.client.to_string(), &[]);
    let mut client = proxy.client().await?;
    let mut older = watch(&mut client, "key").await?;
    for _ in 0..WRITES {
        expect_put(&mut client, &mut older).await?;
    }
    // As a restore from a snapshot of the empty store.
    member.process().kill();
    member.data_dir = dir.path().join("restored");
    let _member = member.start_alone()?;
    let mut new = watch(&mut client, "key").await?;
    expect_put(&mut client, &mut new).await?;
    expect_progress(&mut watch(&mut client, "other").await?).await?;
    // It passes the older watcher's revision, where it begins to share that one's watch.
    for _ in 0..2 * WRITES {
        expect_put(&mut client, &mut new).await?;
    }
    Ok(())
}

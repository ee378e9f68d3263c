//! The gRPC proxy shares no watch between users.

use super::proxies::proxy;
use crate::support::Server;
use etcd_client::{Client, ConnectOptions, Permission};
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

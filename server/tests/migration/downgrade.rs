//! Validating, enabling and cancelling a downgrade.

use crate::support::{Server, http_get};
use etcd_client::{Client, DowngradeOptions, Error};
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_consensus::{Wal, disk::OsDisk};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_testkit::poll;
use prost::Message;
use std::time::Duration;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const DEADLINE: Duration = Duration::from_secs(90);

/// Sends a downgrade request. Returns the reported version, or the error's code and message.
async fn ask(client: &Client, what: DowngradeOptions) -> Result<String, (i32, String)> {
    match client.maintenance_client().downgrade(what).await {
        Ok(answer) => Ok(answer.version().to_owned()),
        Err(Error::GRpcStatus(status)) => Err((status.code() as i32, status.message().to_owned())),
        Err(other) => panic!("not an answer: {other:?}"),
    }
}

fn refused(code: i32, text: &str) -> Result<String, (i32, String)> {
    Err((code, format!("etcdserver: {text}")))
}

/// Waits until the cluster speaks `version`.
async fn wait_for_version(server: &Server, version: &str) {
    let wanted = format!("\"etcdcluster\":\"{version}\"");
    let reached = poll::retry_async(DEADLINE, Duration::from_millis(100), async || {
        let (_, body) = http_get(server.endpoint(), "/version");
        if body.contains(&wanted) { Ok(()) } else { Err(body) }
    });
    reached.await.unwrap_or_else(|body| panic!("the cluster does not come to {version}: {body}"));
}

async fn info(client: &mut Client) -> Result<(bool, String), Error> {
    let status = client.status().await?;
    let info = status.downgrade_info().expect("there always is one");
    Ok((info.enabled(), info.target_version().to_owned()))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn downgrade_survives_restart_and_can_be_cancelled() -> Outcome {
    use DowngradeOptions::Cancel;
    let validate = |version: &str| DowngradeOptions::Validate(version.to_owned());
    let enable = |version: &str| DowngradeOptions::Enable(version.to_owned());
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    let format = "wrong downgrade target version format";
    let target = "invalid downgrade target version";
    for (version, text) in [("one", format), ("3.7", target), ("3.5.0", target)] {
        assert_eq!(ask(&client, validate(version)).await, refused(3, text));
        assert_eq!(ask(&client, enable(version)).await, refused(3, text));
    }
    assert_eq!(ask(&client, validate("3.6")).await, Ok("3.7".to_owned()));
    assert_eq!(info(&mut client).await?, (false, String::new()));
    // Cancelling succeeds even without a downgrade in progress.
    assert_eq!(ask(&client, Cancel).await, Ok("3.7".to_owned()));
    assert!(ask(&client, enable("3.6.9")).await.is_ok());
    wait_for_version(&server, "3.6.0").await;
    assert_eq!(info(&mut client).await?, (true, "3.6.0".to_owned()));
    assert_eq!(http_get(server.peer(), "/downgrade/enabled"), (200, "true".to_owned()));
    let progress = "cluster has a downgrade job in progress";
    assert_eq!(ask(&client, validate("3.5")).await, refused(9, progress));
    assert_eq!(ask(&client, enable("3.5")).await, refused(9, progress));
    assert_eq!(ask(&client, enable("3.6")).await, refused(3, target));
    client.put("key", "value", None).await?;
    // Only an operator cancels it while a member runs the newer version.
    server.kill();
    let server = Server::start(dir.path(), &["--downgrade-check-time", "10ms"]);
    let mut client = Client::connect([server.url()], None).await?;
    assert_eq!(info(&mut client).await?, (true, "3.6.0".to_owned()));
    assert_eq!(client.status().await?.version(), "3.7.5");
    assert!(ask(&client, Cancel).await.is_ok());
    assert_eq!(info(&mut client).await?, (false, String::new()));
    wait_for_version(&server, "3.7.0").await;
    assert_eq!(http_get(server.peer(), "/downgrade/enabled"), (200, "false".to_owned()));
    assert_eq!(client.get("key", None).await?.count(), 1);
    Ok(())
}

/// etcd 3.6 panics when it replays the entry that set the cluster version to 3.7.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn after_a_downgrade_no_entry_with_the_newer_version_is_replayed() -> Outcome {
    let dir = tempfile::tempdir()?;
    // The stop then comes before the commit loop's next turn.
    let server = Server::start(dir.path(), &["--backend-batch-interval=1500ms"]);
    let client = Client::connect([server.url()], None).await?;
    wait_for_version(&server, "3.7.0").await;
    assert!(ask(&client, DowngradeOptions::Enable("3.6".to_owned())).await.is_ok());
    wait_for_version(&server, "3.6.0").await;
    assert!(server.terminate().success());
    let log = Wal::read_newest(&OsDisk, &dir.path().join("member/wal"))?;
    let mut versions = log
        .entries
        .iter()
        .filter_map(|entry| InternalRaftRequest::decode(entry.data()).ok()?.cluster_version_set);
    assert_eq!(versions.find(|set| set.ver != "3.6.0"), None);
    Ok(())
}

/// A member whose cluster was kept at `version`, as after a move from that release.
async fn kept_at(dir: &std::path::Path, version: &'static str) -> Server {
    let flags = ["--backend=bolt"];
    let first = Server::start(dir, &flags);
    // An entry that sets the version must not be left for the next start to apply.
    wait_for_version(&first, "3.7.0").await;
    assert!(first.terminate().success());
    let mut batch = Batch::new();
    batch.put(Table::Cluster, "clusterVersion", version);
    let engine = oxetcd_storage_bolt::Bolt::open(dir.join("member/snap/db")).expect("not in use");
    engine.commit(&batch, Durability::Synced).expect("written");
    drop(engine);
    Server::start(dir, &flags)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_cluster_kept_at_3_6_goes_to_3_5_and_back_to_3_6() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = kept_at(dir.path(), "3.6.0").await;
    let client = Client::connect([server.url()], None).await?;
    assert!(ask(&client, DowngradeOptions::Enable("3.5".to_owned())).await.is_ok());
    wait_for_version(&server, "3.5.0").await;
    assert!(ask(&client, DowngradeOptions::Cancel).await.is_ok());
    wait_for_version(&server, "3.6.0").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_downgrade_to_3_4_is_refused() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = kept_at(dir.path(), "3.5.0").await;
    let client = Client::connect([server.url()], None).await?;
    let response = ask(&client, DowngradeOptions::Enable("3.4".to_owned())).await;
    assert_eq!(response, refused(3, "invalid downgrade target version"));
    Ok(())
}

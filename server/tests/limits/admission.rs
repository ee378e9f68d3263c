//! Compactions and lease revocations are admitted however overloaded the member is.

use crate::support::Server;
use etcd_client::{Client, CompactionOptions, Compare, CompareOp, Error, Txn, TxnOp};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Records that one comparison of a slow transaction looks at.
const RECORDS: usize = 8_000;
/// Operations or comparisons of a transaction, as many as are allowed.
const OPS: usize = 128;
/// More puts than the apply queue admits.
const PUTS: usize = 8_000;
const PATIENCE: Duration = Duration::from_secs(240);

fn is_refused<T>(answer: &Result<T, Error>) -> bool {
    matches!(answer, Err(error) if error.to_string().contains("too many requests"))
}

/// Puts the records that slow transactions compare.
async fn prepare(client: &mut Client) -> Result<(), Error> {
    for first in (0..RECORDS).step_by(OPS) {
        let put = |number: usize| TxnOp::put(format!("compared/{number}"), number.to_string(), None);
        client.txn(Txn::new().and_then((first..first + OPS).map(put).collect::<Vec<_>>())).await?;
    }
    Ok(())
}

/// A transaction that holds up whatever is applied behind it.
fn slow() -> Txn {
    let differs = Compare::value("compared/", CompareOp::NotEqual, "other").with_prefix();
    Txn::new().when(vec![differs; OPS]).and_then([TxnOp::put("slow", "", None)])
}

/// Overfills the apply queue, and runs `vital`. Returns whether a put was refused, and the result of `vital`.
async fn overload<T>(client: &Client, vital: impl AsyncFnOnce() -> T) -> (bool, T) {
    let mut first = client.clone();
    let mut puts = JoinSet::new();
    let slow = tokio::spawn(async move { first.txn(slow()).await.map(drop) });
    for number in 0..PUTS {
        let mut client = client.clone();
        puts.spawn(async move { client.put(format!("key{number}"), "", None).await });
    }
    let mut refused = false;
    while let Some(put) = puts.join_next().await {
        refused |= put.is_ok_and(|put| is_refused(&put));
        if refused {
            break;
        }
    }
    let done = vital().await;
    while puts.join_next().await.is_some() {}
    // The slow request may have timed out.
    let _ = slow.await;
    (refused, done)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn revoke_and_compact_pass_under_overload() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    prepare(&mut client).await?;
    let began = Instant::now();
    loop {
        let kept = client.lease_grant(600, None).await?.id();
        let ended = client.lease_grant(600, None).await?.id();
        let revision = client.get("slow", None).await?.header().ok_or("a header")?.revision();
        let vital = async || {
            let mut client = client.clone();
            let kept = async {
                let (mut keeper, mut answers) = client.clone().lease_keep_alive(kept).await?;
                keeper.keep_alive().await?;
                Ok::<_, Error>(answers.message().await?.map(|answer| answer.ttl()))
            }
            .await;
            let revoked = client.lease_revoke(ended).await;
            let compacted = client.compact(revision, Some(CompactionOptions::new())).await;
            let disarmed = client
                .alarm(etcd_client::AlarmAction::Deactivate, etcd_client::AlarmType::Nospace, None)
                .await;
            (kept, revoked, compacted, disarmed)
        };
        let (refused, (kept, revoked, compacted, disarmed)) = overload(&client, vital).await;
        assert!(matches!(kept, Ok(Some(ttl)) if ttl > 0), "{kept:?}");
        assert!(!is_refused(&revoked), "{revoked:?}");
        assert!(!is_refused(&compacted), "{compacted:?}");
        assert!(!is_refused(&disarmed), "{disarmed:?}");
        if refused {
            return Ok(());
        }
        assert!(began.elapsed() < PATIENCE, "no put was refused, so that nothing was shown");
    }
}

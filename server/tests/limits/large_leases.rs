//! Leases with so many keys, and so many leases, that they are read in the background.

use crate::{api::proxies::proxy, support::Server};
use etcd_client::{Client, LeaseGrantOptions, LeaseTimeToLiveOptions, PutOptions, Txn, TxnOp, WatchOptions};
use futures::{StreamExt, TryStreamExt, stream};

const COUNT: usize = 5000;

fn key(number: usize) -> String {
    format!("k/{number:04}")
}

#[tokio::test]
#[ignore = "full tier"]
async fn large_leases_are_listed_and_revoked_with_prev_kv() -> Result<(), etcd_client::Error> {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--unsafe-no-fsync"]);
    let mut client = Client::connect([server.url()], None).await?;
    let grants = stream::iter(1..=COUNT as i64).map(|id| {
        let mut leases = client.lease_client();
        async move { leases.grant(3600, Some(LeaseGrantOptions::new().with_id(id))).await.map(drop) }
    });
    grants.buffer_unordered(50).try_collect::<()>().await?;
    let scattered: Vec<_> = (0..COUNT).map(|number| key(number * 7919 % COUNT)).collect();
    for keys in scattered.chunks(100) {
        let put = |key: &String| TxnOp::put(&**key, &**key, Some(PutOptions::new().with_lease(1)));
        client.txn(Txn::new().and_then(keys.iter().map(put).collect::<Vec<_>>())).await?;
    }
    let keys: Vec<_> = (0..COUNT).map(|number| key(number).into_bytes()).collect();
    assert_eq!(client.leases().await?.leases().len(), COUNT);
    assert_eq!(
        client.lease_time_to_live(1, Some(LeaseTimeToLiveOptions::new().with_keys())).await?.keys(),
        keys
    );
    let proxy = proxy(&server, &[]);
    let listed = proxy.client().await?.get("k/", Some(etcd_client::GetOptions::new().with_prefix())).await?;
    assert!(listed.kvs().iter().map(etcd_client::KeyValue::value).eq(&keys));

    let mut watches = Vec::new();
    for _ in 0..3 {
        let mut watch = client.watch("k/", Some(WatchOptions::new().with_prefix().with_prev_key())).await?;
        assert!(watch.message().await?.is_some_and(|response| response.created()));
        watches.push(watch);
    }
    client.lease_revoke(1).await?;
    for mut watch in watches {
        let response = watch.message().await?.expect("the deletions");
        assert!(response.events().iter().filter_map(|event| Some(event.prev_kv()?.value())).eq(&keys));
    }
    Ok(())
}

//! The client, with no other crate of oxetcd but the member to talk to.

use crate::Outcome;
use futures::StreamExt;
use oxetcd_client::{
    Client, Config,
    api::etcdserverpb::{Compare, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest},
};
use oxetcd_server::TestMember;

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_sees_the_put_right_after_it() -> Outcome {
    let member = TestMember::start().await?;
    let client = Client::connect(Config::new([member.client_url()])).await?;
    for _ in 0..400 {
        let watch = client.watch(WatchCreateRequest::key("key"));
        let put = client.put(PutRequest::new("key", "value")).await?.header.unwrap();
        assert!(watch.created().await?.revision < put.revision);
        let mut events = watch.flat_map(|update| futures::stream::iter(update.response.events));
        assert_eq!(events.next().await.unwrap().kv.unwrap().mod_revision, put.revision);
    }
    Ok(())
}

#[tokio::test]
async fn compare_and_swap() -> Outcome {
    let member = TestMember::start().await?;
    let client = Client::connect(Config::new([member.client_url()])).await?;
    client.put(PutRequest::new("jobs/1", "queued")).await?;
    let take = TxnRequest::when([Compare::value_eq("jobs/1", "queued")])
        .and_then(PutRequest::new("jobs/1", "taken"));
    assert!(client.txn(take.clone()).await?.succeeded);
    assert!(!client.txn(take).await?.succeeded);
    assert_eq!(client.range(RangeRequest::prefix("jobs/")).await?.kvs[0].value, "taken");
    Ok(())
}

#[tokio::test]
async fn an_error_names_the_address_and_the_reason() -> Outcome {
    // Bound but not listening: connections are refused, and no other test gets the port.
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.bind("127.0.0.1:0".parse()?)?;
    let address = socket.local_addr()?.to_string();
    let error = Client::connect(Config::new([&address])).await?.ready().await.unwrap_err().to_string();
    assert!(error.contains(&address) && error.contains("refused"), "{error}");
    Ok(())
}

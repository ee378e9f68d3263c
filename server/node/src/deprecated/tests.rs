//! Tests of `net` and `state`. Inside those modules they would be deprecated too.

use super::net::{Answer, ConnectionLimits, Handler, Remote, bind_all, boxed, serve};
use super::state::Shared;
use crate::{
    Node,
    startup::tests::{Outcome, with_member},
};
use hyper::{Request, Response, body::Incoming};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, PutRequest};
use std::{sync::Arc, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

#[tokio::test]
async fn an_old_handler_is_served_and_sees_its_client() {
    struct Echo;
    impl Handler for Echo {
        fn handle(self: &Arc<Self>, _: Request<Incoming>, remote: Remote) -> Answer {
            boxed(async move { Response::new(Body::new(remote.to_string())) })
        }
    }
    let bound = bind_all(["http://127.0.0.1:0"], Default::default(), None).await;
    let listener = bound.expect("a free port").remove(0);
    let mut client = tokio::net::TcpStream::connect(listener.address()).await.expect("it listens");
    let never = Duration::ZERO;
    let limits =
        ConnectionLimits { max_concurrent_streams: 1, keepalive_interval: never, keepalive_timeout: never };
    tokio::spawn(serve(listener, Arc::new(Echo), limits, CancellationToken::new()));
    client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.expect("an open connection");
    let mut response = String::new();
    client.read_to_string(&mut response).await.expect("a response");
    assert!(response.ends_with(&client.local_addr().expect("an address").to_string()), "{response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_facade_shows_the_state_of_the_running_member() -> Outcome {
    with_member(async |node, _| {
        let shared = Arc::new(Shared::over(node.0.clone()));
        let before = shared.machine.load().store().revision();
        let put = Some(PutRequest::new("key", "value"));
        shared.propose(InternalRaftRequest { put, ..Default::default() })?.await?;
        shared.barrier().await?;
        assert_eq!(shared.machine.load().store().revision(), before + 1);
        assert_eq!(Node::from(shared).member_id(), node.member_id());
        Ok(())
    })
    .await
}

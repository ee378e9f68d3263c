//! Binding, serving and stopping a listener on loopback.

use crate::support::describe;
use hyper::{Request, body::Incoming};
use oxetcd_transport::server::{
    Account, BindError, ConnectionLimits, Handler, Policy, Remote, ResponseFuture, bind_all, boxed, serve,
};
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_util::sync::CancellationToken;

struct Describe;

impl Handler for Describe {
    fn handle(self: &Arc<Self>, request: Request<Incoming>, _: Remote, _: Option<Account>) -> ResponseFuture {
        boxed(describe(request))
    }

    fn policy(self: &Arc<Self>) -> Policy {
        Policy::unbudgeted("client")
    }
}

#[tokio::test]
async fn a_listener_serves_until_it_is_cancelled() {
    let listener = bind_all(["http://127.0.0.1:0"], false, None).await.expect("a free port").remove(0);
    let address = listener.local_addr().expect("a TCP socket");
    let limits = ConnectionLimits {
        max_concurrent_streams: 0,
        keepalive_interval: Duration::ZERO,
        keepalive_timeout: Duration::ZERO,
    };
    let stop = CancellationToken::new();
    let serving = tokio::spawn(serve(listener, Arc::new(Describe), limits, stop.clone()));

    let mut client = TcpStream::connect(address).await.expect("it listens");
    client.write_all(b"GET / HTTP/1.0\r\ntag: x\r\n\r\n").await.expect("an open connection");
    let mut response = String::new();
    client.read_to_string(&mut response).await.expect("a response");
    assert!(response.ends_with("none x 0"), "{response}");

    stop.cancel();
    serving.await.expect("no panic");
}

#[tokio::test]
async fn bind_errors_name_their_cause() {
    let error = async |url: &str| bind_all([url], false, None).await.err().expect("it cannot be bound");
    assert!(matches!(error("ftp://127.0.0.1:0").await, BindError::UnknownScheme { .. }));
    assert!(matches!(error("https://127.0.0.1:0").await, BindError::NoCertificate { .. }));
    assert!(matches!(error("http://127.0.0.1:65536").await, BindError::InvalidPort { .. }));

    let taken = bind_all(["http://127.0.0.1:0"], false, None).await.expect("a free port");
    let address = taken[0].address();
    let in_use = error(&format!("http://{address}")).await;
    assert_eq!(in_use.to_string(), format!("listen tcp {address}: bind: address already in use"));
}

//! The JSON gateway frees what a client leaves behind.

use crate::harness::{cluster::Cluster, member::LIMIT};
use oxetcd_testkit::poll;
use std::time::Duration;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn watch_ends_when_its_client_leaves_within_the_request() {
    const HEAD: &str = "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\n";
    let mut cluster = Cluster::start(1).await;
    let member = &*cluster.member(0);
    let watchers = || member.metric("etcd_debugging_mvcc_watcher_total", "");
    for rest in ["", "{", "no JSON", r#"{"create_request":7}"#] {
        let body = format!(r#"{{"create_request":{{"key":"Zm9v"}}}}{rest}"#);
        for request in [
            format!("{HEAD}Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{body}\r\n", body.len()),
            format!("{HEAD}Content-Length: 1000\r\n\r\n{body}"),
        ] {
            let mut socket = TcpStream::connect(member.url().trim_start_matches("http://")).await.unwrap();
            socket.write_all(request.as_bytes()).await.unwrap();
            let mut lines = BufReader::new(socket).lines();
            let created = async { while !lines.next_line().await.unwrap().unwrap().contains("created") {} };
            tokio::time::timeout(LIMIT, created).await.unwrap();
            let count_is = |count: f64| {
                poll::until_async(LIMIT, Duration::from_millis(10), async move || watchers() == count)
            };
            assert!(count_is(1.0).await, "{request}");
            drop(lines);
            assert!(count_is(0.0).await, "the watcher remains after {request}");
        }
    }
}

//! Requests to the v2 API of one member, each with a time limit and without retries.

use super::ask::ANSWER_LIMIT;
use oxetcd_testkit::http::{http_async, send_async};
use std::io::Result;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpStream,
    time::timeout,
};

/// An answer.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    /// Index of the tree.
    pub(crate) index: u64,
    pub(crate) body: String,
}

/// Asks with all parameters in the query.
pub(crate) async fn ask(url: &str, method: &str, path: &str) -> Result<Answer> {
    timeout(ANSWER_LIMIT, async {
        let address = url.trim_start_matches("http://");
        let socket = TcpStream::connect(address).await?;
        let answer = http_async(socket, (method, path), &[("Host", address)], b"").await?;
        let index = answer.header_ignoring_case("x-etcd-index").and_then(|index| index.parse().ok());
        Ok(Answer { status: answer.status, index: index.unwrap_or(0), body: answer.body })
    })
    .await?
}

/// The first line of a body that comes piece by piece.
pub(crate) async fn first_line(url: &str, path: &str) -> Result<Option<String>> {
    timeout(ANSWER_LIMIT, async {
        let address = url.trim_start_matches("http://");
        let mut socket = TcpStream::connect(address).await?;
        send_async(&mut socket, ("GET", path), &[("Host", address)], b"").await?;
        let mut lines = BufReader::new(socket).lines();
        // Skips the head and the sizes of chunks.
        while let Some(line) = lines.next_line().await? {
            if line.starts_with('{') {
                return Ok(Some(line));
            }
        }
        Ok(None)
    })
    .await?
}

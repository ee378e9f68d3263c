//! A server that describes its requests, and a client that speaks in frames.

use futures::FutureExt;
use http_body_util::BodyExt;
use hyper::{Request, Response, body::Incoming};
use oxetcd_testkit::http2::*;
use oxetcd_transport::server::{Remote, Server, refusal_counts};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tonic::body::Body;

/// The authority, the values of the header `tag` and the length of the body.
pub(crate) async fn describe(request: Request<Incoming>) -> Response<Body> {
    let (head, body) = request.into_parts();
    let authority = head.uri.authority().map_or("none", |authority| authority.as_str());
    let tags: String = head.headers.get_all("tag").iter().filter_map(|tag| tag.to_str().ok()).collect();
    let length = body.collect().await.map_or(0, |body| body.to_bytes().len());
    Response::new(Body::new(format!("{authority} {tags} {length}")))
}

pub(crate) fn describing() -> Server {
    Server::new("client", |request, _| describe(request).map(Ok).boxed())
}

/// The process-wide count for `reason`, which other tests may raise too.
pub(crate) fn refused(reason: &str) -> u64 {
    refusal_counts().find(|(label, _)| *label == reason).expect("a known reason").1
}

/// The client's ends of a connection.
pub(crate) struct Peer {
    pub(crate) output: DuplexStream,
    pub(crate) input: DuplexStream,
}

impl Peer {
    /// The server reads at most `read_bytes` at once.
    pub(crate) fn connect(server: Server, read_bytes: usize) -> Peer {
        let (output, reader) = tokio::io::duplex(read_bytes);
        let (input, writer) = tokio::io::duplex(1 << 16);
        tokio::spawn(Arc::new(server).serve(tokio::io::join(reader, writer), Remote::Unix, None, None));
        Peer { output, input }
    }

    pub(crate) async fn http2(server: Server, read_bytes: usize) -> Peer {
        let mut peer = Peer::connect(server, read_bytes);
        peer.send(&preface()).await;
        assert_eq!(peer.next().await.expect("a frame").0, SETTINGS);
        peer.send(&frame(SETTINGS, 1, 0, &[])).await;
        peer
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        self.output.write_all(bytes).await.expect("the connection is open");
    }

    pub(crate) async fn next(&mut self) -> Option<(u8, u32, Vec<u8>)> {
        read_frame(&mut self.input).await
    }

    /// The payload of the next frame of this type on this stream. Panics at any other reset or GOAWAY.
    pub(crate) async fn expect(&mut self, kind: u8, stream: u32) -> String {
        loop {
            let frame = self.next().await.expect("the connection is open");
            let payload = String::from_utf8_lossy(&frame.2).into_owned();
            if (frame.0, frame.1) == (kind, stream) {
                return payload;
            }
            assert!(![GOAWAY, RST_STREAM].contains(&frame.0), "{} on {}: {payload:?}", frame.0, frame.1);
        }
    }
}

/// Type, stream and payload.
pub(crate) async fn read_frame(input: &mut DuplexStream) -> Option<(u8, u32, Vec<u8>)> {
    let mut head = [0; 9];
    input.read_exact(&mut head).await.ok()?;
    let (kind, stream, length) = parse_head(head);
    let mut payload = vec![0; length];
    input.read_exact(&mut payload).await.ok()?;
    Some((kind, stream, payload))
}

/// `POST http://m/`, from the static table but for the authority.
pub(crate) const POST: &[u8] = b"\x83\x86\x84\x01\x01m";

/// A request without a body.
pub(crate) fn request(stream: u32, block: &[u8]) -> Vec<u8> {
    frame(HEADERS, END_HEADERS | END_STREAM, stream, block)
}

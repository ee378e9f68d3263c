//! HTTP/2 as gRPC clients speak it, on a member and through the gRPC proxy.

use crate::{
    api::proxies::proxy,
    support::{Server, http_get},
};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use oxetcd_api::etcdserverpb::{
    PutRequest, RangeRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion,
};
use oxetcd_testkit::http2::*;
use prost::Message;
use std::{
    io::{BufReader, Read, Write},
    net::TcpStream,
    time::Duration,
};
use tonic::{body::Body, transport::Channel};
use tower::ServiceExt;

const RANGE: &str = "/etcdserverpb.KV/Range";
const KEY: &[u8] = b"\0\0\0\0\x03\x0a\x01k";
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const RENEWAL: &[u8] = b"\0\0\0\0\x02\x08\x01";

struct Connection(BufReader<TcpStream>);

impl Connection {
    fn open(address: &str) -> Connection {
        let socket = TcpStream::connect(address).expect("it listens");
        socket.set_read_timeout(Some(Duration::from_secs(120))).expect("a valid timeout");
        let mut connection = Connection(BufReader::new(socket));
        connection.send(&preface());
        connection.expect(SETTINGS, 0);
        connection.send(&frame(SETTINGS, 1, 0, &[]));
        connection
    }

    fn send(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).expect("the connection is open");
    }

    fn next(&mut self) -> (u8, u32, Vec<u8>) {
        let mut head = [0; 9];
        self.0.read_exact(&mut head).expect("the connection is open");
        let (kind, stream, length) = parse_head(head);
        let mut payload = vec![0; length];
        self.0.read_exact(&mut payload).expect("the connection is open");
        (kind, stream, payload)
    }

    /// The payload of the next frame of this type on this stream. Panics at an unexpected reset of it, or a
    /// GOAWAY.
    fn expect(&mut self, kind: u8, stream: u32) -> Vec<u8> {
        loop {
            let (found, on, payload) = self.next();
            if (found, on) == (kind, stream) {
                return payload;
            }
            let is_error = found == GOAWAY || (found, on) == (RST_STREAM, stream);
            assert!(!is_error, "{found} on {on}: {:?}", String::from_utf8_lossy(&payload));
        }
    }
}

fn begin(stream: u32, path: &str) -> Vec<u8> {
    frame(HEADERS, END_HEADERS, stream, &call_block(path, b"m"))
}

fn range(stream: u32, authority: &[u8]) -> Vec<u8> {
    [frame(HEADERS, END_HEADERS, stream, &call_block(RANGE, authority)), frame(DATA, END_STREAM, stream, KEY)]
        .concat()
}

fn on_member_and_proxy(check: impl Fn(Connection)) {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    check(Connection::open(server.endpoint()));
    let proxy = proxy(&server, &[]);
    check(Connection::open(&proxy.address));
}

#[test]
fn calls_with_any_authority_are_answered() {
    on_member_and_proxy(|mut connection| {
        for (stream, authority) in (1..).step_by(2).zip(ODD_AUTHORITIES) {
            connection.send(&range(stream, authority));
            assert!(!connection.expect(DATA, stream).is_empty());
        }
    });
}

/// A message with its prefix.
fn framed(message: &impl Message) -> Vec<u8> {
    [&[0][..], &(message.encoded_len() as u32).to_be_bytes(), &message.encode_to_vec()].concat()
}

/// Erlang's client eetcd decodes one message from each frame, and h2 limits the number of small frames.
#[test]
fn each_small_message_of_a_stream_is_one_frame() {
    /// Enough to fill several frames of the largest size.
    const COUNT: usize = 1000;
    on_member_and_proxy(|mut connection| {
        let put = framed(&PutRequest::new("e/k", "v"));
        connection.send(&[begin(1, "/etcdserverpb.KV/Put"), frame(DATA, END_STREAM, 1, &put)].concat());
        connection.expect(DATA, 1);
        let create = RequestUnion::CreateRequest(WatchCreateRequest::key("w"));
        let mut expect_messages = |stream, path, request: &[u8], count| {
            let requests = frame(DATA, 0, stream, request).repeat(count);
            connection.send(&[begin(stream, path), requests, frame(DATA, END_STREAM, stream, &[])].concat());
            expect_whole_messages(&mut connection, stream, count);
        };
        expect_messages(3, "/etcdserverpb.KV/RangeStream", &framed(&RangeRequest::key("e/k")), 1);
        // A string is encoded as field 1, which is the election's name.
        expect_messages(5, "/v3electionpb.Election/Observe", &framed(&"e".to_owned()), 1);
        expect_messages(7, "/grpc.health.v1.Health/Watch", &framed(&()), 1);
        // Lists the services.
        expect_messages(
            9,
            "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
            b"\0\0\0\0\x02\x3a\0",
            5,
        );
        expect_messages(11, KEEP_ALIVE, RENEWAL, COUNT);
        expect_messages(13, WATCH, &framed(&WatchRequest { request_union: Some(create) }), COUNT);
        let put = framed(&PutRequest::new("w", "v"));
        connection.send(&[begin(15, "/etcdserverpb.KV/Put"), frame(DATA, END_STREAM, 15, &put)].concat());
        expect_whole_messages(&mut connection, 13, COUNT);
    });
}

fn expect_whole_messages(connection: &mut Connection, stream: u32, count: usize) {
    for number in 0..count {
        let payload = connection.expect(DATA, stream);
        let ([_, length @ ..], message) = payload.split_first_chunk::<5>().expect("a prefix");
        assert_eq!(message.len(), u32::from_be_bytes(*length) as usize, "frame {number} of stream {stream}");
    }
}

/// The content type, `grpc-status` and `grpc-message` of a response as they were sent, from its headers or
/// its trailers.
async fn raw_status(address: &str, path: &str, content_type: &str, body: &'static [u8]) -> [String; 3] {
    let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
    let request = http::Request::post(path).header("content-type", content_type);
    let response = channel.oneshot(request.body(Body::new(Full::<Bytes>::from(body))).unwrap()).await;
    let (head, body) = response.unwrap().into_parts();
    let mut fields = head.headers;
    fields.extend(body.collect().await.unwrap().trailers().cloned().unwrap_or_default());
    assert!(!fields.contains_key("date"));
    ["content-type", "grpc-status", "grpc-message"].map(|name| fields[name].to_str().unwrap().to_owned())
}

#[tokio::test]
async fn statuses_are_encoded_as_in_etcd() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let empty = b"\0\0\0\0\0";
    let calls: [(&str, &[u8], &str, &str); 5] = [
        (RANGE, KEY, "0", ""),
        (KEEP_ALIVE, RENEWAL, "0", ""),
        (RANGE, empty, "3", "etcdserver: key is not provided"),
        ("/v3electionpb.Election/Resign", empty, "2", "\"leader\" field must be provided"),
        (WATCH, b"\0\0\0\0\x01\xff", "13", "failed to decode Protobuf message: invalid varint"),
    ];
    for address in [server.endpoint(), &proxy.address] {
        for content_type in ["application/grpc", "application/grpc+proto"] {
            for (path, body, code, message) in calls {
                assert_eq!(
                    raw_status(address, path, content_type, body).await,
                    [content_type, code, message]
                );
            }
        }
    }
}

#[test]
fn invalid_authority_fails_host_whitelist() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--host-whitelist=localhost,,invalid,authority"]);
    let mut connection = Connection::open(server.endpoint());
    let authorities = ODD_AUTHORITIES.into_iter().chain([&b"evil.example"[..], b"localhost:2379"]);
    for (stream, authority) in (1..).step_by(2).zip(authorities) {
        let fields = [(":path", &b"/version"[..]), (":authority", authority), ("host", b"localhost")];
        let block =
            [b"\x82\x86".to_vec(), fields.map(|(name, value)| literal(name, value)).concat()].concat();
        connection.send(&frame(HEADERS, END_HEADERS | END_STREAM, stream, &block));
        let body = String::from_utf8_lossy(&connection.expect(DATA, stream)).into_owned();
        assert_eq!(body.contains("DNS rebinding"), authority != b"localhost:2379", "{authority:?}: {body}");
    }
}

/// curl discards the response of a stream that is reset.
#[test]
fn a_response_that_precedes_the_requests_body_does_not_reset_the_stream() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--host-whitelist=localhost"]);
    let mut connection = Connection::open(server.endpoint());
    let requests = [
        ("/v3/none", "localhost"),
        ("/none", "localhost"),
        ("/health", "localhost"),
        ("/v3/kv/put", "other"),
    ];
    for (stream, (path, authority)) in (1..).step_by(2).zip(requests) {
        let fields = [literal(":path", path.as_bytes()), literal(":authority", authority.as_bytes())];
        connection.send(&frame(
            HEADERS,
            END_HEADERS,
            stream,
            &[b"\x83\x86".to_vec(), fields.concat()].concat(),
        ));
        connection.expect(DATA, stream);
        for next in [Vec::new(), frame(DATA, END_STREAM, stream, b"{}")] {
            connection.send(&[next, frame(PING, 0, 0, &[0; 8])].concat());
            let before: Vec<_> =
                std::iter::from_fn(|| Some(connection.next().0).filter(|kind| *kind != PING)).collect();
            assert!(!before.contains(&RST_STREAM), "{path}");
        }
    }
}

/// curl 7.88 waits forever if a response without a body arrives before it has sent its request.
#[test]
fn empty_response_waits_for_request_body_of_known_length() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let mut connection = Connection::open(server.endpoint());
    let fields =
        [(":method", "OPTIONS"), (":scheme", "http"), (":path", "/v3/kv/range"), ("content-length", "2")];
    let block = fields.map(|(name, value)| literal(name, value.as_bytes())).concat();
    connection.send(&[frame(HEADERS, END_HEADERS, 1, &block), range(3, b"m")].concat());
    let streams = std::iter::repeat_with(|| connection.next());
    assert!(streams.take_while(|(kind, stream, _)| (*kind, *stream) != (DATA, 3)).all(|frame| frame.1 != 1));
    connection.send(&frame(DATA, END_STREAM, 1, b"{}"));
    connection.expect(HEADERS, 1);
}

#[test]
fn a_response_to_head_has_no_body() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    for path in ["/version", "/metrics", "/unknown", "/v3/kv/range"] {
        let mut connection = Connection::open(server.endpoint());
        let fields = [(":method", "HEAD"), (":scheme", "http"), (":path", path)];
        let block = fields.map(|(name, value)| literal(name, value.as_bytes())).concat();
        connection.send(&frame(HEADERS, END_HEADERS | END_STREAM, 1, &block));
        connection.expect(HEADERS, 1);
        connection.send(&range(3, b"m"));
        let frames = std::iter::repeat_with(|| connection.next());
        let mut before = frames.take_while(|(kind, stream, _)| (*kind, *stream) != (DATA, 3));
        assert!(before.all(|frame| frame.1 != 1), "{path}");
    }
}

#[test]
#[ignore = "full tier"]
fn a_hundred_thousand_renewals_at_once_are_answered() {
    const COUNT: usize = 100_000;
    on_member_and_proxy(|mut connection| {
        connection.send(&[begin(1, KEEP_ALIVE), frame(DATA, 0, 1, RENEWAL)].concat());
        let response_bytes = connection.expect(DATA, 1).len();
        connection.send(&frame(DATA, 0, 1, RENEWAL).repeat(COUNT));
        let mut received = 0;
        while received < COUNT * response_bytes {
            received += connection.expect(DATA, 1).len();
        }
    });
}

#[test]
#[ignore = "full tier"]
fn twenty_thousand_cancelled_calls_leave_the_others_alone() {
    on_member_and_proxy(|mut connection| {
        // Behind the proxy this stream also shares the upstream connection.
        connection.send(&[begin(1, KEEP_ALIVE), frame(DATA, 0, 1, RENEWAL)].concat());
        connection.expect(DATA, 1);
        let calls = (3..40_003).step_by(2).map(|stream| [range(stream, b"m"), cancel(stream)].concat());
        connection.send(&calls.chain([range(40_003, b"m")]).collect::<Vec<_>>().concat());
        connection.expect(DATA, 40_003);
        connection.send(&frame(DATA, 0, 1, RENEWAL));
        assert!(!connection.expect(DATA, 1).is_empty());
    });
}

#[test]
fn refusals_are_logged_and_counted() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let provoke = |address: &str, page: &str| {
        let mut connection = Connection::open(address);
        // No method.
        let malformed = |stream| frame(HEADERS, END_HEADERS | END_STREAM, stream, b"\x86\x84");
        connection.send(&(1..2000).step_by(2).flat_map(malformed).collect::<Vec<u8>>());
        for _ in 0..1000 {
            while connection.next().0 != RST_STREAM {}
        }
        connection.send(&frame(DATA, 0, 0, b"x"));
        connection.expect(GOAWAY, 0);
        let _ = connection.0.read_to_end(&mut Vec::new());
        let (_, metrics) = http_get(address, page);
        for (reason, count) in [("http2_stream", 1000), ("http2_connection", 1), ("tls_handshake", 0)] {
            let line = format!("oxetcd_transport_refused_total{{reason=\"{reason}\"}} {count}\n");
            assert!(metrics.contains(&line), "{line}");
        }
        connection.0.get_ref().local_addr().expect("it is bound").to_string()
    };
    proxy.wait_for(&provoke(&proxy.address, "/proxy/metrics"));
    let client = provoke(server.endpoint(), "/metrics");
    let log = server.terminate_and_read();
    let lines = |text: &str| log.lines().filter(|line| line.contains(&client) && line.contains(text)).count();
    assert!((50..500).contains(&lines("rejected request on client endpoint")), "{log}");
    assert_eq!(lines("closed connection on client endpoint"), 1, "{log}");
}

#[test]
#[ignore = "full tier"]
fn a_keepalive_timeout_of_zero_turns_pings_off() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let interval = "--grpc-keepalive-interval=1s";
    let silent = Server::start(dirs[0].path(), &[interval, "--grpc-keepalive-timeout=0s"]);
    let pinging = Server::start(dirs[1].path(), &[interval]);
    let mut connection = Connection::open(silent.endpoint());
    // Two intervals pass.
    for _ in 0..2 {
        Connection::open(pinging.endpoint()).expect(PING, 0);
    }
    connection.send(&range(1, b"m"));
    let kinds = std::iter::repeat_with(|| connection.next().0).take_while(|kind| *kind != DATA);
    assert_eq!(kinds.filter(|kind| [PING, GOAWAY].contains(kind)).count(), 0);
}

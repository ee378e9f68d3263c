//! Connection limits, idle timeouts, and the protocols of each listener.

use crate::support::{Server, http_get, http_with};
use etcd_client::Client;
use oxetcd_testkit::Signal;
use std::{
    io::{Read, Write},
    net::TcpStream,
    time::Duration,
};

type Outcome = Result<(), Box<dyn std::error::Error>>;

const DEADLINE: Duration = Duration::from_secs(60);
const HALF_A_BODY: &str = "POST /leases HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nhalf";

/// Asks for the version over a connection that is kept.
fn ask(socket: &mut TcpStream) -> std::io::Result<String> {
    socket.set_read_timeout(Some(DEADLINE))?;
    socket.write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    let mut answer = [0; 4096];
    let length = socket.read(&mut answer)?;
    Ok(String::from_utf8_lossy(&answer[..length]).into_owned())
}

fn file_descriptor_limit(server: &Server) -> Option<u64> {
    let (_, vars) = http_get(server.endpoint(), "/debug/vars");
    serde_json::from_str::<serde_json::Value>(&vars).ok()?["file_descriptor_limit"].as_u64()
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_cannot_exhaust_file_descriptors() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start_after("ulimit -Sn 200; ulimit -Hn 400", dir.path(), &[]);
    assert_eq!(file_descriptor_limit(&server), Some(400), "all that it may have");
    let mut client = Client::connect([server.url()], None).await?;
    // The client connects with its first request.
    client.put("a", "a", None).await?;
    // The member reserves 150 descriptors for itself.
    let mut idle = Vec::new();
    for _ in 0..400 {
        idle.push(TcpStream::connect(server.endpoint())?);
    }
    client.put("a", "b", None).await?;
    // Defragmentation needs a descriptor for its new file.
    client.defragment().await?;
    let mut last = idle.pop().ok_or("connections")?;
    drop(idle);
    assert!(ask(&mut last)?.contains("200 OK"), "there is room again");
    assert!(server.terminate().success());
    Ok(())
}

#[test]
fn low_open_file_limit_fails_startup() {
    let dir = tempfile::tempdir().expect("a directory");
    let refused = std::panic::catch_unwind(|| Server::start_after("ulimit -n 140", dir.path(), &[]));
    let told = refused.err().and_then(|told| told.downcast::<String>().ok()).expect("it does not start");
    assert!(told.contains("the limit on open files is 140"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn http_and_grpc_are_served_on_separate_ports() -> Outcome {
    let dir = tempfile::tempdir()?;
    let flags = ["--listen-client-http-urls", "http://127.0.0.1:0", "--host-whitelist", "good.example"];
    let flags = [&flags[..], &["--cors", "https://page.example:443"]].concat();
    let server = Server::start(dir.path(), &flags);
    let http = server.http().ok_or("the log says where")?;
    let ask = |to: &str, host: &str| {
        let headers = [("Host", host), ("Origin", "https://page.example:443")];
        http_with(to, "POST", "/v3/kv/range", &headers, r#"{"key":"YQ=="}"#)
    };
    let answer = ask(http, "good.example");
    assert_eq!(answer.status, 200, "{answer:?}");
    assert_eq!(answer.header("Access-Control-Allow-Origin"), Some("https://page.example:443"));
    assert_eq!(ask(http, "bad.example").status, 421);
    assert_eq!(ask(server.endpoint(), "good.example").status, 415, "only gRPC there");
    let mut client = Client::connect([server.url()], None).await?;
    client.put("a", "b", None).await?;
    let elsewhere = Client::connect([format!("http://{http}")], None).await?.kv_client().get("a", None).await;
    assert!(elsewhere.is_err(), "no gRPC there");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn zero_disables_stream_limit_and_pings() -> Outcome {
    let dir = tempfile::tempdir()?;
    let zeros = ["--max-concurrent-streams=0", "--grpc-keepalive-interval=0s", "--grpc-keepalive-timeout=0s"];
    let server = Server::start(dir.path(), &zeros);
    let mut client = Client::connect([server.url()], None).await?;
    client.put("a", "b", None).await?;
    assert_eq!(pings(server.endpoint(), 0)?, 0);
    drop(server);
    let server = Server::start(dir.path(), &["--grpc-keepalive-interval=1ms"]);
    assert!(pings(server.endpoint(), 1)? > 0);
    Ok(())
}

/// Counts the server's HTTP/2 pings until it has acknowledged 300 client pings and sent `at_least` of its
/// own.
fn pings(endpoint: &str, at_least: usize) -> std::io::Result<usize> {
    const QUESTIONS: usize = 300;
    const PING: [u8; 9] = [0, 0, 8, 6, 0, 0, 0, 0, 0];
    let mut socket = TcpStream::connect(endpoint)?;
    socket.set_read_timeout(Some(DEADLINE))?;
    // The connection preface, then an empty SETTINGS frame.
    socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0")?;
    socket.write_all(&[&PING[..], b"question"].concat())?;
    let mut asked = 0;
    let mut answers = 0;
    while answers < QUESTIONS || asked < at_least {
        let mut head = [0; 9];
        socket.read_exact(&mut head)?;
        let mut body = vec![0; usize::from(head[1]) << 8 | usize::from(head[2])];
        socket.read_exact(&mut body)?;
        match (head[3], head[4] & 1) {
            (6, 1) => {
                answers += 1;
                if answers < QUESTIONS {
                    socket.write_all(&[&PING[..], b"question"].concat())?;
                }
            }
            (6, _) => {
                asked += 1;
                socket.write_all(&[&[0, 0, 8, 6, 1, 0, 0, 0, 0][..], &body].concat())?;
            }
            _ => {}
        }
    }
    Ok(asked)
}

/// A range of the key `a`, in gRPC's frame.
fn range(is_compressed: bool) -> Vec<u8> {
    framed(is_compressed, vec![0x0a, 1, b'a'])
}

fn framed(is_compressed: bool, mut message: Vec<u8>) -> Vec<u8> {
    use flate2::{Compression, write::GzEncoder};
    if is_compressed {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&message).expect("memory takes it");
        message = encoder.finish().expect("memory takes it");
    }
    [&[u8::from(is_compressed)][..], &(message.len() as u32).to_be_bytes(), &message].concat()
}

/// One gRPC call with more headers than a library would send. Returns the headers and trailers, and the body.
async fn call(to: &str, path: &str, headers: &[(&str, &str)], body: Vec<u8>) -> (http::HeaderMap, Vec<u8>) {
    use http_body_util::{BodyExt, Full};
    use hyper_util::rt::{TokioExecutor, TokioIo};
    let stream = tokio::net::TcpStream::connect(to).await.expect("it listens");
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .expect("HTTP/2");
    tokio::spawn(connection);
    let mut request = http::Request::post(format!("http://{to}{path}"));
    for (name, value) in [("content-type", "application/grpc"), ("te", "trailers")].iter().chain(headers) {
        request = request.header(*name, *value);
    }
    let request = request.body(Full::new(bytes::Bytes::from(body))).expect("a request");
    let (head, body) = sender.send_request(request).await.expect("answered").into_parts();
    let body = body.collect().await.expect("a whole answer");
    let mut headers = head.headers;
    headers.extend(body.trailers().cloned().unwrap_or_default());
    (headers, body.to_bytes().to_vec())
}

#[tokio::test(flavor = "multi_thread")]
async fn compressed_requests_are_read() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    client.put("a", "found-it", None).await?;
    let gzip = [("grpc-encoding", "gzip")];
    let proxy = crate::api::proxies::proxy(&server, &[]);
    for to in [server.endpoint(), &proxy.address] {
        for is_compressed in [true, false] {
            let (headers, body) = call(to, "/etcdserverpb.KV/Range", &gzip, range(is_compressed)).await;
            assert_eq!(headers["grpc-status"], "0");
            assert!(body.windows(8).any(|part| part == b"found-it"));
        }
        // Calls that take other routes.
        for path in ["/etcdserverpb.Cluster/MemberList", "/etcdserverpb.Maintenance/Status"] {
            assert_eq!(call(to, path, &gzip, framed(true, Vec::new())).await.0["grpc-status"], "0");
            let not_gzip = vec![1, 0, 0, 0, 1, b'x'];
            assert_eq!(call(to, path, &gzip, not_gzip).await.0["grpc-status"], "13");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_timeout_header_ends_the_call() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    let held = client.lock("l", None).await?;
    // Locks `l` with a timeout of 100 ms. The connection stays open.
    let request = vec![0, 0, 0, 0, 3, 0x0a, 1, b'l'];
    let (headers, _) =
        call(server.endpoint(), "/v3lockpb.Lock/Lock", &[("grpc-timeout", "100m")], request).await;
    assert_eq!(headers["grpc-status"], "4", "{headers:?}");
    let began = std::time::Instant::now();
    let waiting = etcd_client::GetOptions::new().with_prefix().with_count_only();
    while client.get("l/", Some(waiting.clone())).await?.count() > 1 {
        assert!(began.elapsed() < DEADLINE, "its place in the line is still there");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    client.unlock(held.key()).await?;
    let (headers, _) =
        call(server.endpoint(), "/etcdserverpb.KV/Range", &[("grpc-timeout", "soon")], range(false)).await;
    assert_eq!(headers["grpc-status"], "13", "{headers:?}");
    Ok(())
}

#[test]
fn usr1_usr2_and_alarm_signals_are_ignored() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    for signal in [Signal::USR1, Signal::USR2, Signal::ALARM] {
        server.process().signal(signal);
        assert_eq!(http_get(server.endpoint(), "/health").0, 200, "after {signal:?}");
    }
    assert!(server.is_running() && server.terminate().success());
}

#[test]
fn a_client_that_closes_its_sending_side_is_answered_and_then_dropped() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    for (path, expected) in [("/version", "etcdserver"), ("/v2/keys/never?wait=true", "200 OK")] {
        let mut socket = TcpStream::connect(server.endpoint())?;
        socket.set_read_timeout(Some(DEADLINE))?;
        write!(socket, "GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
        socket.shutdown(std::net::Shutdown::Write)?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer)?;
        assert!(answer.contains(expected), "{path}: {answer:?}");
    }
    Ok(())
}

#[tokio::test]
async fn long_headers_are_accepted() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let long = "x".repeat(100_000);
    assert_eq!(http_with(server.endpoint(), "GET", "/version", &[("X-Long", &long)], "").status, 200);
    let socket = hyper_util::rt::TokioIo::new(tokio::net::TcpStream::connect(server.endpoint()).await?);
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(hyper_util::rt::TokioExecutor::new(), socket).await?;
    tokio::spawn(connection);
    let request = http::Request::get(server.url() + "/version").header("x-long", long).body(String::new())?;
    assert_eq!(sender.send_request(request).await?.status(), 200);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn idle_peer_and_metrics_connections_do_not_block_new_ones() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server =
        Server::start_after("ulimit -n 200", dir.path(), &["--listen-metrics-urls=http://127.0.0.1:0"]);
    let peer = server.peer();
    let metrics = server.metrics().ok_or("a metrics port")?;
    let mut idle = Vec::new();
    for sent in
        ["", "GET /version HT", "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n", HALF_A_BODY].repeat(40)
    {
        for address in [peer, metrics] {
            let mut socket = TcpStream::connect(address)?;
            socket.write_all(sent.as_bytes())?;
            idle.push(socket);
        }
    }
    assert!(ask(&mut TcpStream::connect(peer)?)?.contains("200 OK"));
    assert_eq!(http_get(metrics, "/livez").0, 200);
    // Defragmentation needs a descriptor for its new file.
    Client::connect([server.url()], None).await?.defragment().await?;
    // Use up the client connection limit.
    for _ in 0..100 {
        idle.push(TcpStream::connect(server.endpoint())?);
    }
    assert!(ask(&mut TcpStream::connect(peer)?)?.contains("200 OK"));
    assert_eq!(http_get(metrics, "/livez").0, 200);
    drop(idle);
    let log = server.terminate_and_read();
    assert!(log.contains("open_files") && !log.contains("Too many open files"), "{log}");
    Ok(())
}

#[test]
#[ignore = "full tier"]
fn half_a_body_on_the_peer_port_times_out() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut socket = TcpStream::connect(server.peer())?;
    socket.set_read_timeout(Some(DEADLINE))?;
    socket.write_all(HALF_A_BODY.as_bytes())?;
    socket.read_to_end(&mut Vec::new())?;
    Ok(())
}

//! Ten thousand slightly malformed requests: each gets a clear response, and the server is unaffected.
//!
//! Half of them are JSON bodies in a proper request, so that there must be an answer; half are whole requests
//! with bytes changed anywhere, which may also be hung up on. All follow from [`SEED`].

use crate::support::{Server, http_get};
use fastrand::Rng;
use std::{
    io::{Read, Write},
    net::{Shutdown, TcpStream},
    time::Duration,
};

const REQUESTS: usize = 10_000;
/// Many, because the server waits a second before it drops a half-closed connection with a truncated request.
const THREADS: usize = 100;
const SEED: u64 = 0x0e7c_d5ee_d000_0001;
/// Allowed memory growth over the last 8,000 requests. The heap varies by a few MiB; a leak of 10 KiB per
/// request would add 80 MiB.
const GROWTH_LIMIT_KIB: u64 = 48 << 10;

const BODIES: &[(&str, &str)] = &[
    ("/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy","lease":"0","prev_kv":true,"ignore_value":false}"#),
    (
        "/v3/kv/range",
        r#"{"key":"Zm9v","range_end":"Zm9w","limit":"10","sort_order":"ASCEND","sort_target":"MOD"}"#,
    ),
    ("/v3/kv/deleterange", r#"{"key":"Zm9v","range_end":"AA==","prev_kv":true}"#),
    (
        "/v3/kv/txn",
        r#"{"compare":[{"result":"EQUAL","target":"VALUE","key":"Zm9v","value":"YmFy"}],"success":[{"request_put":{"key":"Zm9v","value":"YmFy"}}],"failure":[{"request_range":{"key":"Zm9v"}}]}"#,
    ),
    ("/v3/kv/compaction", r#"{"revision":"1","physical":false}"#),
    ("/v3/lease/grant", r#"{"TTL":"600","ID":"0"}"#),
    ("/v3/lease/revoke", r#"{"ID":"7"}"#),
    ("/v3/lease/timetolive", r#"{"ID":"7","keys":true}"#),
    ("/v3/lease/leases", "{}"),
    ("/v3/cluster/member/list", r#"{"linearizable":true}"#),
    ("/v3/maintenance/status", "{}"),
    ("/v3/maintenance/alarm", r#"{"action":"GET","memberID":"0","alarm":"NONE"}"#),
    ("/v3/maintenance/hash", r#"{"revision":"0"}"#),
    ("/v3/auth/authenticate", r#"{"name":"root","password":"secret"}"#),
    ("/v3/auth/status", "{}"),
];
const PIECES: &[&str] = &[
    "\"",
    "\\",
    "{",
    "}",
    "[",
    "]",
    ":",
    ",",
    "null",
    "-1",
    "1e400",
    "18446744073709551616",
    "\"\\ud800\"",
    "\u{0}",
    "\"//8=\"",
    "0.5",
    "true",
    "{\"a\":{\"a\":{\"a\":{}}}}",
    "\r\n",
    " ",
    "%",
    "\u{feff}",
];

/// Applies up to three random changes to `text`.
fn mutate(rng: &mut Rng, text: &[u8]) -> Vec<u8> {
    let mut text = text.to_vec();
    for _ in 0..rng.usize(1..=3) {
        let at = rng.usize(..=text.len());
        match rng.usize(..6) {
            0 if at < text.len() => text[at] ^= 1 << rng.usize(..8),
            1 => text.truncate(at),
            2 => drop(text.splice(at..at, PIECES[rng.usize(..PIECES.len())].bytes())),
            3 => {
                let end = (at + rng.usize(..20)).min(text.len());
                drop(text.drain(at..end));
            }
            4 => {
                let end = (at + rng.usize(..40)).min(text.len());
                let again = text[at..end].repeat(rng.usize(1..=3));
                drop(text.splice(at..at, again));
            }
            _ => drop(text.splice(at..at, "[".repeat(rng.usize(..200)).bytes())),
        }
    }
    text
}

fn connect(endpoint: &str) -> TcpStream {
    let socket = TcpStream::connect(endpoint).expect("the server listens");
    socket.set_read_timeout(Some(Duration::from_secs(120))).expect("a timeout can be set");
    socket
}

/// Sends a valid HTTP request with a mutated JSON body. The server must respond, and explain any error.
fn send_json(endpoint: &str, rng: &mut Rng) {
    let (path, body) = BODIES[rng.usize(..BODIES.len())];
    let body = mutate(rng, body.as_bytes());
    let mut socket = connect(endpoint);
    let length = body.len();
    let head =
        format!("POST {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n");
    socket.write_all(&[head.as_bytes(), &body].concat()).expect("sent");
    let mut answer = Vec::new();
    socket.read_to_end(&mut answer).expect("an answer in time");
    let answer = String::from_utf8_lossy(&answer);
    let sent = String::from_utf8_lossy(&body);
    let status: u16 = answer.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0);
    let text = answer.split_once("\r\n\r\n").map_or("", |(_, text)| text);
    let json: serde_json::Value =
        serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {sent}: {answer}"));
    if status != 200 {
        assert!((400..=504).contains(&status), "{sent}: {answer}");
        let code = json["code"].as_u64().unwrap_or(0);
        assert!(
            code != 0 && json["message"].as_str().is_some_and(|text| !text.is_empty()),
            "{sent}: {answer}"
        );
        // 13 would be a defect of this program's own.
        assert_ne!(code, 13, "{sent}: {answer}");
    }
}

/// Sends a mutated HTTP request. The server may respond or close the connection.
fn send_bytes(endpoint: &str, rng: &mut Rng) {
    let (path, body) = BODIES[rng.usize(..BODIES.len())];
    let paths = [
        path,
        "/health?exclude=NOSPACE",
        "/readyz?verbose",
        "/version",
        "/metrics",
        "/debug/vars",
        "/v3/%2e",
    ];
    let method = ["POST", "GET", "PUT", "OPTIONS", "PRI"][rng.usize(..5)];
    let path = paths[rng.usize(..paths.len())];
    let length = body.len();
    let more = [
        "Upgrade: websocket\r\nConnection: Upgrade\r\n",
        "Grpc-Timeout: 1S\r\n",
        "Transfer-Encoding: chunked\r\n",
    ];
    let more = more.get(rng.usize(..6)).copied().unwrap_or_default();
    let request =
        format!("{method} {path} HTTP/1.1\r\nHost: x\r\n{more}Content-Length: {length}\r\n\r\n{body}");
    let request = mutate(rng, request.as_bytes());
    let mut socket = connect(endpoint);
    // The server may close the connection before it has read everything.
    let _ = socket.write_all(&request);
    let _ = socket.shutdown(Shutdown::Write);
    let mut answer = [0; 64];
    match socket.read(&mut answer) {
        Ok(0) => {}
        Ok(length) => {
            let answer = String::from_utf8_lossy(&answer[..length]);
            // Some are the preface of HTTP/2, which is answered by frames.
            assert!(answer.starts_with("HTTP/1.") || method == "PRI", "{answer:?}");
        }
        Err(error) => assert_eq!(
            error.kind(),
            std::io::ErrorKind::ConnectionReset,
            "{}",
            String::from_utf8_lossy(&request)
        ),
    }
}

fn resident_kib(pid: u32) -> u64 {
    oxetcd_testkit::usage::resident_kib(pid).expect("the server runs")
}

fn send(endpoint: &str, count: usize, seed: u64) {
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            scope.spawn(move || {
                let mut rng = Rng::with_seed(seed + thread as u64);
                for number in 0..count / THREADS {
                    if number % 2 == 0 {
                        send_json(endpoint, &mut rng)
                    } else {
                        send_bytes(endpoint, &mut rng)
                    }
                }
            });
        }
    });
}

#[test]
#[ignore = "full tier"]
fn ten_thousand_mutated_requests_are_answered_and_leave_nothing_behind() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let first = REQUESTS / 5;
    send(server.endpoint(), first, SEED);
    let before = resident_kib(server.pid());
    send(server.endpoint(), REQUESTS - first, SEED ^ 0xffff);
    let after = resident_kib(server.pid());
    assert!(after < before + GROWTH_LIMIT_KIB, "{before} KiB became {after}");
    assert!(server.is_running());
    assert_eq!(http_get(server.endpoint(), "/readyz").0, 200);
    let log = server.terminate_and_read();
    assert!(!log.contains("panicked"), "{log}");
}

//! The JSON gateway: paths, JSON and errors as etcd's has them.

use crate::support::{Server, http};
use oxetcd_testkit::http::{Streamed, open};
use std::{
    io::{BufRead, BufReader, Write},
    net::{Shutdown, TcpStream},
    time::Duration,
};

/// Longest silence of the server on a busy machine.
const LIMIT: Duration = Duration::from_secs(60);

/// One request, and what comes back without the header, which differs from run to run.
fn post(server: &Server, path: &str, body: &str) -> (u16, String) {
    let answer = http(server.endpoint(), "POST", path, body);
    assert_eq!(answer.header("Content-Type"), Some("application/json"), "{path}: {}", answer.body);
    let text = match serde_json::from_str::<serde_json::Value>(&answer.body) {
        Ok(mut value) => {
            if let Some(fields) = value.as_object_mut().filter(|_| answer.status != 200) {
                // As etcd 3.5 has it, by which some clients tell errors apart.
                assert_eq!(fields.remove("error"), fields.get("message").cloned(), "{path}: {}", answer.body);
            }
            strip(&mut value);
            value.to_string()
        }
        Err(error) => panic!("{path}: {error}: {}", answer.body),
    };
    (answer.status, text)
}

fn strip(value: &mut serde_json::Value) {
    match value {
        serde_json::Value::Object(fields) => {
            fields.remove("header");
            for value in fields.values_mut() {
                strip(value);
            }
        }
        serde_json::Value::Array(items) => {
            for value in items.iter_mut() {
                strip(value);
            }
        }
        _ => {}
    }
}

/// `foo`, `foo0`, `bar` in base64.
const CALLS: &[(&str, &str, u16, &str)] = &[
    ("/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy"}"#, 200, "{}"),
    (
        "/v3/kv/range",
        r#"{"key":"Zm9v"}"#,
        200,
        r#"{"count":"1","kvs":[{"create_revision":"2","key":"Zm9v","mod_revision":"2","value":"YmFy","version":"1"}]}"#,
    ),
    ("/v3beta/kv/range", r#"{"key":"Zm9v","count_only":true}"#, 200, r#"{"count":"1"}"#),
    // Camel case, unquoted numbers, enums by name and by number, unknown fields.
    (
        "/v3/kv/range",
        r#"{"key":"Zm9v","rangeEnd":"Zm9vMA==","limit":5,"sort_order":"DESCEND","sortTarget":1,"unknown":{"a":[1]},"countOnly":true}"#,
        200,
        r#"{"count":"1"}"#,
    ),
    (
        "/v3/kv/txn",
        r#"{"compare":[{"target":"VERSION","result":"EQUAL","key":"Zm9v","version":"1"}],"success":[{"requestDeleteRange":{"key":"Zm9v","prev_kv":true}}]}"#,
        200,
        r#"{"responses":[{"response_delete_range":{"deleted":"1","prev_kvs":[{"create_revision":"2","key":"Zm9v","mod_revision":"2","value":"YmFy","version":"1"}]}}],"succeeded":true}"#,
    ),
    ("/v3/lease/grant", r#"{"TTL":"600","ID":"77"}"#, 200, r#"{"ID":"77","TTL":"600"}"#),
    ("/v3/kv/lease/leases", "{}", 200, r#"{"leases":[{"ID":"77"}]}"#),
    ("/v3/lease/revoke", r#"{"ID":77}"#, 200, "{}"),
    ("/v3/kv/lease/timetolive", r#"{"ID":"77"}"#, 200, r#"{"ID":"77","TTL":"-1"}"#),
    // An empty body is an empty message.
    ("/v3/lease/leases", "", 200, "{}"),
    ("/v3/kv/put", "", 400, r#"{"code":3,"message":"etcdserver: key is not provided"}"#),
    ("/v3/kv/range", "{} and more", 400, r#"{"code":3,"message":"etcdserver: key is not provided"}"#),
    (
        "/v3/lease/revoke",
        r#"{"ID":"78"}"#,
        404,
        r#"{"code":5,"message":"etcdserver: requested lease not found"}"#,
    ),
    (
        "/v3/kv/compaction",
        r#"{"revision":"99"}"#,
        400,
        r#"{"code":11,"message":"etcdserver: mvcc: required revision is a future revision"}"#,
    ),
    // Any JSON number format is accepted, and parse errors use Go's wording.
    ("/v3/kv/range", r#"{"key":"Zm9v","limit":"1e1","revision":0.0}"#, 200, "{}"),
    (
        "/v3/kv/range",
        r#"{"key":"Zm9v","key":"Zm9v"}"#,
        400,
        r#"{"code":3,"message":"proto: (line 1:15): duplicate field \"key\""}"#,
    ),
    ("/v3/kv/range", r#"{"key":"#, 400, r#"{"code":3,"message":"unexpected EOF"}"#),
    ("/v3/kv/nothing", "{}", 404, r#"{"code":5,"message":"Not Found"}"#),
    ("/v3/", "{}", 404, r#"{"code":5,"message":"Not Found"}"#),
];

#[test]
fn calls_are_answered_in_json() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    for (path, body, status, answer) in CALLS {
        assert_eq!(post(&server, path, body), (*status, (*answer).to_owned()), "{path} {body}");
    }
    for wrong in
        ["{", "[]", "null", "1", "{\"key\":1}", "{\"key\":\"\u{7f}\"}", "{\"limit\":\"x\"}", "\u{feff}{}"]
    {
        let (status, text) = post(&server, "/v3/kv/range", wrong);
        assert!(status == 400 && text.contains("\"code\":3"), "{wrong}: {text}");
    }
    let answer = http(server.endpoint(), "GET", "/v3/kv/range", "");
    assert_eq!(
        (answer.status, answer.body.as_str()),
        (501, r#"{"code":12,"error":"Method Not Allowed","message":"Method Not Allowed"}"#)
    );
    let answer = http(server.endpoint(), "POST", "/v3/kv/put", r#"{"key":"Zm9v"}"#);
    assert_eq!(answer.header("Grpc-Metadata-Content-Type"), Some("application/grpc"));
    assert_eq!(answer.header("Access-Control-Allow-Origin"), None);
    let header = answer.body.split_once("\"raft_term\":").map(|(_, rest)| rest.to_owned());
    assert!(header.is_some_and(|rest| rest.starts_with("\"")), "{}", answer.body);
    assert_eq!(http(server.endpoint(), "POST", "/v3alpha/kv/put", "{}").status, 404);
    let path = "/v3/kv/put";
    let body = r#"{"key":"bGF0ZQ==","value":"MQ=="}"#;
    let hasty = [("Host", "a"), ("Grpc-Timeout", "1n")];
    let response = open(server.endpoint(), ("POST", path), &hasty, body, LIMIT).expect("sent");
    let answer = std::io::read_to_string(response).expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 504") && answer.contains("context deadline exceeded"), "{answer}");
    // A request whose deadline had already passed was not applied.
    assert_eq!(post(&server, "/v3/kv/range", r#"{"key":"bGF0ZQ=="}"#).1, "{}");
    // Gateway calls are counted in the gRPC metrics, whichever way they are dispatched.
    assert_eq!(http(server.endpoint(), "POST", "/v3/cluster/member/list", "{}").status, 200);
    let metrics = http(server.endpoint(), "GET", "/metrics", "").body;
    for (method, count) in [("Put", " 2"), ("MemberList", " 1"), ("LeaseGrant", " 1")] {
        let counted = format!("grpc_server_handled_total{{grpc_code=\"OK\",grpc_method=\"{method}\"");
        let found = metrics.lines().any(|line| line.starts_with(&counted) && line.ends_with(count));
        assert!(found, "{method}: {metrics}");
    }
}

/// Lines of an endless answer.
struct Lines(BufReader<TcpStream>);

impl Lines {
    fn of(server: &Server, path: &str, body: &str) -> Lines {
        let headers = [("Connection", "keep-alive")];
        Lines(open(server.endpoint(), ("POST", path), &headers, body, LIMIT).expect("sent"))
    }

    /// The next line that is JSON.
    fn next(&mut self) -> serde_json::Value {
        loop {
            let mut line = String::new();
            assert!(self.0.read_line(&mut line).expect("a line in time") > 0, "the answer ended");
            if line.starts_with('{') {
                let mut value = serde_json::from_str(&line).expect("JSON");
                strip(&mut value);
                return value;
            }
        }
    }
}

#[test]
fn streams_are_lines_of_json() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let line = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("JSON");
    let body = r#"{"create_request":{"key":"Zm9v"}} {"create_request":{"key":"YmFy","watch_id":"7"}}"#;
    let mut watch = Lines::of(&server, "/v3/watch", body);
    assert_eq!(watch.next(), line(r#"{"result":{"created":true}}"#));
    assert_eq!(watch.next(), line(r#"{"result":{"created":true,"watch_id":"7"}}"#));
    // The request body has ended, but the watch stays open.
    assert_eq!(post(&server, "/v3/kv/put", r#"{"key":"Zm9v","value":"YmFy"}"#).0, 200);
    let put = r#"{"result":{"events":[{"kv":{"create_revision":"2","key":"Zm9v","mod_revision":"2","value":"YmFy","version":"1"}}]}}"#;
    assert_eq!(watch.next(), line(put));
    assert_eq!(post(&server, "/v3/kv/deleterange", r#"{"key":"Zm9v"}"#).1, r#"{"deleted":"1"}"#);
    let deleted = r#"{"result":{"events":[{"kv":{"key":"Zm9v","mod_revision":"3"},"type":"DELETE"}]}}"#;
    assert_eq!(watch.next(), line(deleted));
    watch.0.get_ref().shutdown(Shutdown::Both).expect("closed");

    assert_eq!(post(&server, "/v3/lease/grant", r#"{"TTL":600,"ID":9}"#).0, 200);
    let mut renewed = Lines::of(&server, "/v3/lease/keepalive", r#"{"ID":9}{"ID":10}"#);
    assert_eq!(renewed.next(), line(r#"{"result":{"ID":"9","TTL":"600"}}"#));
    assert_eq!(renewed.next(), line(r#"{"result":{"ID":"10"}}"#));

    let mut snapshot = Lines::of(&server, "/v3/maintenance/snapshot", "{}");
    assert!(snapshot.next()["result"]["blob"].is_string());
}

/// etcd3gw parses each chunk by itself.
#[test]
fn each_message_of_a_stream_is_one_chunk() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let address = server.endpoint().parse()?;
    let open = |path, body| Streamed::open(address, ("POST", path), &[], body, LIMIT);
    let next = |stream: &mut Streamed| {
        serde_json::from_str::<serde_json::Value>(&stream.chunk().expect("a chunk")).expect("one message")
    };
    // The key `e/k` leads the election `e`.
    let mut watch = open("/v3/watch", r#"{"create_request":{"key":"ZS9r"}}"#)?;
    assert_eq!(next(&mut watch)["result"]["created"], true);
    for json_bytes in [4, 32_000, 33_000, 400_000] {
        let value = "A".repeat(json_bytes);
        assert_eq!(post(&server, "/v3/kv/put", &format!(r#"{{"key":"ZS9r","value":"{value}"}}"#)).0, 200);
        assert!(next(&mut watch)["result"]["events"][0]["kv"]["value"] == value);
        assert!(
            next(&mut open("/v3/election/observe", r#"{"name":"ZQ=="}"#)?)["result"]["kv"]["value"] == value
        );
    }
    assert!(next(&mut open("/v3/maintenance/snapshot", "{}")?)["result"]["blob"].is_string());
    assert_eq!(watch.head.header("Grpc-Metadata-Content-Type"), Some("application/grpc"));
    Ok(())
}

#[test]
fn streams_ask_not_to_be_buffered_and_end_with_the_error_fields_of_3_5() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let mut watch = Lines::of(&server, "/v3/watch", r#"{"create_request":{"key":"Zm9v"}}"#);
    let head = (&mut watch.0).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    assert!(head.collect::<Vec<_>>().contains(&"X-Accel-Buffering: no".to_owned()));
    assert_eq!(watch.next()["result"]["created"], true);
    assert!(server.terminate().success());
    let error = serde_json::json!({
        "code": 14,
        "grpc_code": 14,
        "http_code": 503,
        "http_status": "Service Unavailable",
        "message": "etcdserver: server stopped",
    });
    assert_eq!(watch.next()["error"], error);
}

#[test]
fn gateway_whitelist_and_cors_flags_restrict_access() {
    let dir = tempfile::tempdir().expect("a directory");
    let flags = ["--enable-grpc-gateway=false", "--host-whitelist=localhost", "--cors=https://a.example:443"];
    let server = Server::start(dir.path(), &flags);
    let ask = |path: &str, headers: &[(&str, &str)]| {
        let response = open(server.endpoint(), ("GET", path), headers, "", LIMIT).expect("sent");
        std::io::read_to_string(response).expect("an answer")
    };
    assert!(ask("/version", &[("Host", "evil.example")]).starts_with("HTTP/1.1 421"));
    let answer = ask("/version", &[("Host", "localhost:1"), ("Origin", "https://a.example:443")]);
    assert!(
        answer.starts_with("HTTP/1.1 200")
            && answer.contains("Access-Control-Allow-Origin: https://a.example:443")
    );
    let answer = ask("/version", &[("Host", "localhost"), ("Origin", "https://b.example:443")]);
    assert!(answer.starts_with("HTTP/1.1 403") && !answer.contains("Access-Control"), "{answer}");
    let answer = ask("/v3/kv/range", &[("Host", "localhost")]);
    assert!(answer.starts_with("HTTP/1.1 404") && answer.contains("404 page not found"), "{answer}");
}

#[test]
fn a_large_response_is_sent_while_it_is_translated() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let value = "AAEC".repeat(200_000);
    for key in ["YQ==", "Yg==", "Yw=="] {
        assert_eq!(post(&server, "/v3/kv/put", &format!(r#"{{"key":"{key}","value":"{value}"}}"#)).0, 200);
    }
    let answer = crate::support::http(
        server.endpoint(),
        "POST",
        "/v3/kv/range",
        r#"{"key":"YQ==","range_end":"ZA=="}"#,
    );
    assert_eq!((answer.status, answer.header("Transfer-Encoding")), (200, Some("chunked")));
    let range: serde_json::Value = serde_json::from_str(&answer.body).expect("JSON");
    assert_eq!(range["count"], "3");
    assert!((0..3).all(|at| range["kvs"][at]["value"] == value));
}

#[test]
#[ignore = "full tier"]
fn responses_that_are_written_in_pieces_keep_the_order_of_fields() -> Result<(), Box<dyn std::error::Error>> {
    use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
    let dir = tempfile::tempdir()?;
    let pool = DescriptorPool::decode(oxetcd_api::DESCRIPTORS)?;
    let server = Server::start(dir.path(), &[]);
    for key in ["YQ==", "YQ==", "Yg==", "Yw==", "ZA=="] {
        let put = format!(r#"{{"key":"{key}","value":"{}"}}"#, "dmFs".repeat(200_000));
        assert_eq!(post(&server, "/v3/kv/put", &put).0, 200);
    }
    let all = r#""key":"YQ==","range_end":"eg==""#;
    let txn =
        format!(r#""success":[{{"request_put":{{"key":"ZQ=="}}}},{{"request_range":{{{all},"limit":3}}}}]"#);
    let watch = format!(
        r#""create_request":{{{all},"start_revision":1,"prev_kv":true,"fragment":true,"watch_id":7}}"#
    );
    for (path, kind, fields, messages) in [
        ("maintenance/snapshot", "Snapshot", String::new(), 2),
        ("kv/range", "Range", format!(r#"{all},"limit":3"#), 1),
        ("kv/txn", "Txn", txn, 1),
        ("kv/deleterange", "DeleteRange", format!(r#"{all},"prev_kv":true"#), 1),
        ("watch", "Watch", watch, 4),
    ] {
        let mut socket = TcpStream::connect(server.endpoint())?;
        write!(
            socket,
            "POST /v3/{path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{{{fields}}}",
            fields.len() + 2
        )?;
        let mut lines =
            BufReader::new(socket).lines().map_while(Result::ok).filter(|line| line.starts_with('{'));
        for _ in 0..messages {
            let line = lines.next().ok_or(path)?;
            let text = line.strip_prefix(r#"{"result":"#).map_or(&*line, |rest| &rest[..rest.len() - 1]);
            let kind = pool.get_message_by_name(&format!("etcdserverpb.{kind}Response")).ok_or(kind)?;
            let message = DynamicMessage::deserialize(kind, &mut serde_json::Deserializer::from_str(text))?;
            let mut ordered = serde_json::Serializer::new(Vec::new());
            message
                .serialize_with_options(&mut ordered, &SerializeOptions::new().use_proto_field_name(true))?;
            assert!(ordered.into_inner() == text.as_bytes(), "{path}: {:.1000}", text.replace("dmFs", ""));
        }
    }
    Ok(())
}

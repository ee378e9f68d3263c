//! Which calls the client and the gRPC proxy send again, and after which failures.

use crate::relay::Relay;
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use oxetcd_client::{Client, Code, Config, Credentials};
use std::{
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tonic::body::Body;

// The types and flags of HTTP/2 frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

const TIMED_OUT: Failure = Failure::Status(Code::Unavailable, "etcdserver: request timed out");
/// Ends any call, and counts as a successful login.
const FINAL: Failure = Failure::Status(Code::FailedPrecondition, "etcdserver: authentication is not enabled");

/// What a server does after it has read a whole request.
#[derive(Clone, Copy, Debug)]
enum Failure {
    Status(Code, &'static str),
    Reset(h2::Reason),
    /// Announces its shutdown, says whether it may have processed the request, and closes the connection.
    GoAway {
        reason: h2::Reason,
        is_processed: bool,
    },
    /// Sends a frame that makes the client itself end the connection.
    BadFrame,
    Close,
}

impl Failure {
    fn encode(self, stream: u32) -> Vec<u8> {
        match self {
            Failure::Status(code, message) => {
                let code = (code as i32).to_string();
                let fields = [
                    (":status", "200"),
                    ("content-type", "application/grpc"),
                    ("grpc-status", &code),
                    ("grpc-message", message),
                ];
                let literal = |(name, value): (&str, &str)| {
                    [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
                };
                frame(HEADERS, END_HEADERS | END_STREAM, stream, &fields.map(literal).concat())
            }
            Failure::Reset(reason) => frame(RST_STREAM, 0, stream, &u32::from(reason).to_be_bytes()),
            Failure::GoAway { reason, is_processed } => {
                let last_stream = if is_processed { stream } else { 0 };
                frame(GOAWAY, 0, 0, &[last_stream, reason.into()].map(u32::to_be_bytes).concat())
            }
            Failure::BadFrame => frame(DATA, 0, 0, &[]),
            Failure::Close => Vec::new(),
        }
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

#[derive(Default)]
struct Script {
    /// For the next request. Later ones get [`FINAL`].
    failure: Option<Failure>,
    requests: usize,
}

/// Two servers that fail every call, whatever its method.
#[derive(Default)]
struct Failing {
    endpoints: Vec<String>,
    script: Arc<Mutex<Script>>,
}

impl Failing {
    async fn start() -> Failing {
        let mut servers = Failing::default();
        for _ in 0..2 {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            servers.endpoints.push(listener.local_addr().unwrap().to_string());
            let script = servers.script.clone();
            tokio::spawn(async move {
                while let Ok((socket, _)) = listener.accept().await {
                    tokio::spawn(serve(socket, script.clone()));
                }
            });
        }
        servers
    }

    /// The requests that `call` makes if its first ends in `failure`.
    async fn requests(&self, failure: Failure, call: impl Future) -> usize {
        *self.script.lock().unwrap() = Script { failure: Some(failure), requests: 0 };
        tokio::time::timeout(Duration::from_secs(60), call).await.expect("the call ends");
        self.script.lock().unwrap().requests
    }
}

async fn serve(mut socket: TcpStream, script: Arc<Mutex<Script>>) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut preface = [0; 24];
    socket.read_exact(&mut preface).await?;
    socket.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    loop {
        let length_and_kind = socket.read_u32().await?;
        let flags = socket.read_u8().await?;
        let stream = socket.read_u32().await?;
        let mut payload = vec![0; (length_and_kind >> 8) as usize];
        socket.read_exact(&mut payload).await?;
        match length_and_kind as u8 {
            SETTINGS if flags != ACK => socket.write_all(&frame(SETTINGS, ACK, 0, &[])).await?,
            PING if flags != ACK => socket.write_all(&frame(PING, ACK, 0, &payload)).await?,
            DATA | HEADERS if flags & END_STREAM != 0 => {
                script.lock().unwrap().requests += 1;
                let failure = script.lock().unwrap().failure.take().unwrap_or(FINAL);
                socket.write_all(&failure.encode(stream)).await?;
                if matches!(failure, Failure::GoAway { .. } | Failure::Close) {
                    socket.shutdown().await?;
                    // Unread bytes would reset the connection.
                    return socket.read_to_end(&mut payload).await.map(drop);
                }
            }
            _ => {}
        }
    }
}

async fn connect(endpoints: &[String]) -> Client {
    Client::connect(Config::new(endpoints)).await.unwrap()
}

#[tokio::test]
async fn a_write_is_resent_only_if_http2_guarantees_that_it_was_not_processed() {
    let reasons = || (0..=13).map(h2::Reason::from);
    let mut cases = vec![
        (Failure::Close, 1),
        (Failure::BadFrame, 1),
        (Failure::GoAway { reason: h2::Reason::NO_ERROR, is_processed: false }, 2),
        // A server that fails is not trusted to know its last stream.
        (Failure::GoAway { reason: h2::Reason::INTERNAL_ERROR, is_processed: false }, 1),
    ];
    cases.extend(reasons().map(|reason| (Failure::GoAway { reason, is_processed: true }, 1)));
    cases.extend(
        reasons()
            .map(|reason| (Failure::Reset(reason), 1 + usize::from(reason == h2::Reason::REFUSED_STREAM))),
    );
    let servers = Failing::start().await;
    for (failure, expected) in cases {
        let client = connect(&servers.endpoints).await;
        assert_eq!(
            servers.requests(failure, client.put(PutRequest::default())).await,
            expected,
            "{failure:?}"
        );

        let client = connect(&servers.endpoints).await;
        let forward =
            client.forward(|| http::Request::post("/etcdserverpb.KV/Put").body(Body::empty()).unwrap());
        assert_eq!(servers.requests(failure, forward).await, expected, "forwarded, {failure:?}");
    }
}

#[tokio::test]
async fn a_write_is_resent_only_after_a_status_that_rules_out_its_effect() {
    let servers = Failing::start().await;
    let mut config = Config::new(&servers.endpoints);
    config.credentials = Some(Credentials::Password { user: "user".into(), password: "secret".into() });
    let client = Client::connect(config).await.unwrap();
    let requests =
        |code, message| servers.requests(Failure::Status(code, message), client.put(PutRequest::default()));
    for code in (1..=16).map(Code::from) {
        assert_eq!(requests(code, "failed").await, 1, "{code:?}");
    }
    for (message, expected) in [
        ("etcdserver: request timed out", 1),
        ("etcdserver: request timed out, possibly due to previous leader failure", 1),
        ("etcdserver: request timed out, possibly due to connection lost", 1),
        ("etcdserver: leader changed", 1),
        ("etcdserver: no leader", 1),
        ("etcdserver: server stopped", 1),
        ("there is no connection available", 2),
        ("etcdserver: rpc not supported for learner", 2),
        // A login comes in between.
        ("etcdserver: invalid auth token", 3),
        ("etcdserver: revision of auth store is old", 3),
    ] {
        assert_eq!(requests(Code::Unavailable, message).await, expected, "{message}");
    }
}

#[tokio::test]
async fn only_idempotent_methods_are_resent_after_a_timeout() {
    let servers = Failing::start().await;
    let client = connect(&servers.endpoints).await;
    macro_rules! assert_requests {
        ($expected:literal: $($method:ident)*) => {$(
            let requests = servers.requests(TIMED_OUT, Box::pin(client.$method(Default::default()))).await;
            assert_eq!(requests, $expected, stringify!($method));
        )*};
    }
    assert_requests!(1: put delete_range txn compact lease_grant lease_revoke defragment move_leader downgrade);
    assert_requests!(1: member_add member_remove member_update member_promote auth_enable auth_disable);
    assert_requests!(1: user_add user_delete user_change_password user_grant_role user_revoke_role);
    assert_requests!(1: role_add role_delete role_grant_permission role_revoke_permission);
    assert_requests!(2: range lease_time_to_live lease_leases member_list alarm status hash hash_kv);
    assert_requests!(2: auth_status user_get user_list role_get role_list);
}

#[tokio::test]
async fn the_proxy_resends_no_write_that_may_have_been_applied() {
    let servers = Failing::start().await;
    for flags in [&[][..], &["--namespace=prefix/"], &["--experimental-serializable-ordering"]] {
        let proxy = Relay::start("grpc-proxy", &servers.endpoints, flags).await;
        let client = connect(&proxy.endpoints()).await;
        for failure in [TIMED_OUT, Failure::Reset(h2::Reason::INTERNAL_ERROR)] {
            let put = PutRequest::new("key", "value");
            let delete = DeleteRangeRequest { key: "key".into(), ..Default::default() };
            let requests = [
                servers.requests(failure, client.put(put.clone())).await,
                servers.requests(failure, client.delete_range(delete)).await,
                servers.requests(failure, client.txn(TxnRequest::default().and_then(put))).await,
                servers.requests(failure, client.compact(Default::default())).await,
                servers.requests(failure, client.lease_grant(Default::default())).await,
                servers.requests(failure, client.range(RangeRequest::key("key"))).await,
            ];
            // A namespace's clients may not compact.
            let compactions = if flags == ["--namespace=prefix/"] { 0 } else { 1 };
            assert_eq!(requests, [1, 1, 1, compactions, 1, 2], "{flags:?}, {failure:?}");
        }
    }
}

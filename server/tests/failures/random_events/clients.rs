//! The ordinary clients, which keep reading and writing during the events.

use super::{Life, features::Feature};
use crate::harness::{
    ask::{ANSWER_LIMIT, connect, within},
    load::Load,
    network::Index,
    tls::{self, Pki},
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, LeaseGrantRequest, PutRequest, TxnRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use oxetcd_testkit::http::{Answer, send_async};
use oxetcd_tls::Protocol;
use serde_json::Value;
use std::{io, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite},
    net::TcpStream,
    time::timeout,
};
use tonic::{Status, transport::Channel};

/// The calls of the load that must be answered during and after every event.
const CALLS: u64 = 15;
/// The pause between a client's calls. A light load keeps the history short, and the test cheap.
const THINK: Duration = Duration::from_millis(150);

impl Life {
    /// Starts the clients whose history must be linearizable, unless they run.
    pub(super) fn start_load(&mut self) {
        if self.load.is_none() {
            let prefix = format!("register/{}", self.unique());
            self.load = Some(Load::start(&self.endpoints.subscribe(), THINK, &prefix));
        }
    }

    /// Stops those clients, and checks what they were told. An event that loses writes on purpose does this first.
    pub(super) async fn stop_load(&mut self) {
        let Some(load) = self.load.take() else { return };
        let seen = load.finish().await;
        seen.history.assert_linearizable();
        let revision = self.mark().await;
        self.watcher.reach(revision).await;
        for write in seen.writes() {
            self.watcher.assert_has_seen(&write);
        }
    }

    /// Writes to each part of the state, through a member that is not `away`, and waits for the load's progress.
    pub(super) async fn work(&mut self, away: &[Index]) {
        let urls = self.urls_of(&self.cluster.others(away));
        let url = self.rng.choice(urls).expect("a member runs");
        self.write_scratch_keys(&url).await;
        if self.has(Feature::Auth) {
            self.add_any_user(&url).await;
        }
        if self.uses_v2() {
            self.write_v2_keys(&url).await;
        }
        if let Some(load) = &mut self.load {
            load.more(CALLS).await;
        }
    }

    /// Makes the kinds of changes that the load lacks: several keys in one revision, and leases that expire.
    async fn write_scratch_keys(&mut self, url: &str) {
        let mut names = ["scratch/a", "scratch/b", "scratch/c", "scratch/d"];
        self.rng.shuffle(&mut names);
        let [leased, plain, deleted, _] = names;
        let grant = LeaseGrantRequest { ttl: self.rng.i64(2..20), id: 0 };
        let value = self.unique().to_string();
        ask_until(|| async {
            let member = connect(url).await?;
            let lease = within(ANSWER_LIMIT, LeaseClient::new(member.clone()).lease_grant(grant)).await?.id;
            let success = vec![
                PutRequest { lease, ..PutRequest::new(leased, value.clone()) }.into(),
                PutRequest::new(plain, value.clone()).into(),
                DeleteRangeRequest::key(deleted).into(),
            ];
            within(ANSWER_LIMIT, KvClient::new(member).txn(TxnRequest { success, ..Default::default() }))
                .await
        })
        .await;
    }
}

/// Connects as `user`. Without authentication, the client is anonymous.
pub(super) async fn connect_as(user: &str, url: &str) -> Result<Channel, Status> {
    match url.strip_prefix("https://") {
        Some(address) => tls::connect(Pki::shared().client_of(user, Protocol::Grpc), address).await,
        None => connect(url).await,
    }
}

/// A response of one of the members' HTTP routes.
#[derive(Debug, PartialEq)]
pub(super) struct Response {
    pub(super) status: u16,
    /// The index of the v2 tree.
    pub(super) v2_index: Option<u64>,
    /// The body, or null if it is not JSON.
    pub(super) json: Value,
}

/// Sends one HTTP request as root.
pub(super) async fn http(url: &str, method: &str, path: &str) -> Result<Response, String> {
    http_with_body(url, method, path, b"").await
}

pub(super) async fn http_with_body(
    url: &str,
    method: &str,
    path: &str,
    body: &[u8],
) -> Result<Response, String> {
    let (scheme, address) = url.split_once("://").expect("a URL");
    let answer = timeout(ANSWER_LIMIT, async {
        let socket = TcpStream::connect(address).await?;
        if scheme == "http" {
            return exchange(socket, address, (method, path), body).await;
        }
        let socket = Pki::shared().client_of("root", Protocol::Http1).connect(socket, address).await?;
        exchange(socket, address, (method, path), body).await
    });
    let answer = answer.await.unwrap_or_else(|late| Err(late.into()));
    let answer = answer.map_err(|error| format!("{method} {url}{path}: {error}"))?;
    // A chunked body has sizes before and after the object.
    let object = &answer.body[answer.body.find('{').unwrap_or(0)..];
    let json = serde_json::Deserializer::from_str(object).into_iter::<Value>().next();
    Ok(Response {
        status: answer.status,
        v2_index: answer.header_ignoring_case("x-etcd-index").and_then(|index| index.parse().ok()),
        json: json.and_then(Result::ok).unwrap_or_default(),
    })
}

async fn exchange(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    address: &str,
    request: (&str, &str),
    body: &[u8],
) -> io::Result<Answer> {
    send_async(&mut socket, request, &[("Host", address)], body).await?;
    let mut response = Vec::new();
    // A server may close the connection without ending the TLS session, which is reported as an error.
    let end = socket.read_to_end(&mut response).await;
    if response.is_empty() {
        return Err(end.err().unwrap_or_else(|| io::ErrorKind::UnexpectedEof.into()));
    }
    Ok(Answer::parse(&String::from_utf8_lossy(&response)))
}

//! For every limit: a size within it reaches all members by the log, by a snapshot and across a crash. A
//! larger size is refused with a clear error, and changes nothing.

use crate::{
    harness::{
        ask::{self, ANSWER_LIMIT, within},
        cluster::{Cluster, program, require_ours},
        verdict::ask_until,
    },
    v2::replication::answered,
};
use fastrand::Rng;
use oxetcd_api::{
    authpb::UserAddOptions,
    etcdserverpb::{self as pb, request_op::Request as Op},
    internal::limits,
};
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, kv_client::KvClient};
use oxetcd_testkit::env_number;
use tonic::{Code, Status};

const FLAGS: [&str; 5] = [
    "--snapshot-count=5",
    "--snapshot-catchup-entries=1",
    "--max-txn-ops=600",
    "--max-learners=10",
    "--strict-reconfig-check=false",
];
const TXN_OPS: usize = 600;
const REQUEST_BYTES: usize = 1536 << 10;
/// Most bytes that a log entry adds to a key or value. They count as part of the request, and their number
/// varies.
const ENVELOPE_BYTES: usize = 64;

#[derive(Clone, Copy, Debug)]
enum Kind {
    TxnLevels,
    TxnOps,
    Key,
    Value,
    User,
    Role,
    PeerUrls,
    V2Path,
}

/// The largest size that must be taken, how much larger the smallest refused one is, and the refusal's words.
const LIMITS: [(Kind, usize, usize, &str); 8] = [
    (Kind::V2Path, limits::V2_PATH_BYTES, 1, "4096"),
    (Kind::TxnLevels, limits::TXN_LEVELS, 1, "nested too deeply"),
    (Kind::TxnOps, TXN_OPS, 1, "too many operations"),
    (Kind::Key, REQUEST_BYTES - ENVELOPE_BYTES, ENVELOPE_BYTES, "too large"),
    (Kind::Value, REQUEST_BYTES - ENVELOPE_BYTES, ENVELOPE_BYTES, "too large"),
    (Kind::User, limits::AUTH_NAME_BYTES, 1, "user name is longer"),
    (Kind::Role, limits::AUTH_NAME_BYTES, 1, "role name is longer"),
    (Kind::PeerUrls, limits::MEMBER_URLS_BYTES, 1, "peer URLs"),
];

#[derive(Clone, Copy, Debug)]
struct Case {
    kind: Kind,
    size: usize,
    refusal: Option<&'static str>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn sizes_around_each_limit_reach_all_members_or_none() {
    if !require_ours() {
        return;
    }
    let seed = env_number("OXETCD_SEED").unwrap_or(1);
    eprintln!("OXETCD_SEED={seed}");
    let cases = cases(&mut Rng::with_seed(seed));
    let mut cluster = Cluster::start_with(&program(), 3, &FLAGS).await;
    let leader = cluster.leader().await;
    let followers = cluster.others(&[leader]);
    let url = cluster.member(followers[0]).url();
    let away = followers[1];
    // The first v2 write needs an answer of every member.
    assert!(answered(&url, "PUT", "/v2/keys/first?value=v").await.status < 300);
    cluster.kill(away);
    for case in &cases {
        match (ask_until(|| case.refusal_by(&url)).await, case.refusal) {
            (Some(said), Some(words)) => assert!(said.contains(words), "{case:?}: {said}"),
            (said, wanted) => assert_eq!(said.as_deref(), wanted, "{case:?}"),
        }
    }
    // Leaves no entries for the absent member in any queue or log.
    for index in cluster.others(&[away]) {
        cluster.member(index).terminate().await;
        cluster.restart(index).await;
    }
    cluster.restart(away).await;
    assert_held(&mut cluster, &cases).await;
    assert!(cluster.member(away).log().contains("restored snapshot"), "it caught up without a snapshot");
    cluster.crash_and_restart_all().await;
    assert_held(&mut cluster, &cases).await;
}

/// Both sides of each limit, and a random size further off on either side.
fn cases(rng: &mut Rng) -> Vec<Case> {
    let mut cases = Vec::new();
    for (kind, limit, gap, words) in LIMITS {
        let taken = [limit - 1 - rng.usize(..limit * 3 / 4), limit];
        let refused = [limit + gap, limit + gap + 1 + rng.usize(..limit / 16)];
        cases.extend(taken.map(|size| Case { kind, size, refusal: None }));
        cases.extend(refused.map(|size| Case { kind, size, refusal: Some(words) }));
    }
    cases
}

async fn assert_held(cluster: &mut Cluster, cases: &[Case]) {
    for url in cluster.running_urls() {
        for case in cases {
            assert_eq!(ask_until(|| case.is_at(&url)).await, case.refusal.is_none(), "{case:?} at {url}");
        }
    }
    cluster.assert_equal_hashes().await;
}

fn txn(requests: impl IntoIterator<Item = Op>) -> pb::TxnRequest {
    let success = requests.into_iter().map(|request| pb::RequestOp { request: Some(request) }).collect();
    pb::TxnRequest { success, ..Default::default() }
}

impl Case {
    /// The key, name or path that only this case writes.
    fn name(&self) -> String {
        let Case { kind, size, .. } = *self;
        match kind {
            Kind::Key | Kind::User | Kind::Role => "n".repeat(size),
            // Few directories: the deepest path, which is slow in debug builds, is in `operator/limits.rs`.
            Kind::V2Path => format!("/v2/keys/{size:05}{}/{}", "/d".repeat(200), "k".repeat(size - 407)),
            _ => format!("{kind:?}/{size}"),
        }
    }

    /// Sends the request. An error means that it may be sent again.
    async fn refusal_by(&self, url: &str) -> Result<Option<String>, Status> {
        if self.is_at(url).await? {
            return Ok(None);
        }
        match self.send(url).await {
            // gRPC calls it internal when a request cannot be decoded.
            Err(status) if matches!(status.code(), Code::InvalidArgument | Code::Internal) => {
                Ok(Some(status.message().to_owned()))
            }
            sent => sent.map(|()| None),
        }
    }

    async fn send(&self, url: &str) -> Result<(), Status> {
        let channel = ask::connect(url).await?;
        let mut kv = KvClient::new(channel.clone());
        let mut auth = AuthClient::new(channel);
        let name = self.name();
        let size = self.size;
        let put = |key: String| Op::RequestPut(pb::PutRequest { key: key.into(), ..Default::default() });
        match self.kind {
            Kind::TxnLevels => {
                let nested = (1..size).fold(txn([put(name)]), |inner, _| txn([Op::RequestTxn(inner)]));
                within(ANSWER_LIMIT, kv.txn(nested)).await.map(drop)
            }
            Kind::TxnOps => {
                let keys = (1..size).map(|number| number.to_string()).chain([name]);
                within(ANSWER_LIMIT, kv.txn(txn(keys.map(put)))).await.map(drop)
            }
            Kind::Key => ask::put(url, &name, "").await,
            Kind::Value => ask::put(url, &name, &"v".repeat(size)).await,
            Kind::User => {
                let options = Some(UserAddOptions { no_password: true });
                let user = pb::AuthUserAddRequest { name, options, ..Default::default() };
                within(ANSWER_LIMIT, auth.user_add(user)).await.map(drop)
            }
            Kind::Role => {
                within(ANSWER_LIMIT, auth.role_add(pb::AuthRoleAddRequest { name })).await.map(drop)
            }
            Kind::PeerUrls => {
                let host = "http://127.0.0.1:";
                let port = oxetcd_testkit::free_port().to_string();
                let padded = [host, &"0".repeat(size - host.len() - port.len()), &port].concat();
                let learner = pb::MemberAddRequest { peer_ur_ls: vec![padded], is_learner: true };
                within(ANSWER_LIMIT, ask::cluster(url).await?.member_add(learner)).await.map(drop)
            }
            Kind::V2Path => {
                let answer = answered(url, "PUT", &(name + "?value=v")).await;
                if answer.status < 300 { Ok(()) } else { Err(Status::invalid_argument(answer.body)) }
            }
        }
    }

    /// Whether the member has what the request writes.
    async fn is_at(&self, url: &str) -> Result<bool, Status> {
        let mut auth = AuthClient::new(ask::connect(url).await?);
        let name = self.name();
        // A linearizable read, so the member has caught up for the questions below, too.
        let found = ask::get(url, &name).await?.kvs.pop();
        Ok(match self.kind {
            Kind::TxnLevels | Kind::TxnOps | Kind::Key => found.is_some(),
            Kind::Value => found.is_some_and(|record| record.value.len() == self.size),
            Kind::User => {
                within(ANSWER_LIMIT, auth.user_list(pb::AuthUserListRequest {})).await?.users.contains(&name)
            }
            Kind::Role => {
                within(ANSWER_LIMIT, auth.role_list(pb::AuthRoleListRequest {})).await?.roles.contains(&name)
            }
            Kind::PeerUrls => ask::members(url, false)
                .await?
                .iter()
                .any(|member| member.peer_ur_ls.concat().len() == self.size),
            Kind::V2Path => answered(url, "GET", &name).await.status == 200,
        })
    }
}

//! Every linearizable call waits at a follower whose apply loop or log is stopped, and then sees what was
//! written before it.

use crate::harness::{
    ask,
    cluster::{Cluster, LONG_ELECTION_TIMEOUT, require_ours},
    failpoints::Failpoints,
    v2,
    verdict::ask_until,
};
use futures::{
    FutureExt,
    future::{LocalBoxFuture, join_all},
};
use oxetcd_api::etcdserverpb as pb;
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient};
use std::time::Duration;
use tonic::{Code, Status};

const APPLY: &str = "beforeApplyOneEntryNormal";
const APPEND: &str = "raftBeforeSave";
/// How long the calls get to answer too early. Correct ones pass with any value.
const HEAD_START: Duration = Duration::from_secs(1);

/// Repeats `call` until it gets an answer, which must be that it has seen the write.
fn sees<'a, F>(kind: &'a str, call: impl Fn() -> F + 'a) -> LocalBoxFuture<'a, ()>
where
    F: Future<Output = Result<bool, Status>> + 'a,
{
    async move { assert!(ask_until(call).await, "{kind} is stale") }.boxed_local()
}

async fn resume_during(failpoints: &Failpoints, point: &str, calls: Vec<LocalBoxFuture<'_, ()>>) {
    failpoints.reached(point).await;
    let mut calls = join_all(calls);
    assert!(tokio::time::timeout(HEAD_START, &mut calls).await.is_err(), "the follower has not stopped");
    failpoints.resume(point);
    calls.await;
}

async fn read_keys(leader: &str, follower: &str, failpoints: &Failpoints) {
    failpoints.pause(APPLY);
    ask_until(|| ask::put(leader, "key", "")).await;
    assert_eq!(v2::ask(leader, "PUT", "/v2/keys/key?value=v").await.unwrap().status, 201);

    let channel = ask::connect(follower).await.unwrap();
    let kv = || KvClient::new(channel.clone());
    let key = || pb::RangeRequest::key("key");
    let serializable = || pb::RangeRequest { serializable: true, ..key() };
    assert_eq!(kv().range(serializable()).await.unwrap().get_ref().count, 0);
    let exists = || pb::TxnRequest::when([pb::Compare::exists("key")]);
    let txn =
        async |request: pb::TxnRequest| kv().txn(request).await.map(|response| response.get_ref().succeeded);
    let calls = vec![
        sees("a range", || async { Ok(kv().range(key()).await?.get_ref().count == 1) }),
        sees("a stream", || async {
            let page = kv().range_stream(key()).await?.get_mut().message().await?;
            Ok(page.and_then(|page| page.range_response).is_some_and(|page| page.kvs.len() == 1))
        }),
        sees("a comparison", || txn(exists())),
        sees("a linearizable first branch", || txn(exists().and_then(key()).or_else(serializable()))),
        sees("a linearizable second branch", || txn(exists().and_then(serializable()).or_else(key()))),
        sees("a quorum read of v2", || async {
            let answer = v2::ask(follower, "GET", "/v2/keys/key?quorum=true").await?;
            if answer.status < 500 { Ok(answer.status == 200) } else { Err(Status::unavailable(answer.body)) }
        }),
    ];
    resume_during(failpoints, APPLY, calls).await;
}

/// This stops the follower's log instead of its apply loop, because any backup waits for the batch of entries
/// that is being applied.
async fn save_a_backup(leader: &str, follower: &str, failpoints: &Failpoints) {
    const VALUE: &str = "acknowledged before the backup";
    failpoints.pause(APPEND);
    ask_until(|| ask::put(leader, "saved", VALUE)).await;
    let backup = sees("a backup", || async {
        let mut chunks = ask::maintenance(follower).await?.snapshot(pb::SnapshotRequest {}).await?;
        let mut file = Vec::new();
        while let Some(chunk) = chunks.get_mut().message().await? {
            file.extend_from_slice(&chunk.blob);
        }
        Ok(file.windows(VALUE.len()).any(|bytes| bytes == VALUE.as_bytes()))
    });
    resume_during(failpoints, APPEND, vec![backup]).await;
}

/// `lagging` may be the leader, whose followers acknowledge writes that it has not applied.
async fn read_leases(current: &str, lagging: &str, failpoints: &Failpoints, id: i64) {
    let writer = ask::connect(current).await.unwrap();
    let grant = async |id| {
        LeaseClient::new(writer.clone()).lease_grant(pb::LeaseGrantRequest { ttl: 600, id }).await.unwrap();
    };
    grant(id).await;
    ask_until(|| ask::get(lagging, "key")).await;
    failpoints.pause(APPLY);
    let put = pb::PutRequest { key: "leased".into(), lease: id, ..Default::default() };
    KvClient::new(writer.clone()).put(put).await.unwrap();
    grant(id + 1).await;

    let channel = ask::connect(lagging).await.unwrap();
    let leases = || LeaseClient::new(channel.clone());
    let calls = vec![
        sees("a list of leases", || async {
            let list = leases().lease_leases(pb::LeaseLeasesRequest {}).await?;
            Ok(list.get_ref().leases.iter().any(|lease| lease.id == id + 1))
        }),
        sees("the keys of a lease", || async {
            let lease = leases().lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true }).await?;
            Ok(lease.get_ref().keys.len() == 1)
        }),
    ];
    resume_during(failpoints, APPLY, calls).await;
}

async fn list_members_and_log_in(leader: &str, follower: &str, failpoints: &Failpoints) {
    failpoints.pause(APPLY);
    let mut auth = AuthClient::new(ask::connect(leader).await.unwrap());
    ask::add_root(leader, "secret").await;
    let peer_ur_ls = vec![format!("http://{}", oxetcd_testkit::free_address())];
    let learner = pb::MemberAddRequest { peer_ur_ls, is_learner: true };
    ask::cluster(leader).await.unwrap().member_add(learner).await.unwrap();
    let list = sees("a member list", || async { Ok(ask::members(follower, true).await?.len() == 4) });
    resume_during(failpoints, APPLY, vec![list]).await;

    failpoints.pause(APPLY);
    auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    let login = sees("a login", || async {
        match ask::log_in_as_root(follower, "secret").await {
            Err(disabled) if disabled.code() == Code::FailedPrecondition => Ok(false),
            login => login.map(|_| true),
        }
    });
    let anonymous = sees("a permission check", || async {
        match ask::get(follower, "key").await {
            Err(refusal) if refusal.message() == "etcdserver: user name is empty" => Ok(true),
            read => read.map(|_| false),
        }
    });
    resume_during(failpoints, APPLY, vec![login, anonymous]).await;
}

/// The state machine accepts an administrator's old token, so a lagging follower must not propose its
/// requests.
async fn administer_with_a_revoked_token(leader: &str, follower: &str, failpoints: &Failpoints) {
    let token = ask_until(|| ask::log_in_as_root(follower, "secret")).await;
    let change = |password: &str| {
        let password = password.to_owned();
        let change =
            pb::AuthUserChangePasswordRequest { name: "root".into(), password, ..Default::default() };
        with_token(&token, change)
    };
    failpoints.pause(APPLY);
    let mut auth = AuthClient::new(ask::connect(leader).await.unwrap());
    auth.user_change_password(change("new")).await.unwrap();

    let channel = ask::connect(follower).await.unwrap();
    let is_refused = |outcome: Result<(), Status>| match outcome {
        Err(refusal) if refusal.code() == Code::Unauthenticated => Ok(true),
        outcome => outcome.map(|()| false),
    };
    let calls = vec![
        sees("a password change", || async {
            is_refused(
                AuthClient::new(channel.clone()).user_change_password(change("stolen")).await.map(drop),
            )
        }),
        sees("the permission for a backup", || async {
            let request = with_token(&token, pb::SnapshotRequest {});
            is_refused(ask::maintenance(follower).await?.snapshot(request).await.map(drop))
        }),
        sees("a compaction", || async {
            let compaction = with_token(&token, pb::CompactionRequest { revision: 1, physical: false });
            is_refused(KvClient::new(channel.clone()).compact(compaction).await.map(drop))
        }),
    ];
    resume_during(failpoints, APPLY, calls).await;
    ask_until(|| ask::log_in_as_root(leader, "new")).await;
}

fn with_token<T>(token: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn linearizable_calls_wait_for_the_apply_loop() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned(3).await;
    let controls = [(); 3].map(|()| Failpoints::new());
    for (index, control) in controls.iter().enumerate() {
        let flags = [LONG_ELECTION_TIMEOUT, "--strict-reconfig-check=false", "--bcrypt-cost=4"];
        cluster.member(index).flags.extend(flags.map(str::to_owned));
        cluster.member(index).env = vec![("GOFAIL_HTTP", control.address.clone())];
    }
    cluster.start_together(&[0, 1, 2]).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let [leader_url, follower_url] = [leader, follower].map(|index| cluster.member(index).url());
    read_keys(&leader_url, &follower_url, &controls[follower]).await;
    save_a_backup(&leader_url, &follower_url, &controls[follower]).await;
    read_leases(&leader_url, &follower_url, &controls[follower], 10).await;
    read_leases(&follower_url, &leader_url, &controls[leader], 20).await;
    list_members_and_log_in(&leader_url, &follower_url, &controls[follower]).await;
    administer_with_a_revoked_token(&leader_url, &follower_url, &controls[follower]).await;
}

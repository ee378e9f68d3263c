//! A member that is cut off, or whose disk hangs, redirects the clients that repeat their calls, and no
//! others.

use super::{SYNC, answered, hung_disk::final_version, roles, start_controlled, until};
use crate::harness::{ask, member::Member, network::Fault, verdict::ask_until};
use oxetcd_api::{
    etcdserverpb::{
        AuthEnableRequest, AuthenticateRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
        LeaseTimeToLiveRequest, PutRequest, RangeRequest, StatusRequest, WatchCreateRequest, WatchRequest,
        WatchResponse, watch_request::RequestUnion,
    },
    v3lockpb::LockRequest,
};
use oxetcd_grpc::{
    etcdserverpb::{
        auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
        maintenance_client::MaintenanceClient, watch_client::WatchClient,
    },
    v3lockpb::lock_client::LockClient,
};
use std::{
    fmt::Debug,
    time::{Duration, Instant},
};
use tonic::{Code, Request, Status, Streaming, transport::Channel};

const BEGUN: &str = "redirecting clients to other members";
const ENDED: &str = "no longer redirecting clients";

/// A connection, and the metadata of its calls.
#[derive(Clone)]
pub(super) struct Caller(pub(super) Channel, pub(super) Vec<(&'static str, String)>);

impl Caller {
    pub(super) async fn plain(member: &Member) -> Caller {
        Caller(ask::connect(&member.url()).await.unwrap(), Vec::new())
    }

    pub(super) async fn retrying(member: &Member) -> Caller {
        Caller::plain(member).await.with("oxetcd-retries", "1")
    }

    /// With the headers of etcd's Go client.
    pub(super) async fn clientv3(member: &Member) -> Caller {
        let endpoint = Channel::from_shared(member.url()).unwrap().user_agent("grpc-go/1.79.3").unwrap();
        Caller(endpoint.connect().await.unwrap(), Vec::new()).with("client-api-version", "3.7")
    }

    pub(super) fn with(&self, name: &'static str, value: &str) -> Caller {
        Caller(self.0.clone(), [&self.1[..], &[(name, value.to_owned())]].concat())
    }

    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        for (name, value) in &self.1 {
            request.metadata_mut().insert(*name, value.parse().unwrap());
        }
        request
    }

    pub(super) async fn put(self, key: &'static str) -> Result<(), Status> {
        answered(KvClient::new(self.0.clone()).put(self.request(PutRequest::new(key, "")))).await.map(drop)
    }

    async fn get(&self, serializable: bool) -> Result<(), Status> {
        let request = self.request(RangeRequest { serializable, ..RangeRequest::key("key") });
        answered(KvClient::new(self.0.clone()).range(request)).await.map(drop)
    }

    async fn grant(&self) -> i64 {
        let grant = async || LeaseClient::new(self.0.clone()).lease_grant(LeaseGrantRequest::new(600)).await;
        ask_until(grant).await.get_ref().id
    }

    async fn renew(&self, id: i64) -> Result<i64, Status> {
        let request = self.request(tokio_stream::once(LeaseKeepAliveRequest { id }));
        let mut stream =
            answered(LeaseClient::new(self.0.clone()).lease_keep_alive(request)).await?.into_inner();
        Ok(answered(stream.message()).await?.unwrap().ttl)
    }

    async fn lock(self, lease: i64) -> Result<(), Status> {
        let request = self.request(LockRequest { name: "lock".into(), lease });
        LockClient::new(self.0).lock(request).await.map(drop)
    }

    /// Returns the stream after its confirmation.
    pub(super) async fn watch(&self, key: &'static str) -> Result<Streaming<WatchResponse>, Status> {
        self.watch_with(WatchCreateRequest { key: key.into(), ..Default::default() }).await
    }

    pub(super) async fn watch_with(
        &self,
        create: WatchCreateRequest,
    ) -> Result<Streaming<WatchResponse>, Status> {
        let create = RequestUnion::CreateRequest(create);
        let request = self.request(tokio_stream::once(WatchRequest { request_union: Some(create) }));
        let mut stream = answered(WatchClient::new(self.0.clone()).watch(request)).await?.into_inner();
        assert!(answered(stream.message()).await?.unwrap().created);
        Ok(stream)
    }
}

#[track_caller]
pub(super) fn assert_redirected(outcome: Result<impl Debug, Status>) {
    let status = outcome.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::Unavailable, "there is no connection available"));
}

pub(super) async fn until_redirecting(member: &Member, is_on: bool) {
    let has_changed = async || member.metric("oxetcd_redirecting_clients", "") == f64::from(is_on);
    until("the member's state changes", has_changed).await;
    member.logs(if is_on { BEGUN } else { ENDED }, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_hung_leader_redirects_only_the_writes_that_it_has_not_appended() {
    let (mut cluster, controls) = start_controlled(&[]).await;
    let [sick, healthy, other] = roles(&mut cluster).await;
    let caller = Caller::retrying(cluster.member(sick)).await;
    let lease = caller.grant().await;
    controls[sick].pause(SYNC);
    let appended = tokio::spawn(caller.clone().put("appended"));
    controls[sick].reached(SYNC).await;
    let (queued, read) = tokio::join!(caller.clone().put("redirected"), caller.get(false));
    assert_redirected(queued);
    assert_redirected(read);
    assert_redirected(caller.clone().put("redirected").await);
    assert_redirected(caller.clone().lock(lease).await);

    // It still takes itself for the leader, and its followers answer its poll with a later term.
    cluster.leader_among(&[healthy, other]).await;
    assert_redirected(caller.renew(lease).await);
    let query = caller.request(LeaseTimeToLiveRequest { id: lease, keys: false });
    assert_redirected(LeaseClient::new(caller.0.clone()).lease_time_to_live(query).await);
    caller.get(true).await.unwrap();
    MaintenanceClient::new(caller.0.clone()).status(caller.request(StatusRequest {})).await.unwrap();
    assert!(appended.await.unwrap().unwrap_err().message().starts_with("etcdserver: request timed out"));

    controls[sick].resume(SYNC);
    until_redirecting(cluster.member(sick), false).await;
    assert_eq!(final_version(&cluster.member(sick).url(), "redirected").await, 0);
    caller.get(false).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_hung_follower_redirects_logins_and_new_tokens_but_forwards_renewals() {
    let (mut cluster, controls) = start_controlled(&["--bcrypt-cost=4"]).await;
    let [healthy, sick, _] = roles(&mut cluster).await;
    let [url, degraded_url] = [healthy, sick].map(|index| cluster.member(index).url());
    let caller = Caller::retrying(cluster.member(sick)).await;
    let lease = caller.grant().await;
    ask::add_root(&url, "password").await;
    let mut auth = AuthClient::new(caller.0.clone());
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
    let known = caller.with("token", &ask_until(|| ask::log_in_as_root(&degraded_url, "password")).await);
    controls[sick].pause(SYNC);
    let unknown = caller.with("token", &ask_until(|| ask::log_in_as_root(&url, "password")).await);
    until_redirecting(cluster.member(sick), true).await;

    let login = AuthenticateRequest { name: "root".into(), password: "password".into() };
    assert_redirected(auth.authenticate(caller.request(login)).await);
    assert_redirected(unknown.get(true).await);
    assert_redirected(unknown.renew(lease).await);
    assert_redirected(unknown.watch("key").await);
    assert_eq!(ask_until(|| known.renew(lease)).await, 600);
    controls[sick].resume(SYNC);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_isolated_member_holds_patient_calls_and_keeps_the_waiters_of_locks() {
    let (mut cluster, _) = start_controlled(&[]).await;
    let [healthy, sick, _] = roles(&mut cluster).await;
    let url = cluster.member(healthy).url();
    let caller = Caller::retrying(cluster.member(sick)).await;
    let [holder, waiter] = [caller.grant().await, caller.grant().await];
    caller.clone().lock(holder).await.unwrap();
    let lock = tokio::spawn(caller.clone().lock(waiter));
    let claim = format!("lock/{waiter:x}");
    let is_watching = async || cluster.member(sick).metric("etcd_debugging_mvcc_watcher_total", "") > 0.0;
    until("the waiter watches its predecessor", is_watching).await;

    cluster.isolate(sick, Fault::Silent);
    until_redirecting(cluster.member(sick), true).await;
    let clientv3 = Caller::clientv3(cluster.member(sick)).await;
    for (patient, hold_s) in [(clientv3.clone(), 2), (clientv3.with("grpc-timeout", "20S"), 1)] {
        let began = Instant::now();
        let ends = tokio::join!(ended(patient.clone().put("key")), ended(patient.get(false)));
        assert!(ends.0.min(ends.1) - began >= Duration::from_secs(hold_s));
    }
    let strict = caller.with("hasleader", "true");
    for status in [strict.watch("key").await.unwrap_err(), strict.get(false).await.unwrap_err()] {
        assert_eq!(status.message(), "etcdserver: no leader");
    }

    cluster.heal();
    until_redirecting(cluster.member(sick), false).await;
    assert_eq!(ask_until(|| ask::get(&url, &claim)).await.count, 1);
    assert!(!lock.is_finished(), "the waiter keeps its place");
}

/// When `call` was redirected.
async fn ended(call: impl Future<Output = Result<(), Status>>) -> Instant {
    assert_redirected(call.await);
    Instant::now()
}

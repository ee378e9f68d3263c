//! Clients that record what a cluster promises about puts and leases, and check it at the end.
//!
//! Each put has a key of its own and is sent once, so a version above 1 means that the cluster has repeated
//! it. A lease's TTL counts from when its renewal was sent, and its end from when a watcher heard of it.
//! Delays on a slow machine therefore cannot make a lease seem to end early.

use super::until;
use crate::harness::{
    ask::{self, ANSWER_LIMIT, within},
    network::Index,
    verdict::ask_until,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient};
use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_stream::StreamExt;
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

/// The shortest TTL with the default election timeout.
const TTL_S: i64 = 2;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(200);
const RECONNECT_DELAY: Duration = Duration::from_millis(200);
/// The time in which the revocations of a thawed leader take effect; see [`Witness::foreign_leader_thaws`].
const STALE_REVOCATION_DELAY: Duration = Duration::from_secs(1);

/// When the deletion of each leased key was first seen.
type Ends = Arc<Mutex<HashMap<Bytes, Instant>>>;

pub(super) struct Witness {
    /// By member. They reconnect after a restart.
    channels: Vec<Channel>,
    /// Each put's key, and its revision if it was acknowledged.
    puts: JoinSet<(Bytes, Result<i64, Status>)>,
    /// Each lease's key, and the time until which it was promised.
    leases: JoinSet<(Bytes, Instant)>,
    ends: Ends,
    foreign_thaws: Vec<Instant>,
    _watchers: JoinSet<()>,
}

impl Witness {
    pub(super) fn new(urls: Vec<String>) -> Witness {
        let channels: Vec<_> =
            urls.into_iter().map(|url| Endpoint::from_shared(url).unwrap().connect_lazy()).collect();
        let ends = Ends::default();
        let watchers = channels.iter().map(|channel| record_ends(channel.clone(), ends.clone())).collect();
        Witness {
            channels,
            puts: JoinSet::new(),
            leases: JoinSet::new(),
            ends,
            foreign_thaws: Vec::new(),
            _watchers: watchers,
        }
    }

    /// Starts a put at each of these members. `leader` is the one that fails in this round.
    pub(super) fn start_puts(&mut self, round: u64, members: &[Index], leader: Index) {
        for at in members {
            let role = if *at == leader { "leader" } else { "follower" };
            let key = Bytes::from(format!("put/round{round}/m{at}/{}/{role}", self.puts.len()));
            let mut keys = KvClient::new(self.channels[*at].clone());
            self.puts.spawn(async move {
                let response = within(ANSWER_LIMIT, keys.put(PutRequest::new(key.clone(), ""))).await;
                (key, response.map(|response| response.header.unwrap().revision))
            });
        }
    }

    /// Grants a lease with a key, and starts a holder that renews it at this member for `held` and then
    /// abandons it.
    pub(super) async fn start_lease(&mut self, round: u64, at: Index, held: Duration) {
        let channel = self.channels[at].clone();
        let grant = || async {
            let sent = Instant::now();
            let mut leases = LeaseClient::new(channel.clone());
            let lease = within(ANSWER_LIMIT, leases.lease_grant(LeaseGrantRequest::new(TTL_S))).await?;
            let key = Bytes::from(format!("lease/round{round}/m{at}/{:x}", lease.id));
            let put = PutRequest::new(key.clone(), "").with_lease(lease.id);
            within(ANSWER_LIMIT, KvClient::new(channel.clone()).put(put)).await?;
            Ok((lease.id, key, sent + Duration::from_secs(lease.ttl.unsigned_abs())))
        };
        let (id, key, mut promised) = ask_until(grant).await;
        self.leases.spawn(async move {
            let began = Instant::now();
            while began.elapsed() < held {
                let sent = Instant::now();
                if let Ok(Ok(ttl_s @ 1..)) = timeout(ANSWER_LIMIT, ask::renew(channel.clone(), id)).await {
                    promised = sent + Duration::from_secs(ttl_s.unsigned_abs());
                }
                sleep(RENEWAL_INTERVAL).await;
            }
            (key, promised)
        });
    }

    /// Notes that a deposed leader which runs another program is about to resume.
    ///
    /// etcd may then revoke leases by its stale deadlines, and its successor cannot tell that from a client's
    /// request. Leases that end early at that moment are printed, but do not fail the test.
    pub(super) fn foreign_leader_thaws(&mut self) {
        self.foreign_thaws.push(Instant::now());
    }

    /// Waits for all calls and for the end of all leases, and checks them. All members must be running.
    pub(super) async fn verify(self) {
        let puts = self.puts.join_all().await;
        let leases = self.leases.join_all().await;
        let have_ended = async || leases.iter().all(|(key, _)| self.ends.lock().unwrap().contains_key(key));
        until("all leases have ended", have_ended).await;
        for channel in &self.channels {
            verify_puts(channel, &puts).await;
        }
        for role in ["leader", "follower"] {
            let mut outcomes = BTreeMap::<_, usize>::new();
            for (_, outcome) in puts.iter().filter(|(key, _)| key.ends_with(role.as_bytes())) {
                let text = outcome.as_ref().map_or_else(Status::message, |_| "acknowledged");
                *outcomes.entry(text).or_default() += 1;
            }
            println!("puts at a {role}: {outcomes:?}");
        }
        println!("leases: {}", leases.len());
        verify_leases(&leases, &self.ends.lock().unwrap(), &self.foreign_thaws);
    }
}

fn verify_leases(leases: &[(Bytes, Instant)], ends: &HashMap<Bytes, Instant>, foreign_thaws: &[Instant]) {
    let mut unexplained = Vec::new();
    for (key, promised) in leases {
        let Some(early) = promised.checked_duration_since(ends[key]) else { continue };
        let since_thaw =
            foreign_thaws.iter().filter_map(|thaw| ends[key].checked_duration_since(*thaw)).min();
        match since_thaw.filter(|since| *since < STALE_REVOCATION_DELAY) {
            Some(since) => println!(
                "{key:?} ended {early:.1?} early, {since:.1?} after the other program's leader thawed"
            ),
            None => unexplained.push((key, early)),
        }
    }
    assert!(unexplained.is_empty(), "leases have ended early, by at least: {unexplained:?}");
}

async fn verify_puts(member: &Channel, puts: &[(Bytes, Result<i64, Status>)]) {
    let keys = KvClient::new(member.clone()).max_decoding_message_size(usize::MAX);
    let list = || async { within(ANSWER_LIMIT, keys.clone().range(RangeRequest::prefix("put/"))).await };
    let mut revisions = HashMap::new();
    for record in ask_until(list).await.kvs {
        assert_eq!(record.version, 1, "a put was applied more than once: {record:?}");
        revisions.insert(record.key, record.mod_revision);
    }
    for (key, outcome) in puts {
        if let Ok(revision) = outcome {
            assert_eq!(revisions.get(key), Some(revision), "the acknowledged put of {key:?} is lost");
        }
    }
}

/// Watches the leased keys at one member, through its restarts.
async fn record_ends(member: Channel, ends: Ends) {
    let mut start_revision = 1;
    loop {
        let create = WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix("lease/") };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::once(request).chain(tokio_stream::pending());
        if let Ok(mut responses) = WatchClient::new(member.clone()).watch(requests).await {
            while let Ok(Some(response)) = responses.get_mut().message().await {
                for record in response.events.into_iter().filter_map(|event| event.kv) {
                    start_revision = record.mod_revision + 1;
                    let is_deleted = record.version == 0;
                    if is_deleted {
                        ends.lock().unwrap().entry(record.key).or_insert_with(Instant::now);
                    }
                }
            }
        }
        sleep(RECONNECT_DELAY).await;
    }
}

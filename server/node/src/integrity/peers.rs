//! Fetches the other members' hashes.
//!
//! An *official* member, one that runs etcd itself, stalls while it scans its store. So only one of them is
//! asked at a time, or a check could cost the cluster its quorum. A peer's [`Rank`] says which kind it is,
//! and so in which order to ask.

use super::Integrity;
use crate::peer::{
    PeerClient, PeerRequest, PeerRequestError,
    routes::{GATE_HEADER, LEASE_RENEW, PROTOBUF, V2_SUPPORTED},
};
use futures::FutureExt;
use http::{HeaderName, HeaderValue, StatusCode};
use oxetcd_gate::{Host, NO_RECORDS, NoSample, Peer, REVISION_TIMEOUTS, Rank, Sample, Wait, collect};
use oxetcd_machine::{ClusterId, MemberId};
use oxetcd_mvcc::{KeyValueHash, internal::HashPair};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The result of querying one member.
pub(super) struct Asked {
    /// The member.
    pub(super) member: MemberId,
    pub(super) is_learner: bool,
    /// Its hash, or why there is none.
    pub(super) answer: Result<Sample, NoSample>,
}

/// Why a hash is requested. A member that its own integrity gate has refused answers only the integrity gates
/// of its peers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Gate,
    Alarm,
}

/// The fields used from the response. Go omits zero values.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Hash {
    header: Header,
    hash: u32,
    compact_revision: i64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Header {
    revision: i64,
}

/// A peer that takes longer to show its rank is asked last.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a comparison in the background may hold back a compaction. Kubernetes compacts at this interval.
const COMPACTION_DELAY: Duration = Duration::from_secs(300);
/// How often a background comparison checks for a compaction, and probes the peers.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// A peer that fails this many probes in a row is not waited for.
const FAILED_PROBES: usize = 3;
/// An official member that has hashed for this long is taken to hang, and no longer holds up the others.
const OFFICIAL_SCAN_TIMEOUT: Duration = Duration::from_secs(600);

fn limit_of(wait: Wait) -> Duration {
    match wait {
        Wait::AtMost(limit) | Wait::Urgent(limit) => limit,
        Wait::WhileAlive => Duration::MAX,
    }
}

fn unreachable(error: PeerRequestError) -> NoSample {
    NoSample::Failed(error.to_string())
}

impl Asked {
    /// Whether the peer has another hash than `own`, as of the same compaction.
    pub(super) fn differs_from(&self, own: KeyValueHash) -> bool {
        self.answer
            .as_ref()
            .is_ok_and(|sample| sample.compact_revision == own.compact_revision && sample.hash != own.hash)
    }

    /// If the peer's hash [matches](HashPair::matches) `own`, replaces it by `own.etcd.hash`, so that hashes
    /// can be compared for equality.
    pub(super) fn normalize(&mut self, own: HashPair) {
        if let Ok(sample) = &mut self.answer
            && own.matches(sample.hash)
        {
            sample.hash = own.etcd.hash;
        }
    }
}

/// Runs `comparison`. Returns `None` once it has delayed a compaction by `COMPACTION_DELAY`; that cancels the
/// scans on all members, and sets a metric until a later comparison completes.
pub(super) async fn yielding_to_compaction<T>(
    integrity: &Integrity,
    comparison: impl Future<Output = T>,
) -> Option<T> {
    let compacted = integrity.database.machine().store().compacted();
    let scans = integrity.finished_scans();
    let overdue = async {
        while integrity.database.machine().store().compacted() == compacted {
            sleep(POLL_INTERVAL).await;
        }
        sleep(COMPACTION_DELAY).await;
        tracing::warn!(delay = ?COMPACTION_DELAY, "gave up a corruption check, which held back a compaction");
    };
    let done = tokio::select! { done = comparison => Some(done), () = overdue => None };
    // A comparison that ends without this member's hash, as after an error, has checked nothing.
    if done.is_none() || integrity.finished_scans() > scans {
        integrity.metrics.server.corruption_check_abandoned.set(i64::from(done.is_none()));
    }
    done
}

/// Whether `peer` runs etcd, which lacks a route that oxetcd serves.
async fn is_official(client: &PeerClient, peer: &Peer, timeout: Duration) -> Result<bool, PeerRequestError> {
    let reply = client.ask_any(&peer.urls, &PeerRequest::get(V2_SUPPORTED).within(timeout)).await?;
    Ok(reply.status == StatusCode::NOT_FOUND)
}

pub(super) async fn rank(client: &PeerClient, peer: &Peer) -> Rank {
    match is_official(client, peer, PROBE_TIMEOUT).await {
        Ok(true) => {}
        Ok(false) => return Rank::Ours,
        Err(_) => return Rank::Silent,
    }
    // A starting member knows no leader yet. This renews lease 0, which never exists, but only the leader
    // says so.
    let renewal = PeerRequest::post(LEASE_RENEW, PROTOBUF, "").within(PROBE_TIMEOUT);
    match client.ask_any(&peer.urls, &renewal).await {
        Ok(reply) if reply.status == StatusCode::BAD_REQUEST => Rank::OfficialFollower,
        _ => Rank::OfficialLeader,
    }
}

/// Asks all other members for their hashes at `revision`, for a periodic check.
pub(super) async fn ask_all(integrity: &Integrity, revision: i64, wait: Wait) -> Vec<Asked> {
    let mut others = integrity.members();
    others.retain(|other| other.id != integrity.log.member_id().get());
    let query =
        |other| async move { (other, ask(integrity, other, revision, wait, Purpose::Alarm).await) }.boxed();
    let answers = collect(integrity, &others, Rank::Silent, &query, &|_| false).await;
    answers
        .into_iter()
        .map(|(other, answer)| Asked {
            member: MemberId::new(other.id),
            is_learner: other.is_learner,
            answer,
        })
        .collect()
}

/// Asks one member for its hash at `revision`.
pub(super) async fn ask(
    integrity: &Integrity,
    peer: &Peer,
    revision: i64,
    wait: Wait,
    purpose: Purpose,
) -> Result<Sample, NoSample> {
    while_alive(
        integrity.cluster.peer_client(),
        peer,
        Box::pin(fetch(integrity, peer, revision, wait, purpose)),
    )
    .await
}

async fn fetch(
    integrity: &Integrity,
    peer: &Peer,
    revision: i64,
    wait: Wait,
    purpose: Purpose,
) -> Result<Sample, NoSample> {
    let client = integrity.cluster.peer_client();
    let limit = limit_of(wait);
    if !is_official(client, peer, limit).await.map_err(unreachable)? {
        let mut request = hash_request(integrity.cluster.cluster_id(), revision).within(limit);
        if purpose == Purpose::Gate {
            request =
                request.with_header(HeaderName::from_static(GATE_HEADER), HeaderValue::from_static("1"));
        }
        return sample(client, peer, &request).await;
    }
    let compacted = integrity.database.machine().store().compacted();
    // etcd walks all records even for a hash of none. But it has kept the hash of its last compaction.
    if revision == NO_RECORDS && compacted > 0 {
        match ask_with_permit(integrity, peer, compacted, wait, limit.saturating_mul(REVISION_TIMEOUTS)).await
        {
            Err(NoSample::Behind | NoSample::Compacted) => {}
            answer => return answer,
        }
    }
    if revision <= 0 || revision > compacted {
        tracing::warn!(
            "remote-peer-id" = format!("{:x}", peer.id),
            "asking an official member to scan its store; it stalls meanwhile"
        );
    }
    ask_with_permit(integrity, peer, revision, wait, limit).await
}

/// Asks an official `peer` once no other one hashes for this member. Its answer may then take up to `limit`.
async fn ask_with_permit(
    integrity: &Integrity,
    peer: &Peer,
    revision: i64,
    wait: Wait,
    limit: Duration,
) -> Result<Sample, NoSample> {
    let timed_out = || unreachable(PeerRequestError::TimedOut(format!("no response within {limit:?}")));
    // An urgent request goes ahead without the permit after half of its time.
    let permit = match wait {
        Wait::Urgent(patience) => {
            timeout(patience / 2, integrity.official_scan_permit()).await.unwrap_or(None)
        }
        _ => timeout(limit_of(wait), integrity.official_scan_permit()).await.map_err(|_| timed_out())?,
    };
    let client = integrity.cluster.peer_client().clone();
    let peer = peer.clone();
    let request = hash_request(integrity.cluster.cluster_id(), revision).within(OFFICIAL_SCAN_TIMEOUT);
    // etcd does not end a scan whose caller has gone, so the permit outlasts this call.
    let asking = integrity.tasks.shutdown().token().run_until_cancelled_owned(async move {
        let _permit = permit;
        while_alive(&client, &peer, sample(&client, &peer, &request)).await
    });
    match timeout(limit, crate::tasks::job("hash-request", asking, async { None })).await {
        Ok(Ok(Some(answer))) => answer,
        _ => Err(timed_out()),
    }
}

/// Awaits `answer`, unless `peer` stops responding first. A scan of a large store has no useful timeout.
async fn while_alive(
    client: &PeerClient,
    peer: &Peer,
    answer: impl Future<Output = Result<Sample, NoSample>>,
) -> Result<Sample, NoSample> {
    tokio::select! {
        answer = answer => answer,
        error = falls_silent(client, peer) => Err(unreachable(error)),
    }
}

/// Returns when `peer` no longer answers.
async fn falls_silent(client: &PeerClient, peer: &Peer) -> PeerRequestError {
    let mut failures = 0;
    loop {
        sleep(POLL_INTERVAL).await;
        match client.ask_any(&peer.urls, &PeerRequest::get("/version")).await {
            Ok(_) => failures = 0,
            Err(error) if failures + 1 == FAILED_PROBES => return error,
            Err(_) => failures += 1,
        }
    }
}

/// Builds the request for a peer's hash at `revision`. It must carry no `User-Agent`: the header's absence
/// tells an oxetcd peer to respond with [`HashPair::legacy`].
fn hash_request(cluster_id: ClusterId, revision: i64) -> PeerRequest {
    let body = format!("{{\"revision\":{revision}}}");
    PeerRequest::get("/members/hashkv").with_body("application/json", body).within_cluster(cluster_id)
}

async fn sample(client: &PeerClient, peer: &Peer, request: &PeerRequest) -> Result<Sample, NoSample> {
    let reply = client.ask_any(&peer.urls, request).await.map_err(unreachable)?;
    read(reply.status, &reply.body)
}

fn read(status: StatusCode, body: &[u8]) -> Result<Sample, NoSample> {
    let text = || String::from_utf8_lossy(&body[..body.len().min(256)]).trim_end().to_owned();
    match status {
        StatusCode::OK => {
            let refused = |error: serde_json::Error| NoSample::Failed(format!("unknown error: {error}"));
            // serde would also accept a JSON array for a struct.
            let fields: Map<String, Value> = serde_json::from_slice(body).map_err(refused)?;
            let Hash { header, hash, compact_revision } =
                serde_json::from_value(Value::Object(fields)).map_err(refused)?;
            Ok(Sample { hash, compact_revision, revision: header.revision })
        }
        StatusCode::BAD_REQUEST if text().contains("revision has been compacted") => Err(NoSample::Compacted),
        StatusCode::BAD_REQUEST if text().contains("is a future revision") => Err(NoSample::Behind),
        StatusCode::PRECONDITION_FAILED => Err(NoSample::OtherCluster),
        _ => Err(NoSample::Failed(format!("unknown error: {}", text()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        log::{Event, Sink},
        startup::tests::{Outcome, with_member},
    };
    use std::sync::Arc;

    /// Whether a comparison completes that goes on for `delay` after a compaction. It runs on a paused clock.
    async fn completes(integrity: Arc<Integrity>, delay: Duration) -> bool {
        let run = move || {
            let comparison = async {
                let machine = integrity.database.owned_machine();
                let store = machine.store();
                store.compact(&machine.buffer().begin(), store.compacted() + 1).unwrap();
                sleep(delay).await;
            };
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            runtime.unwrap().block_on(yielding_to_compaction(&integrity, comparison)).is_some()
        };
        tokio::task::spawn_blocking(run).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn an_abandoned_check_is_reported_until_a_later_one_completes() -> Outcome {
        for leads in [true, false] {
            with_member(async |node, _| {
                let integrity = &node.0.integrity;
                let is_reported = || integrity.metrics.server.corruption_check_abandoned.get() == 1;
                let second = Duration::from_secs(1);
                assert!(completes(integrity.clone(), COMPACTION_DELAY - second).await);
                assert!(!is_reported());
                assert!(!completes(integrity.clone(), COMPACTION_DELAY + POLL_INTERVAL + second).await);
                assert!(is_reported());
                if !leads {
                    node.0.sink.report(Event::Leader {
                        leader: Some(MemberId::new(integrity.log.member_id().get() + 1)),
                        term: 2,
                    });
                }
                for revision in [NO_RECORDS, i64::MAX] {
                    assert!(
                        yielding_to_compaction(integrity, integrity.hash_in_background(revision))
                            .await
                            .is_some()
                    );
                    assert!(is_reported(), "no record was compared");
                }
                integrity.hash_in_background(0).await?;
                assert_eq!(is_reported(), leads, "a leader needs the peers' hashes too");
                assert!(yielding_to_compaction(integrity, integrity.hash_in_background(0)).await.is_some());
                assert!(!is_reported());
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    #[test]
    fn parses_peer_hash_responses_and_errors() {
        let sample = |hash, compact_revision| Ok(Sample { hash, compact_revision, revision: 5 });
        let ok = StatusCode::OK;
        let bad = StatusCode::BAD_REQUEST;
        let cases = [
            (
                ok,
                r#"{"header":{"revision":5},"hash":9,"compact_revision":-1,"hash_revision":5}"#,
                sample(9, -1),
            ),
            (ok, r#"{"header":{"cluster_id":1,"revision":5},"compact_revision":3}"#, sample(0, 3)),
            (bad, "mvcc: required revision has been compacted\n", Err(NoSample::Compacted)),
            (bad, "mvcc: required revision is a future revision\n", Err(NoSample::Behind)),
            (bad, "no\n", Err(NoSample::Failed("unknown error: no".to_owned()))),
            (StatusCode::PRECONDITION_FAILED, "cluster ID mismatch\n", Err(NoSample::OtherCluster)),
            (
                StatusCode::NOT_FOUND,
                "404 page not found\n",
                Err(NoSample::Failed("unknown error: 404 page not found".into())),
            ),
        ];
        for (status, body, expected) in cases {
            assert_eq!(read(status, body.as_bytes()), expected, "{status} {body}");
        }
        assert!(matches!(read(ok, b"[]"), Err(NoSample::Failed(_))));
    }
}

//! Fetches the other members' hashes.

use super::{
    order::{Rank, collect, is_official},
    verdict::Sample,
};
use crate::{
    peer::{AskError, PeerClient, PeerRequest},
    shared::Shared,
};
use http::StatusCode;
use oxetcd_machine::Member;
use oxetcd_mvcc::HashPair;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The result of querying one member.
pub(super) struct Asked {
    /// The member.
    pub(super) member: u64,
    /// Its URLs, for logs.
    pub(super) urls: Vec<String>,
    /// Its hash, or why there is none.
    pub(super) answer: Result<Sample, NoSample>,
}

/// Why there is no hash to compare with.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoSample {
    /// The member has not reached this revision yet.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    Behind,
    /// The member has compacted this revision.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// The address now belongs to a member of another cluster.
    #[error("etcdserver: cluster ID mismatch")]
    OtherCluster,
    /// Any other error response, or a malformed one.
    #[error("unknown error: {0}")]
    Refused(String),
    /// The request failed.
    #[error("{0}")]
    Unreachable(AskError),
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

/// A hash at this revision covers no record: the cheap way to learn a peer's current revision.
/// Only that field of the answer is meaningful.
pub(super) const NO_RECORDS: i64 = -1;

/// How long a comparison in the background may hold back a compaction. Kubernetes compacts at this interval.
const COMPACTION_DELAY: Duration = Duration::from_secs(300);
/// How often a background comparison checks for a compaction, and probes the peers.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// A peer that fails this many probes in a row is not waited for.
const FAILED_PROBES: usize = 3;
/// An official member that has hashed for this long is taken to hang, and no longer holds up the others.
const MAX_TURN: Duration = Duration::from_secs(600);
/// An official member gets this many timeouts to tell its revision. If it has lost the hash of its last compaction in a restart, it scans.
pub(super) const REVISION_TIMEOUTS: u32 = 3;

/// How long to wait for a peer's hash.
#[derive(Clone, Copy)]
pub(super) enum Wait {
    AtMost(Duration),
    /// As `AtMost`, for a caller that admits a peer which gives no answer. After half that time, it stops waiting for another official member.
    Urgent(Duration),
    /// For as long as the peer answers probes. No fixed timeout fits, because a scan's time grows with the
    /// store.
    WhileAlive,
}

impl Wait {
    fn limit(self) -> Duration {
        match self {
            Wait::AtMost(limit) | Wait::Urgent(limit) => limit,
            Wait::WhileAlive => Duration::MAX,
        }
    }
}

impl Asked {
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
    member: &Shared,
    comparison: impl Future<Output = T>,
) -> Option<T> {
    let compacted = member.machine().store().compacted();
    let scans = member.finished_scans();
    let overdue = async {
        while member.machine().store().compacted() == compacted {
            sleep(POLL_INTERVAL).await;
        }
        sleep(COMPACTION_DELAY).await;
        tracing::warn!(delay = ?COMPACTION_DELAY, "gave up a corruption check, which held back a compaction");
    };
    let done = tokio::select! { done = comparison => Some(done), () = overdue => None };
    // A comparison that ends without this member's hash, as after an error, has checked nothing.
    if done.is_none() || member.finished_scans() > scans {
        member.metrics.server.corruption_check_abandoned.set(i64::from(done.is_none()));
    }
    done
}

/// Asks all other members for their hashes at `revision`.
pub(super) async fn ask_all(shared: &Shared, revision: i64, wait: Wait) -> Vec<Asked> {
    let mut others = shared.machine().members().list();
    others.retain(|other| other.id != shared.member_id);
    collect(&shared.peer_client, &others, Rank::Silent, |other| ask(shared, other, revision, wait), |_| false)
        .await
}

/// Asks one member for its hash at `revision`.
pub(super) async fn ask(member: &Shared, peer: &Member, revision: i64, wait: Wait) -> Asked {
    let answer = while_alive(&member.peer_client, peer, Box::pin(fetch(member, peer, revision, wait))).await;
    Asked { member: peer.id, urls: peer.peer_urls.clone(), answer }
}

async fn fetch(member: &Shared, peer: &Member, revision: i64, wait: Wait) -> Result<Sample, NoSample> {
    let (client, limit) = (&member.peer_client, wait.limit());
    if !is_official(client, peer, limit).await.map_err(NoSample::Unreachable)? {
        return sample(client, peer, &hash_request(member.cluster_id, revision).within(limit)).await;
    }
    let compacted = member.machine().store().compacted();
    // etcd walks all records even for a hash of none. But it has kept the hash of its last compaction.
    if revision == NO_RECORDS && compacted > 0 {
        match in_turn(member, peer, compacted, wait, limit.saturating_mul(REVISION_TIMEOUTS)).await {
            Err(NoSample::Behind | NoSample::Compacted) => {}
            answer => return answer,
        }
    }
    if revision == NO_RECORDS || revision > compacted {
        tracing::warn!(
            "remote-peer-id" = format!("{:x}", peer.id),
            "asking an official member to scan its store; it stalls meanwhile"
        );
    }
    in_turn(member, peer, revision, wait, limit).await
}

/// Asks an official `peer` once no other one hashes for this member. Its answer may then take up to `limit`.
async fn in_turn(
    member: &Shared,
    peer: &Member,
    revision: i64,
    wait: Wait,
    limit: Duration,
) -> Result<Sample, NoSample> {
    let timed_out = || NoSample::Unreachable(AskError::TimedOut(limit));
    let turn = match wait {
        Wait::Urgent(patience) => timeout(patience / 2, member.official_turn()).await.unwrap_or(None),
        _ => timeout(wait.limit(), member.official_turn()).await.map_err(|_| timed_out())?,
    };
    let (client, peer) = (member.peer_client.clone(), peer.clone());
    let request = hash_request(member.cluster_id, revision).within(MAX_TURN);
    // etcd does not end a scan whose caller has gone, so the turn outlasts this call.
    let asking = member.shutdown.token().run_until_cancelled_owned(async move {
        let _turn = turn;
        while_alive(&client, &peer, sample(&client, &peer, &request)).await
    });
    match timeout(limit, crate::tasks::job("hash-request", asking, async { None })).await {
        Ok(Ok(Some(answer))) => answer,
        _ => Err(timed_out()),
    }
}

async fn while_alive(
    client: &PeerClient,
    peer: &Member,
    answer: impl Future<Output = Result<Sample, NoSample>>,
) -> Result<Sample, NoSample> {
    tokio::select! {
        answer = answer => answer,
        error = falls_silent(client, peer) => Err(NoSample::Unreachable(error)),
    }
}

/// Returns when `peer` no longer answers.
async fn falls_silent(client: &PeerClient, peer: &Member) -> AskError {
    let mut failures = 0;
    loop {
        sleep(POLL_INTERVAL).await;
        match client.ask_any(&peer.peer_urls, &PeerRequest::get("/version")).await {
            Ok(_) => failures = 0,
            Err(error) if failures + 1 == FAILED_PROBES => return error,
            Err(_) => failures += 1,
        }
    }
}

/// Builds the request for a peer's hash at `revision`. It must carry no `User-Agent`: the header's absence
/// tells an oxetcd peer to respond with [`HashPair::legacy`].
fn hash_request(cluster_id: u64, revision: i64) -> PeerRequest {
    let body = format!("{{\"revision\":{revision}}}");
    PeerRequest::get("/members/hashkv").with_body("application/json", body).within_cluster(cluster_id)
}

async fn sample(client: &PeerClient, peer: &Member, request: &PeerRequest) -> Result<Sample, NoSample> {
    let reply = client.ask_any(&peer.peer_urls, request).await.map_err(NoSample::Unreachable)?;
    read(peer.id, reply.status, &reply.body)
}

fn read(member: u64, status: StatusCode, body: &[u8]) -> Result<Sample, NoSample> {
    let text = || String::from_utf8_lossy(&body[..body.len().min(256)]).trim_end().to_owned();
    match status {
        StatusCode::OK => {
            let refused = |error: serde_json::Error| NoSample::Refused(error.to_string());
            // serde would also accept a JSON array for a struct.
            let fields: Map<String, Value> = serde_json::from_slice(body).map_err(refused)?;
            let Hash { header, hash, compact_revision } =
                serde_json::from_value(Value::Object(fields)).map_err(refused)?;
            Ok(Sample { member, hash, compact_revision, revision: header.revision })
        }
        StatusCode::BAD_REQUEST if text().contains("revision has been compacted") => Err(NoSample::Compacted),
        StatusCode::BAD_REQUEST if text().contains("is a future revision") => Err(NoSample::Behind),
        StatusCode::PRECONDITION_FAILED => Err(NoSample::OtherCluster),
        _ => Err(NoSample::Refused(text())),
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
    async fn completes(member: Arc<Shared>, delay: Duration) -> bool {
        let run = move || {
            let comparison = async {
                let machine = member.machine.load_full();
                let store = machine.store();
                store.compact(&machine.buffer().begin(), store.compacted() + 1).unwrap();
                sleep(delay).await;
            };
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            runtime.unwrap().block_on(yielding_to_compaction(&member, comparison)).is_some()
        };
        tokio::task::spawn_blocking(run).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn an_abandoned_check_is_reported_until_a_later_one_completes() -> Outcome {
        for leads in [true, false] {
            with_member(async |node, _| {
                let member = &node.0;
                let is_reported = || member.metrics.server.corruption_check_abandoned.get() == 1;
                let second = Duration::from_secs(1);
                assert!(completes(member.clone(), COMPACTION_DELAY - second).await);
                assert!(!is_reported());
                assert!(!completes(member.clone(), COMPACTION_DELAY + POLL_INTERVAL + second).await);
                assert!(is_reported());
                if !leads {
                    Sink::report(&**member, Event::Leader { leader: member.member_id + 1, term: 2 });
                }
                for revision in [NO_RECORDS, i64::MAX] {
                    assert!(
                        yielding_to_compaction(member, member.hash_in_background(revision)).await.is_some()
                    );
                    assert!(is_reported(), "no record was compared");
                }
                member.hash_in_background(0).await?;
                assert_eq!(is_reported(), leads, "a leader needs the peers' hashes too");
                assert!(yielding_to_compaction(member, member.hash_in_background(0)).await.is_some());
                assert!(!is_reported());
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    #[test]
    fn parses_peer_hash_responses_and_errors() {
        let sample = |hash, compact_revision| Ok(Sample { member: 7, hash, compact_revision, revision: 5 });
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
            (bad, "no\n", Err(NoSample::Refused("no".to_owned()))),
            (StatusCode::PRECONDITION_FAILED, "cluster ID mismatch\n", Err(NoSample::OtherCluster)),
            (
                StatusCode::NOT_FOUND,
                "404 page not found\n",
                Err(NoSample::Refused("404 page not found".into())),
            ),
        ];
        for (status, body, expected) in cases {
            assert_eq!(read(7, status, body.as_bytes()), expected, "{status} {body}");
        }
        assert!(matches!(read(7, ok, b"[]"), Err(NoSample::Refused(_))));
    }
}

//! The periodic corruption checks, and the CORRUPT alarm that stops all writes.
//!
//! The leader compares its hash with its peers', either of all data or of a recent compaction. Two hashes are
//! comparable only if they cover the same revisions, so an answer with another compact revision proves
//! nothing. A false alarm stops a healthy cluster, so every doubtful answer is ignored. A learner compares
//! its own hash with the voters', and stops only itself.

use super::{
    Integrity,
    peers::{Asked, ask_all, yielding_to_compaction},
    sole_voter::{check_learner, remains_unexplained},
    verdict::{CLUSTER, dissenters, of_all_data},
};
use crate::Error;
use oxetcd_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, InternalRaftRequest, alarm_request::AlarmAction,
};
use oxetcd_gate::{Host, NoSample, Rank, Wait};
use oxetcd_machine::MemberId;
use oxetcd_mvcc::{KeyValueHash, internal::HashPair};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Runs the periodic checks, and never returns. `interval` is that of the full check, and
/// `compacted_interval` that of the check of compaction hashes. `None` disables a check.
pub(crate) async fn check_periodically(
    integrity: &Integrity,
    interval: Option<Duration>,
    compacted_interval: Option<Duration>,
) {
    let after = |interval: Option<Duration>| interval.map(|interval| Instant::now() + interval);
    let mut next_full = after(interval);
    let mut next_compacted = after(compacted_interval);
    // The newest revision at which all members were found to agree.
    let mut agreed = 0;
    loop {
        let full = tokio::select! {
            () = at(next_full) => true,
            () = at(next_compacted) => false,
        };
        if integrity.log.leadership().seen().leader == Some(integrity.log.member_id()) {
            if full { check_all_data(integrity).await } else { check_compacted(integrity, &mut agreed).await }
        } else if integrity.cluster.is_learner()
            && (full || last_compaction_differs(integrity, &mut agreed).await)
        {
            check_learner(integrity).await;
        }
        if full {
            next_full = after(interval);
        } else {
            next_compacted = after(compacted_interval);
        }
    }
}

async fn at(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}

async fn check_all_data(integrity: &Integrity) {
    if let Some(Err(error)) = yielding_to_compaction(integrity, compare_all_data(integrity)).await {
        tracing::warn!(%error, "failed to check hash KV");
    }
}

async fn compare_all_data(integrity: &Integrity) -> Result<(), Error> {
    let revision = integrity.database.machine().store().revision();
    // A request for the compacted revision would return the compaction's cached hash. Revision 0, which means
    // the current one, forces a scan of the records.
    let own_revision =
        if revision == integrity.database.machine().store().compacted() { 0 } else { revision };
    // Our members scan concurrently: a compaction between two scans would make their hashes incomparable.
    let (own, asked) = tokio::join!(
        integrity.hash_in_background(own_revision),
        ask_all(integrity, revision, Wait::WhileAlive)
    );
    let (own, _) = own?;
    let before = own.etcd;
    if before.revision != revision {
        tracing::info!("skipped a peer corruption check, because a write overtook it");
        return Ok(());
    }
    let asked = answers_that_count(integrity, asked, own).await;
    // A follower may have applied entries that this leader has not. After the barrier, a follower whose
    // revision is still higher than the leader's must be wrong.
    integrity.log.read_barrier().await?;
    let (after, current) = state_after(integrity, before).await?;
    let others: Vec<_> =
        asked.iter().filter_map(|asked| Some((asked.member, *asked.answer.as_ref().ok()?))).collect();
    let me = integrity.log.member_id();
    for suspect in of_all_data(me, (before, after, current), &others, asked.len() + 1) {
        tracing::warn!(
            "leader-revision" = before.revision,
            "leader-compact-revision" = before.compact_revision,
            "leader-hash" = before.hash,
            "follower-hashes" = by_member(others.iter().map(|(member, other)| (*member, other.hash))),
            "peer-id" = format!("{:x}", suspect.member),
            reason = suspect.why,
            "found data inconsistency between members"
        );
        raise(integrity, suspect.member);
    }
    tracing::info!("number-of-peers-checked" = others.len(), "finished peer corruption check");
    Ok(())
}

/// The answers that can raise an alarm, made comparable with `own` by equality.
///
/// A learner cannot lead, so its damage cannot spread. An alarm would stop the writes of healthy voters, so a
/// learner that differs is only logged here. It finds the difference in its own check, unless it runs etcd.
/// A sole voter keeps a learner's answer, unless their checksums [explain the difference](super::sole_voter).
async fn answers_that_count(integrity: &Integrity, mut asked: Vec<Asked>, own: HashPair) -> Vec<Asked> {
    let ignores_learners = !integrity.other_voters().0.is_empty();
    let mut ignored = Vec::new();
    for other in &mut asked {
        other.normalize(own);
        if !other.differs_from(own.etcd) {
            continue;
        }
        if own.is_emptied() && may_run_etcd(integrity, other.member).await {
            let reason = "etcd's hash of a store without keys changes while it compacts";
            other.answer = Err(NoSample::Failed(reason.to_owned()));
        } else if other.is_learner
            && (ignores_learners || !remains_unexplained(integrity, other.member).await)
        {
            ignored.push(other.member);
            let learner = format!("{:x}", other.member);
            tracing::error!(
                learner,
                "a learner's hash differs from this member's; do not promote that learner"
            );
        }
    }
    asked.retain(|other| !(other.is_learner && ignores_learners || ignored.contains(&other.member)));
    asked
}

async fn may_run_etcd(host: &Integrity, id: MemberId) -> bool {
    match host.members().into_iter().find(|peer| peer.id == id.get()) {
        Some(peer) => host.rank(&peer).await != Rank::Ours,
        None => true,
    }
}

/// Whether a voter has another hash of this learner's last compaction, if that is newer than `checked`.
async fn last_compaction_differs(integrity: &Integrity, checked: &mut i64) -> bool {
    let last = integrity.database.machine().store().compaction_hashes().pop();
    let Some(last) = last.filter(|last| last.revision > *checked && integrity.wants_compaction_hashes())
    else {
        return false;
    };
    let Ok((own, _)) = integrity.hash_in_background(last.revision).await else { return false };
    let asked = ask_all(integrity, last.revision, Wait::AtMost(integrity.log.limits().request_timeout)).await;
    *checked = last.revision;
    answers_that_count(integrity, asked, own).await.iter().any(|voter| voter.differs_from(own.etcd))
}

/// The leader's hash and current revision. Rehashes only if the revisions still equal those of `before`.
async fn state_after(integrity: &Integrity, before: KeyValueHash) -> Result<(KeyValueHash, i64), Error> {
    let (revision, compact_revision) = {
        let machine = integrity.database.machine();
        (machine.store().revision(), machine.store().compacted())
    };
    if (revision, compact_revision) == (before.revision, before.compact_revision) {
        let (again, current) = integrity.hash_in_background(0).await?;
        // The bump marker may have been restored in between.
        let hash = if again.legacy == before.hash { before.hash } else { again.etcd.hash };
        return Ok((KeyValueHash { hash, ..again.etcd }, current));
    }
    Ok((KeyValueHash { revision, compact_revision, ..before }, revision))
}

/// Compares the hashes of recent compactions, newest first, until one is conclusive.
async fn check_compacted(integrity: &Integrity, agreed: &mut i64) {
    if !integrity.wants_compaction_hashes() {
        return;
    }
    let me = format!("{:x}", integrity.log.member_id());
    let timeout = integrity.log.limits().request_timeout;
    let mut hashes = integrity.database.machine().store().compaction_hashes();
    hashes.retain(|hash| hash.revision > *agreed);
    tracing::info!("local-member-id" = me, ?timeout, "starting compact hash check");
    let mut checked = 0;
    for own in hashes.into_iter().rev() {
        checked += 1;
        // From the cache, unless newer compactions have evicted it.
        let Ok((own, _)) = integrity.hash_in_background(own.revision).await else { continue };
        let asked = ask_all(integrity, own.etcd.revision, Wait::AtMost(timeout)).await;
        if asked.is_empty() {
            continue;
        }
        let asked = answers_that_count(integrity, asked, own).await;
        if compare_compacted(integrity, own.etcd, &asked, agreed) {
            break;
        }
    }
    tracing::info!("number-of-hashes-checked" = checked, "finished compaction hash check");
}

/// Formats hashes as `id=hash` pairs, for the log.
fn by_member(hashes: impl Iterator<Item = (MemberId, u32)>) -> String {
    hashes.map(|(member, hash)| format!("{member:x}={hash}")).collect::<Vec<_>>().join(",")
}

/// Compares one compaction's hashes. Returns whether that settles it: all agree, or some differ.
fn compare_compacted(integrity: &Integrity, own: KeyValueHash, asked: &[Asked], agreed: &mut i64) -> bool {
    let me = integrity.log.member_id();
    let mut hashes = vec![(me, own.hash)];
    for other in asked {
        let reason = match &other.answer {
            Ok(sample) if sample.compact_revision == own.compact_revision => {
                hashes.push((other.member, sample.hash));
                continue;
            }
            Ok(sample) => format!(
                "the peer's CompactRevision {} doesn't match leader's CompactRevision {}",
                sample.compact_revision, own.compact_revision
            ),
            Err(error) => format!("no response: {error}"),
        };
        tracing::warn!("peer-id" = format!("{:x}", other.member), reason, "Skipped peer's hash");
    }
    let checked = hashes.len() - 1;
    let all = asked.len();
    let wrong = dissenters(&hashes, all + 1);
    if wrong.is_empty() {
        let revision = own.revision;
        let compacted = own.compact_revision;
        if checked == all {
            *agreed = own.revision.max(*agreed);
            tracing::info!(
                "number-of-peers-checked" = checked,
                revision,
                "compactRevision" = compacted,
                "successfully checked hash on whole cluster"
            );
        } else {
            tracing::warn!(
                "number-of-peers-checked" = checked,
                "number-of-peers" = all,
                revision,
                "compactRevision" = compacted,
                "skipped revision in compaction hash check; was not able to check all peers"
            );
        }
        return checked == all;
    }
    for id in wrong {
        tracing::error!(
            "leader-id" = format!("{me:x}"),
            "leader-revision" = own.revision,
            "leader-compact-revision" = own.compact_revision,
            hashes = by_member(hashes.iter().copied()),
            "peer-ids" = format!("{id:x}"),
            "quorum-exist" = id != CLUSTER,
            "Detected compaction hash mismatch"
        );
        raise(integrity, id);
    }
    true
}

/// Whether the alarm for member `id` has been applied.
pub(super) fn is_raised(integrity: &Integrity, id: MemberId) -> bool {
    let raised = AlarmMember { member_id: id.get(), alarm: AlarmType::Corrupt as i32 };
    integrity.database.machine().alarms().list(Some(AlarmType::Corrupt)).contains(&raised)
}

/// Raises the alarm for a member, unless it is raised already.
pub(super) fn raise(integrity: &Integrity, id: MemberId) {
    if is_raised(integrity, id) {
        return;
    }
    let alarm = AlarmRequest {
        member_id: id.get(),
        action: AlarmAction::Activate as i32,
        alarm: AlarmType::Corrupt as i32,
    };
    let request = InternalRaftRequest { alarm: Some(alarm), ..Default::default() };
    if let Err(error) = integrity.log.submit(request) {
        tracing::warn!(%error, "failed to raise the CORRUPT alarm");
    }
}

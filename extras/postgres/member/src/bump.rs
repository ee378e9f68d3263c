//! Bumps the revision of a cluster on an external database, after `--force-new-cluster` has accepted a loss of
//! commits. Clients may have seen the revisions of those commits; see [`oxetcd_machine::bump`].
//!
//! The forced member leads one term for that purpose alone, before it loads its state. Every member then applies the
//! bump before it serves, because it precedes that member's registration in the log.

use crate::retry::retry;
use oxetcd_config::Config;
use oxetcd_datastore::{Batch, Claim, Entry, Leader, LogStore};
use oxetcd_machine::bump;
use oxetcd_node::FatalError;
use std::time::{Duration, SystemTime};

/// Acts on `--force-new-cluster`, if it is set. `halted` is the reason of a halt that the flag lifts.
///
/// No member notices a loss that happens while all are stopped, so the flag bumps the revision even without a halt.
/// That holds even if the previous startup had the flag too, because the member may have run from one loss to the
/// next. Only beside running members, which would have noticed a loss, does the flag have no effect.
pub(super) async fn force(
    config: &Config,
    log: &dyn LogStore,
    halted: Option<String>,
) -> Result<(), FatalError> {
    if !config.member.force_new_cluster {
        return Ok(());
    }
    if let Some(reason) = halted {
        retry(|| log.set_halted(None)).await?;
        while !append_bump(log).await? {}
        tracing::warn!(
            reason,
            "resuming the halted cluster at a bumped revision; now remove --force-new-cluster"
        );
    } else if has_served(log).await? && bump_if_stopped(log).await? {
        tracing::warn!("bumped the revision and compacted the history; now remove --force-new-cluster");
    } else {
        tracing::warn!(
            "the cluster is not halted; remove --force-new-cluster, which would accept a later loss of data"
        );
    }
    Ok(())
}

/// Whether a member has ever led. A cluster that was just created or restored has no revisions to skip.
async fn has_served(log: &dyn LogStore) -> Result<bool, FatalError> {
    Ok(retry(|| log.head()).await?.term > 0)
}

/// Bumps the revision unless a leader is alive. Returns whether it did.
async fn bump_if_stopped(log: &dyn LogStore) -> Result<bool, FatalError> {
    let before = retry(|| log.head()).await?;
    tokio::time::sleep(Duration::from_millis(before.leader.timeout_ms)).await;
    if retry(|| log.head()).await?.beat != before.beat {
        return Ok(false);
    }
    while !append_bump(log).await? {}
    Ok(true)
}

/// Claims a term that names no leader, so that the next claim need not wait, and appends the bump.
/// Returns `false` if another member has come in between.
async fn append_bump(log: &dyn LogStore) -> Result<bool, FatalError> {
    let head = retry(|| log.head()).await?;
    if let Some(reason) = head.halted {
        return Err(crate::DatastoreError::Halted(reason).into());
    }
    let claim = Claim { term: head.term, beat: head.beat, leader: Leader::default() };
    let Some(head) = retry(|| log.claim(claim.clone())).await? else { return Ok(false) };
    let entry = Entry::Data(bump::entry(bump::clock(SystemTime::now())));
    let batch = Batch::new(head.term, head.last, &[entry]);
    Ok(retry(|| log.append(batch.clone())).await?.is_some())
}

//! Migrates a cluster to our server member by member, and rolls it back.

use super::{
    checks,
    cluster::{Cluster, SNAPSHOT_NEVER},
    dry_run::{self, Prediction},
    events,
    member::{Ended, Listed},
    releases::Release,
};
use anyhow::{Context, Result, bail, ensure};
use regex::Regex;

pub(super) fn migrate_and_roll_back(cluster: &mut Cluster<'_>) -> Result<()> {
    let mut list = migrate_first(cluster)?;
    check_switched(cluster, 0, &list)?;
    // A new member gets the history from the log, or in a snapshot from a leader of either kind.
    let size = cluster.members.len();
    let added_after = cluster.rng.usize(..=cluster.members.len());
    for at in 0..size {
        if at > 0 {
            switch_member(cluster, at, Release::Ours, &list)?;
        }
        if at == added_after {
            cluster.record("ours joins");
            cluster.add(Release::Ours, false)?;
            list = checks::all(cluster)?;
        }
    }
    checks::logins(cluster)?;
    for at in 0..cluster.members.len() {
        switch_member(cluster, at, cluster.release, &list)?;
        if at == 0 {
            events::v2_data(cluster)?;
        }
    }
    checks::logins(cluster)
}

/// Migrates the first member to our server after a dry run, and returns the member list. Retries, because the
/// remedy for one refusal may uncover another.
pub(super) fn migrate_first(cluster: &mut Cluster<'_>) -> Result<Vec<Listed>> {
    dry_run::provoke_refusal(cluster)?;
    for _ in 0..4 {
        let list = checks::all(cluster)?;
        let prediction = Prediction::of_first(cluster)?;
        let Err(error) = restart_with(cluster, 0, Release::Ours) else {
            return prediction.expect_migration(cluster, &list).map(|()| list);
        };
        let refusal = error.downcast_ref::<Ended>().filter(|ended| ended.0.contains("refusing to take over"));
        let Some(Ended(refusal)) = refusal else { return Err(error) };
        prediction.expect_refusal(refusal)?;
        apply_remedy(cluster, refusal).context("the remedy for a refusal")?;
    }
    bail!("the first member keeps refusing")
}

/// Restarts a member with `release`, and checks the cluster. Its `list` must stay as it is.
fn switch_member(cluster: &mut Cluster<'_>, at: usize, release: Release, list: &[Listed]) -> Result<()> {
    restart_with(cluster, at, release)?;
    check_switched(cluster, at, list)
}

fn restart_with(cluster: &mut Cluster<'_>, at: usize, release: Release) -> Result<()> {
    cluster.record(format!("{} to {release:?}", cluster.members[at].name));
    let count = cluster.any_snapshot_count();
    cluster.restart(at, release, count)
}

fn check_switched(cluster: &mut Cluster<'_>, at: usize, list: &[Listed]) -> Result<()> {
    cluster.write()?;
    checks::quorum(cluster, at)?;
    let found = checks::all(cluster)?;
    ensure!(found == list, "the list has changed from {list:?} to {found:?}");
    Ok(())
}

/// Applies the remedy that the first member's refusal names.
fn apply_remedy(cluster: &mut Cluster<'_>, refusal: &str) -> Result<()> {
    ensure!(refusal.contains("Start etcd on this data dir again"), "{refusal}");
    cluster.restart(0, cluster.release, SNAPSHOT_NEVER)?;
    let needs_snapshots = refusal.contains("--snapshot-count=1");
    if needs_snapshots {
        cluster.record("refused: raft snapshots");
        events::restart_all(cluster, cluster.release, 1)?;
        cluster.write()?;
        events::restart_all(cluster, cluster.release, SNAPSHOT_NEVER)?;
    }
    if let Some(found) = Regex::new("member remove` at this member for ([0-9a-f, ]+):")?.captures(refusal) {
        cluster.record("remove the surplus members");
        for id in found[1].split(", ") {
            let id = u64::from_str_radix(id, 16)?;
            let at = cluster.members.iter().position(|member| member.id().is_ok_and(|own| own == id));
            let _removed = at.map(|at| cluster.members.remove(at));
            cluster.remove(id)?;
        }
        Ok(())
    } else if refusal.contains("is not UTF-8") {
        dry_run::delete_invalid_role(cluster)
    } else if needs_snapshots {
        Ok(())
    } else if refusal.contains("etcdutl snapshot restore") {
        cluster.record("refused: restore");
        cluster.restore(cluster.release, cluster.members.len(), true, "restored")
    } else {
        bail!("the refusal names no remedy: {refusal}")
    }
}

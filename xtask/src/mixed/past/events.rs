//! The events in a cluster's history under etcd.

use super::{
    checks,
    cluster::{Cluster, LEASE_TTL_S, SNAPSHOT_NEVER, SNAPSHOT_OFTEN},
    member::{or_already, until},
    releases::Release,
};
use anyhow::{Result, bail};
use oxetcd_testkit::free_address;
use serde_json::json;

const MAX_MEMBERS: usize = 4;

/// An event; it does nothing if the cluster's release or size rules it out.
type Event = fn(&mut Cluster<'_>) -> Result<()>;

/// The events, with their weights.
const EVENTS: [(Event, usize); 13] = [
    (upgrade, 3),
    (restore, 4),
    (force_new_cluster, 1),
    (add_voter, 1),
    (add_learner, 3),
    (remove, 2),
    (refused_changes, 3),
    (new_url, 2),
    (downgrade, 3),
    (v2_data, 2),
    (user, 1),
    (lease, 1),
    (restart, 1),
];

/// Bootstraps the cluster, and applies random events to it. Fails if etcd does not survive that.
pub(super) fn create_history(cluster: &mut Cluster<'_>) -> Result<()> {
    use Release::{Early35, V34, V37};
    // Without 3.6 no upgrade leads to 3.7.
    let late = (!cluster.releases.has(Release::V36)).then_some(V37);
    let first_releases: Vec<Release> =
        [V34, Early35].into_iter().chain(late).filter(|release| cluster.releases.has(*release)).collect();
    cluster.release = first_releases[cluster.rng.usize(..first_releases.len())];
    let members = (0..[1, 3][cluster.rng.usize(..2)]).map(|_| cluster.new_member()).collect();
    cluster.set_initial_members(members, "first");
    cluster.record(format!("{} members bootstrapped by {:?}", cluster.members.len(), cluster.release));
    cluster.start_all()?;
    user(cluster)?;
    lease(cluster)?;
    let events: Vec<Event> =
        EVENTS.iter().flat_map(|(event, weight)| std::iter::repeat_n(*event, *weight)).collect();
    for _ in 0..cluster.rng.usize(3..12) {
        events[cluster.rng.usize(..events.len())](cluster)?;
        cluster.write()?;
    }
    if cluster.release == V34 {
        upgrade(cluster)?;
    }
    // The migration restarts each member, so etcd must survive that too. A change that is refused afterwards
    // stays in the log.
    restart_all(cluster, cluster.release, SNAPSHOT_NEVER)?;
    if cluster.rng.bool() {
        refused_changes(cluster)?;
    }
    // Last, because early releases then list the learner as a voter, which would confuse other events.
    if let Some(at) =
        cluster.members.iter().position(|member| member.is_learner).filter(|_| cluster.rng.bool())
    {
        cluster.record("new URLs for the learner");
        relocate(cluster, at)?;
    }
    checks::all(cluster).map(drop)
}

pub(super) fn restart_all(cluster: &mut Cluster<'_>, release: Release, snapshot_count: u32) -> Result<()> {
    (0..cluster.members.len()).try_for_each(|at| cluster.restart(at, release, snapshot_count))
}

fn restart(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.record("raft snapshots");
    restart_all(cluster, cluster.release, SNAPSHOT_OFTEN)
}

fn upgrade(cluster: &mut Cluster<'_>) -> Result<()> {
    let successors = cluster.release.successors().iter().filter(|release| cluster.releases.has(**release));
    let Some(&release) = cluster.rng.choice(successors.collect::<Vec<_>>()) else { return Ok(()) };
    cluster.record(format!("upgrade to {release:?}"));
    if cluster.release.has_v2() && !release.has_v2() {
        // Delete the v2 keys, as etcd's manual requires. Hidden keys stay: operators and etcd both overlook
        // them.
        for path in std::mem::take(&mut cluster.model.v2_keys).keys().filter(|path| !path.starts_with('_')) {
            until(|| or_already(cluster.first().v2("DELETE", &format!("keys/{path}"), ""), "Key not found"))?;
        }
    }
    if !release.has_v2() {
        restart_all(cluster, cluster.release, SNAPSHOT_OFTEN)?;
        cluster.write()?;
    }
    cluster.release = release;
    let count = cluster.any_snapshot_count();
    restart_all(cluster, release, count)?;
    // Members that are listed but do not exist keep the cluster at its version.
    if until(|| cluster.first().list())?.len() > cluster.members.len() {
        Ok(())
    } else {
        cluster.wait_for_version(release)
    }
}

fn downgrade(cluster: &mut Cluster<'_>) -> Result<()> {
    let Some(release) = cluster.release.predecessor().filter(|release| cluster.releases.has(*release)) else {
        return Ok(());
    };
    cluster.record(format!("downgrade to {release:?}"));
    let request = json!({ "action": "ENABLE", "version": release.cluster_version() });
    until(|| {
        or_already(cluster.first().call("maintenance/downgrade", &request), "downgrade job in progress")
    })?;
    cluster.wait_for_version(release)?;
    cluster.write()?;
    cluster.release = release;
    let count = cluster.any_snapshot_count();
    restart_all(cluster, release, count)?;
    // The leader ends the downgrade only some seconds later, and until then no upgrade takes effect.
    let _ = cluster.first().call("maintenance/downgrade", &json!({ "action": "CANCEL" }));
    Ok(())
}

fn restore(cluster: &mut Cluster<'_>) -> Result<()> {
    // A distribution's etcdctl is often older than the server.
    let is_old_tool =
        cluster.release.has_v2() && cluster.releases.has(Release::V34) && cluster.rng.u8(..3) == 0;
    let tool = if is_old_tool { Release::V34 } else { cluster.release };
    let size = [1, 2, 3, 3][cluster.rng.usize(..4)];
    let keeps_addresses = cluster.rng.u8(..3) > 0;
    let token = if cluster.rng.bool() { "first".to_owned() } else { format!("token{}", cluster.serial()) };
    let addresses = if keeps_addresses { "the same" } else { "new" };
    cluster.record(format!("restore by {tool:?} to {size} at {addresses} addresses with {token}"));
    cluster.restore(tool, size, keeps_addresses, &token)
}

fn force_new_cluster(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.record("--force-new-cluster");
    let at = cluster.any_voter();
    cluster.wait_for(at)?;
    for member in &cluster.members {
        member.stop();
    }
    cluster.members = vec![cluster.members.swap_remove(at)];
    let count = cluster.any_snapshot_count();
    cluster.launch(0, cluster.release, count, &["--force-new-cluster"])?;
    cluster.wait_for(0)
}

fn add_voter(cluster: &mut Cluster<'_>) -> Result<()> {
    if cluster.members.len() == MAX_MEMBERS {
        return Ok(());
    }
    cluster.record("add a voter");
    cluster.add(cluster.release, false)
}

/// Adds a learner, unless there is one, and mostly promotes it.
fn add_learner(cluster: &mut Cluster<'_>) -> Result<()> {
    if cluster.members.len() < MAX_MEMBERS && cluster.voters().len() == cluster.members.len() {
        cluster.record("add a learner");
        cluster.add(cluster.release, true)?;
    }
    match cluster.members.iter().position(|member| member.is_learner) {
        Some(at) if cluster.rng.u8(..4) > 0 => {
            cluster.record("promote");
            cluster.promote(at)
        }
        _ => Ok(()),
    }
}

fn remove(cluster: &mut Cluster<'_>) -> Result<()> {
    let at = cluster.rng.usize(..cluster.members.len());
    if cluster.voters() == [at] {
        return Ok(());
    }
    cluster.record("remove");
    let id = cluster.members[at].id()?;
    // Keep the process alive until its removal has committed.
    let _removed = cluster.members.remove(at);
    cluster.remove(id)
}

/// Changes that a script repeats. etcd logs them, and refuses them only when it applies them.
fn refused_changes(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.record("refused changes");
    let at = cluster.rng.usize(..cluster.members.len());
    let taken =
        json!({ "peerURLs": [cluster.members[at].peer_url()], "isLearner": cluster.rng.u8(..4) == 0 });
    let mut changes =
        vec![("add", taken, "already exists"), ("remove", json!({ "ID": "12345" }), "member not found")];
    if cluster.voters().len() < cluster.members.len() {
        let learner = json!({ "peerURLs": [format!("http://{}", free_address())], "isLearner": true });
        changes.push(("add", learner, "too many learner"));
    }
    for (method, request, refusal) in changes {
        until(|| match cluster.first().call(&format!("cluster/member/{method}"), &request) {
            Ok(_) => bail!("{request} was accepted"),
            refused => or_already(refused, refusal),
        })?;
    }
    Ok(())
}

fn new_url(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.record("new URLs");
    let at = cluster.any_voter();
    relocate(cluster, at)
}

fn relocate(cluster: &mut Cluster<'_>, at: usize) -> Result<()> {
    let peer = free_address();
    let id = cluster.members[at].id()?;
    let request = json!({ "ID": id.to_string(), "peerURLs": [format!("http://{peer}")] });
    until(|| cluster.first().call("cluster/member/update", &request))?;
    let member = &mut cluster.members[at];
    member.stop();
    (member.peer, member.client) = (peer, free_address());
    member.initial = (format!("{}={}", member.name, member.peer_url()), "new");
    cluster.restart(at, cluster.release, SNAPSHOT_NEVER)
}

/// v2 keys of all kinds, and a v2 user who is deleted again.
pub(super) fn v2_data(cluster: &mut Cluster<'_>) -> Result<()> {
    if !cluster.release.has_v2() {
        return Ok(());
    }
    cluster.record("v2 data");
    let serial = cluster.serial();
    let keys = [
        ("plain", "tea", "tea"),
        ("_hidden", "milk", "milk"),
        ("latin", "cr%E8%A9me", "cr\u{fffd}\u{fffd}me"),
    ];
    for (name, sent, value) in keys {
        let path = format!("{name}{serial}");
        until(|| cluster.first().v2("PUT", &format!("keys/{path}"), &format!("value={sent}")))?;
        cluster.model.v2_keys.insert(path, value.to_owned());
    }
    let user = r#"{"user":"app","password":"secret"}"#;
    until(|| cluster.first().v2("PUT", "auth/users/app", user))?;
    until(|| or_already(cluster.first().v2("DELETE", "auth/users/app", ""), "does not exist"))
}

/// The first user is root.
fn user(cluster: &mut Cluster<'_>) -> Result<()> {
    let name =
        if cluster.model.users.is_empty() { "root".to_owned() } else { format!("user{}", cluster.serial()) };
    let request = json!({ "name": name, "password": name });
    until(|| or_already(cluster.first().call("auth/user/add", &request), "already exists"))?;
    until(|| cluster.first().call("auth/user/grant", &json!({ "user": name, "role": "root" })))?;
    cluster.model.users.insert(name);
    Ok(())
}

fn lease(cluster: &mut Cluster<'_>) -> Result<()> {
    let id = i64::from(cluster.serial());
    let request = json!({ "ID": id.to_string(), "TTL": LEASE_TTL_S.to_string() });
    until(|| or_already(cluster.first().call("lease/grant", &request), "already exists"))?;
    cluster.put(format!("key/leased{id}"), id)
}

//! The invariants of a cluster after each step.

use super::{
    cluster::{Cluster, base64},
    member::{Listed, Member, or_already, until},
    releases::Release,
};
use anyhow::{Context, Result, ensure};
use oxetcd_testkit::Signal;
use serde_json::{Value, json};
use std::{collections::BTreeSet, fs};

/// Every voter takes a write and holds all data, and all members have the same list, which is returned.
pub(super) fn all(cluster: &Cluster<'_>) -> Result<Vec<Listed>> {
    (0..cluster.members.len()).try_for_each(|at| cluster.wait_for(at))?;
    let list = until(|| equal_lists(cluster))?;
    cluster.voters().into_iter().try_for_each(|at| holds_model(cluster, &cluster.members[at]))?;
    equal_hashes(cluster)?;
    let alarms = until(|| cluster.first().call("maintenance/alarm", &json!({})))?;
    ensure!(items(&alarms["alarms"]).is_empty(), "an alarm was raised: {alarms}");
    Ok(list)
}

pub(super) fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn equal_lists(cluster: &Cluster<'_>) -> Result<Vec<Listed>> {
    let first = cluster.first().list()?;
    for member in &cluster.members {
        let list = member.list()?;
        ensure!(
            list == first,
            "{} lists {list:?}, but {} lists {first:?}",
            member.name,
            cluster.first().name
        );
        let is_it = |listed: &Listed| {
            listed.peer_urls == [member.peer_url()]
                && listed.client_urls == [format!("http://{}", member.client)]
                && (member.is_learner || !listed.is_learner)
        };
        ensure!(list.iter().any(is_it), "{} is listed wrongly in {list:?}", member.name);
    }
    Ok(first)
}

fn holds_model(cluster: &Cluster<'_>, member: &Member) -> Result<()> {
    let model = &cluster.model;
    let name = &member.name;
    let text = |value: &Value| value.as_str().unwrap_or("0").to_owned();
    let range =
        until(|| member.call("kv/range", &json!({ "key": base64("key/"), "range_end": base64("key0") })))?;
    let found: Vec<_> = items(&range["kvs"])
        .iter()
        .map(|kv| ["key", "value", "lease"].map(|field| text(&kv[field])))
        .collect();
    let keys = model.keys.iter().map(|(key, (value, lease))| [base64(key), base64(value), lease.to_string()]);
    ensure!(keys.eq(found), "{name} has the keys {range}, not {:?}", model.keys);

    let leases = until(|| member.call("lease/leases", &json!({})))?;
    let found: BTreeSet<String> = items(&leases["leases"]).iter().map(|lease| text(&lease["ID"])).collect();
    let granted = model.keys.values().filter(|(_, lease)| *lease != 0).map(|(_, lease)| lease.to_string());
    ensure!(found == granted.collect(), "{name} has the leases {found:?}");

    let users = until(|| member.call("auth/user/list", &json!({})))?;
    ensure!(
        items(&users["users"]).iter().map(text).eq(model.users.iter().cloned()),
        "{name} has the users {users}"
    );

    for (path, value) in &model.v2_keys {
        let found: Value = serde_json::from_str(&until(|| member.v2("GET", &format!("keys/{path}"), ""))?)?;
        ensure!(found["node"]["value"] == **value, "{name} has the v2 key {found}");
    }
    Ok(())
}

fn equal_hashes(cluster: &Cluster<'_>) -> Result<()> {
    let range = until(|| cluster.first().call("kv/range", &json!({ "key": base64("probe") })))?;
    let revision = format!("--rev={}", range["header"]["revision"].as_str().context("no revision")?);
    let mut hashes = BTreeSet::new();
    for at in cluster.voters() {
        let line = until(|| {
            cluster.etcdctl(Release::Early35, &cluster.members[at], &["endpoint", "hashkv", &revision])
        })?;
        hashes.insert(line.trim().split(", ").nth(1).context("no hash")?.to_owned());
    }
    ensure!(hashes.len() == 1, "the hashes differ: {hashes:?}");
    Ok(())
}

/// Runs `check` while the members at `paused` are stopped by a signal.
fn without<T>(cluster: &Cluster<'_>, paused: &[usize], check: impl FnOnce() -> Result<T>) -> Result<T> {
    let processes = || paused.iter().map(|at| cluster.members[*at].process());
    for process in processes() {
        process.signal(Signal::STOP);
    }
    let result =
        processes().try_for_each(|process| until(|| has_stopped(process.pid()))).and_then(|()| check());
    for process in processes() {
        process.signal(Signal::CONT);
    }
    result
}

/// On a busy machine some threads run on for a while after the signal.
fn has_stopped(pid: u32) -> Result<()> {
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        ensure!(
            fs::read_to_string(thread?.path().join("stat"))?.contains(") T "),
            "process {pid} still runs"
        );
    }
    Ok(())
}

/// Checks that the member at `at` refuses writes when alone, and accepts them with a bare majority.
pub(super) fn quorum(cluster: &Cluster<'_>, at: usize) -> Result<()> {
    let member = &cluster.members[at];
    let voters = cluster.voters();
    if member.is_learner {
        return Ok(());
    }
    let others: Vec<usize> = voters.iter().copied().filter(|other| *other != at).collect();
    if !others.is_empty() {
        let put = || Ok(member.call("kv/put", &json!({ "key": base64("alone") })));
        ensure!(without(cluster, &others, put)?.is_err(), "{} acknowledged a write alone", member.name);
    }
    without(cluster, &others[voters.len() / 2..], || cluster.wait_for(at))
        .context("a bare majority takes no write")
}

/// Every user can log in at every voter.
pub(super) fn logins(cluster: &Cluster<'_>) -> Result<()> {
    enable_auth(cluster)?;
    for at in cluster.voters() {
        cluster
            .model
            .users
            .iter()
            .try_for_each(|name| until(|| log_in(&cluster.members[at], name)).map(drop))?;
    }
    disable_auth(cluster)
}

fn log_in(member: &Member, name: &str) -> Result<Value> {
    member.call("auth/authenticate", &json!({ "name": name, "password": name }))
}

/// Enables authentication, and returns a token of root.
pub(super) fn enable_auth(cluster: &Cluster<'_>) -> Result<String> {
    until(|| log_in(cluster.first(), "root").or_else(|_| cluster.first().call("auth/enable", &json!({}))))?;
    Ok(until(|| log_in(cluster.first(), "root"))?["token"].as_str().context("no token")?.to_owned())
}

pub(super) fn disable_auth(cluster: &Cluster<'_>) -> Result<()> {
    until(|| match log_in(cluster.first(), "root") {
        Ok(login) => cluster.first().call_as(login["token"].as_str(), "auth/disable", &json!({})).map(drop),
        refused => or_already(refused, "not enabled"),
    })
}

//! A cluster of processes, the model of what it must hold, and an operator's basic actions.

use super::{
    member::{Listed, Member, or_already, until},
    releases::{Release, Releases},
};
use crate::{certs, command::output_of};
use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use fastrand::Rng;
use oxetcd_testkit::initial_cluster;
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    process::Command,
};
use tempfile::TempDir;

/// Values of `--snapshot-count`: one at which each [`Cluster::write`] triggers a raft snapshot, and one that
/// is never reached.
pub(super) const SNAPSHOT_OFTEN: u32 = 8;
pub(super) const SNAPSHOT_NEVER: u32 = 100_000;
pub(super) const LEASE_TTL_S: u32 = 100_000;
const FLAGS: [&str; 5] = [
    "--heartbeat-interval=70",
    "--election-timeout=700",
    "--strict-reconfig-check=false",
    "--bcrypt-cost=4",
    "--logger=zap",
];

/// The state that has been acknowledged to clients.
#[derive(Default)]
pub(super) struct Model {
    /// Values and leases, by key.
    pub(super) keys: BTreeMap<String, (String, i64)>,
    /// Each user's password is its name.
    pub(super) users: BTreeSet<String>,
    /// Values by path.
    pub(super) v2_keys: BTreeMap<String, String>,
}

pub(super) struct Cluster<'a> {
    pub(super) releases: &'a Releases,
    pub(super) seed: u64,
    pub(super) rng: Rng,
    /// The directory of its certificates, if members also listen with TLS.
    pub(super) certificates: Option<PathBuf>,
    /// The official release that it runs, or ran before the migration.
    pub(super) release: Release,
    pub(super) members: Vec<Member>,
    pub(super) model: Model,
    /// The `--initial-cluster-token` of its bootstrap or last restore.
    token: String,
    history: Vec<String>,
    serial: u32,
    dir: TempDir,
}

pub(super) fn base64(text: &str) -> String {
    STANDARD.encode(text)
}

impl<'a> Cluster<'a> {
    /// A cluster without members yet.
    pub(super) fn new(releases: &'a Releases, seed: u64) -> Result<Self> {
        let rng = Rng::with_seed(seed);
        let dir = TempDir::with_prefix(format!("past-{seed}-"))?;
        let members = Vec::new();
        let model = Model::default();
        let history = Vec::new();
        let certificates = (seed % 2 == 1).then(|| dir.path().join("certificates"));
        if let Some(dir) = &certificates {
            certs::write(dir)?;
        }
        Ok(Cluster {
            releases,
            seed,
            rng,
            certificates,
            release: Release::Early35,
            members,
            model,
            history,
            token: String::new(),
            serial: 0,
            dir,
        })
    }

    pub(super) fn record(&mut self, event: impl Into<String>) {
        self.history.push(event.into());
    }

    pub(super) fn history(&self) -> String {
        self.history.join(", ")
    }

    /// Ends all processes, and keeps their files.
    pub(super) fn keep(self) -> PathBuf {
        self.dir.keep()
    }

    /// A number that this cluster has not used yet.
    pub(super) fn serial(&mut self) -> u32 {
        self.serial += 1;
        self.serial
    }

    pub(super) fn new_member(&mut self) -> Member {
        let name = format!("m{}", self.serial());
        Member::new(oxetcd_testkit::Member::new(self.releases.server(self.release), &name, self.dir.path()))
    }

    /// The positions of the voters in `members`.
    pub(super) fn voters(&self) -> Vec<usize> {
        (0..self.members.len()).filter(|at| !self.members[*at].is_learner).collect()
    }

    pub(super) fn any_voter(&mut self) -> usize {
        let voters = self.voters();
        voters[self.rng.usize(..voters.len())]
    }

    /// The member that gets the operator's requests.
    pub(super) fn first(&self) -> &Member {
        &self.members[self.voters()[0]]
    }

    /// The entry of the member at `at`, according to [`Cluster::first`].
    pub(super) fn listed(&self, at: usize) -> Result<Listed> {
        let url = self.members[at].peer_url();
        let list = self.first().list()?;
        list.into_iter().find(|listed| listed.peer_urls.contains(&url)).context("it is not listed")
    }

    pub(super) fn any_snapshot_count(&mut self) -> u32 {
        if self.rng.bool() { SNAPSHOT_OFTEN } else { SNAPSHOT_NEVER }
    }

    /// Stops the member at `at` if it runs, and starts it without waiting for it.
    pub(super) fn launch(
        &mut self,
        at: usize,
        release: Release,
        snapshot_count: u32,
        flags: &[&str],
    ) -> Result<()> {
        let log = format!("{}-{}-{release:?}.log", self.serial(), self.members[at].name);
        let member = &mut self.members[at];
        member.stop();
        member.program = self.releases.server(release).to_owned();
        member.log_file = Some(self.dir.path().join(log));
        let mut flags: Vec<String> = FLAGS.iter().chain(flags).map(ToString::to_string).collect();
        flags.push(format!("--snapshot-count={snapshot_count}"));
        flags.push(format!("--initial-cluster-token={}", self.token));
        if self.release.has_v2() && (release.has_v2() || release == Release::Ours) {
            flags.push("--enable-v2".to_owned());
        }
        if let Some(dir) = &self.certificates {
            flags.push(format!("--listen-client-urls={},https://{}", member.url(), member.secure));
            flags.extend(certs::server_flags(dir));
            flags.push(format!("--trusted-ca-file={}", dir.join("ca.crt").display()));
        }
        member.flags = flags;
        Ok(member.spawn()?)
    }

    /// Restarts a member, and waits until it serves.
    pub(super) fn restart(&mut self, at: usize, release: Release, snapshot_count: u32) -> Result<()> {
        self.launch(at, release, snapshot_count, &[])?;
        self.wait_for(at)
    }

    /// Waits until a voter takes a write, or a learner serves a read.
    pub(super) fn wait_for(&self, at: usize) -> Result<()> {
        let member = &self.members[at];
        let path = if member.is_learner { "kv/range" } else { "kv/put" };
        let key = base64("probe");
        let request = if member.is_learner {
            json!({ "key": key, "serializable": true })
        } else {
            json!({ "key": key })
        };
        until(|| member.call(path, &request)).map(drop)
    }

    /// Starts all members, to bootstrap a cluster or after a restore.
    pub(super) fn start_all(&mut self) -> Result<()> {
        let count = self.any_snapshot_count();
        (0..self.members.len()).try_for_each(|at| self.launch(at, self.release, count, &[]))?;
        (0..self.members.len()).try_for_each(|at| self.wait_for(at))?;
        self.wait_for_version(self.release)
    }

    pub(super) fn wait_for_version(&self, release: Release) -> Result<()> {
        self.members.iter().try_for_each(|member| {
            until(|| {
                let versions = member.versions()?;
                let has = |field: &str| {
                    versions[field].as_str().map(|found| found.starts_with(release.cluster_version()))
                };
                let is_reached = has("etcdcluster") == Some(true) && has("storage") != Some(false);
                ensure!(is_reached, "{} stays at {versions}", member.name);
                Ok(())
            })
        })
    }

    /// Makes `members` the initial members of a cluster with this token.
    pub(super) fn set_initial_members(&mut self, mut members: Vec<Member>, token: &str) {
        let all = initial_cluster(members.iter().map(|member| &**member));
        for member in &mut members {
            member.is_learner = false;
            member.initial = (all.clone(), "new");
        }
        self.token = token.to_owned();
        self.members = members;
    }

    /// Saves a backup, and restores it to `size` members with release `tool`. With `keeps_addresses`, they
    /// reuse the old members' addresses.
    pub(super) fn restore(
        &mut self,
        tool: Release,
        size: usize,
        keeps_addresses: bool,
        token: &str,
    ) -> Result<()> {
        let file = self.dir.path().join("backup.db");
        // etcd's snapshot holds only committed data, and a hash request forces a commit.
        self.wait_for(self.voters()[0])?;
        until(|| self.first().call("maintenance/hash", &json!({})))?;
        until(|| self.etcdctl(self.release, self.first(), &["snapshot", "save", &file.to_string_lossy()]))?;
        for member in &self.members {
            member.stop();
        }
        let mut old = std::mem::take(&mut self.members).into_iter().filter(|_| keeps_addresses);
        let new = |_| {
            let new = self.new_member();
            let Some(mut old) = old.next() else { return new };
            old.data_dir.clone_from(&new.data_dir);
            old
        };
        let members = (0..size).map(new).collect();
        self.set_initial_members(members, token);
        for member in &self.members {
            let mut restore = Command::new(
                self.releases.tool(tool, if tool == Release::V34 { "etcdctl" } else { "etcdutl" }),
            );
            restore.args(["snapshot", "restore"]).arg(&file).arg("--data-dir").arg(&member.data_dir);
            if tool == Release::Ours {
                restore.args(["--bump-revision", "0"]);
            }
            restore.args(["--name", &member.name, "--initial-advertise-peer-urls", &member.peer_url()]);
            output_of(restore.args([
                "--initial-cluster",
                &member.initial.0,
                "--initial-cluster-token",
                token,
            ]))?;
        }
        self.model.v2_keys.clear();
        self.start_all()
    }

    pub(super) fn etcdctl(&self, release: Release, member: &Member, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(self.releases.tool(release, "etcdctl"));
        output_of(command.args(["--endpoints", &member.client.to_string()]).args(arguments))
    }

    /// Adds a member that runs `release`.
    pub(super) fn add(&mut self, release: Release, is_learner: bool) -> Result<()> {
        let mut member = self.new_member();
        let at = self.members.len();
        member.is_learner = is_learner;
        let request = json!({ "peerURLs": [member.peer_url()], "isLearner": is_learner });
        self.members.push(member);
        until(|| {
            self.listed(at)
                .or_else(|_| self.first().call("cluster/member/add", &request).and_then(|_| self.listed(at)))
        })?;
        let id = self.listed(at)?.id;
        let mut list = Vec::new();
        // The new member may ask any peer for the member list, so wait until all list it.
        for member in &self.members[..at] {
            list = until(|| {
                member
                    .list()
                    .ok()
                    .filter(|list| list.iter().any(|listed| listed.id == id))
                    .context("not listed")
            })?;
        }
        let name = |listed: &Listed| {
            if listed.id == id { self.members[at].name.clone() } else { format!("{:x}", listed.id) }
        };
        let all: Vec<String> =
            list.iter().map(|listed| format!("{}={}", name(listed), listed.peer_urls[0])).collect();
        self.members[at].initial = (all.join(","), "existing");
        let count = self.any_snapshot_count();
        self.restart(at, release, count)
    }

    pub(super) fn promote(&mut self, at: usize) -> Result<()> {
        let request = json!({ "ID": self.members[at].id()?.to_string() });
        until(|| {
            // Only the leader knows whether the learner has caught up, and not every release forwards the
            // request reliably.
            let mut asked = self
                .voters()
                .into_iter()
                .map(|voter| self.members[voter].call("cluster/member/promote", &request));
            let _ = asked.find(Result::is_ok);
            ensure!(!self.listed(at)?.is_learner, "{} stays a learner", self.members[at].name);
            Ok(())
        })?;
        self.members[at].is_learner = false;
        self.wait_for(at)
    }

    pub(super) fn remove(&self, id: u64) -> Result<()> {
        let request = json!({ "ID": id.to_string() });
        until(|| or_already(self.first().call("cluster/member/remove", &request), "member not found"))
    }

    /// Writes some keys: enough for a raft snapshot at [`SNAPSHOT_OFTEN`].
    pub(super) fn write(&mut self) -> Result<()> {
        for _ in 0..=SNAPSHOT_OFTEN {
            let key = format!("key/{}", self.rng.u8(..12));
            self.put(key, 0)?;
        }
        Ok(())
    }

    pub(super) fn put(&mut self, key: String, lease: i64) -> Result<()> {
        let value = self.serial().to_string();
        let request = json!({ "key": base64(&key), "value": base64(&value), "lease": lease.to_string() });
        until(|| self.first().call("kv/put", &request))?;
        self.model.keys.insert(key, (value, lease));
        Ok(())
    }
}

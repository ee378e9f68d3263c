//! Clusters with `--autopilot`, whose members all have the same flags.

use super::{
    ask,
    cluster::{Cluster, program},
    member::{LIMIT, Member},
    network::Index,
    timers,
};
use oxetcd_testkit::{free_address, http::probe, poll};
use std::{collections::BTreeMap, fs, time::Duration};

/// The flag without which no member joins a cluster that does not list it.
pub(crate) const OWN_TOKEN: &str = "--initial-cluster-token=ours";
const POLL: Duration = Duration::from_millis(100);

/// Polls `check` until it succeeds. The limit covers autopilot's pause after a failed leadership transfer.
pub(crate) async fn until<T>(check: impl AsyncFnMut() -> Result<T, String>) -> T {
    poll::retry_async(2 * LIMIT, POLL, check).await.unwrap_or_else(|state| panic!("timed out: {state}"))
}

impl Cluster {
    /// Members with `--autopilot`, short timers and `flags`, not launched yet.
    pub(crate) async fn planned_on_autopilot(size: usize, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::planned(size).await;
        cluster.set_timers(timers::SHORT);
        cluster.flags_of_new_members(&[&["--autopilot"], flags].concat());
        for member in &mut cluster.members {
            (member.flags, member.metrics) = (cluster.flags.clone(), Some(free_address()));
        }
        cluster.same_initial_cluster();
        cluster
    }

    /// Three members that have bootstrapped a cluster.
    pub(crate) async fn on_autopilot(flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::planned_on_autopilot(3, flags).await;
        cluster.launch_stopped();
        cluster.whole().await;
        cluster
    }

    /// Launches a new member that `--initial-cluster` does not name. It joins by itself only with [`OWN_TOKEN`].
    pub(crate) async fn launch_newcomer(&mut self) -> Index {
        let initial = self.members[0].initial.clone();
        let index = self.prepare(&program()).await;
        let member = self.member(index);
        (member.initial, member.metrics) = (initial, Some(free_address()));
        member.launch();
        index
    }

    /// The client URLs that the load uses, as they change.
    pub(crate) fn endpoints(&self) -> super::load::Endpoints {
        self.endpoints.subscribe()
    }

    /// Launches all members that do not run.
    pub(crate) fn launch_stopped(&mut self) {
        for member in self.members.iter_mut().filter(|member| !member.is_running()) {
            member.launch();
        }
    }

    /// Kills a member and deletes its data dir.
    pub(crate) fn wipe(&mut self, index: Index) {
        self.kill(index);
        fs::remove_dir_all(self.member(index).data_dir()).expect("removed");
    }

    /// Makes a member the leader, again after any election, until it has logged and counted one more
    /// `action`. Returns the id of the member that it has acted on.
    pub(crate) async fn lead_until(&mut self, leader: Index, action: &str) -> u64 {
        let logged = |member: &Member| member.actions().into_iter().filter(|(kind, _)| kind == action);
        let counted = |member: &Member| member.metric("oxetcd_autopilot_actions_total", action) as usize;
        let earlier = counted(self.member(leader));
        until(async || {
            if counted(self.member(leader)) == earlier {
                self.move_leader(leader).await;
            }
            let id = logged(self.member(leader)).nth(earlier).map(|(_, id)| id);
            id.filter(|_| counted(self.member(leader)) > earlier)
                .ok_or_else(|| format!("no {action} by m{leader}"))
        })
        .await
    }

    /// Waits until every member serves, and lists just these members, as voters at their current URLs.
    /// Returns their ids.
    pub(crate) async fn whole(&mut self) -> BTreeMap<Index, u64> {
        self.announce();
        until(async || {
            let mut ids = BTreeMap::new();
            let mut expected = Vec::new();
            for member in &self.members {
                assert!(member.is_running(), "{} has exited", member.name);
                let status = ask::status(&member.url()).await;
                let status =
                    status.map_err(|error| format!("{}: {error}; {}", member.name, member.readiness()))?;
                let id = status.header.unwrap_or_default().member_id;
                ids.insert(member.index, id);
                expected.push((id, member.name.clone(), vec![member.peer_url()], vec![member.url()], false));
            }
            expected.sort();
            for member in &self.members {
                let listed = ask::members(&member.url(), true).await;
                let listed = listed.map_err(|error| format!("{}: {error}", member.name))?.into_iter();
                let mut listed: Vec<_> = listed
                    .map(|its| (its.id, its.name, its.peer_ur_ls, its.client_ur_ls, its.is_learner))
                    .collect();
                listed.sort();
                if listed != expected {
                    return Err(format!("{} lists {listed:x?}, not {expected:x?}", member.name));
                }
            }
            Ok(ids)
        })
        .await
    }
}

impl Member {
    /// The response to `/readyz`; empty without one.
    fn readiness(&self) -> String {
        probe(self.probed(), "/readyz").unwrap_or_default()
    }

    /// Waits until `/readyz` fails with a reason that contains `words`, and returns the response.
    pub(crate) async fn waits_because(&self, words: &str) -> String {
        until(async || {
            assert!(self.is_running(), "{} has exited", self.name);
            let response = self.readiness();
            match response.starts_with("HTTP/1.1 503") && response.contains(words) {
                true => Ok(response),
                false => Err(format!("{} does not say {words:?}: {response}", self.name)),
            }
        })
        .await
    }

    /// The actions that its autopilot has logged since the launch, each with its member's id.
    pub(crate) fn actions(&self) -> Vec<(String, u64)> {
        let action = |line: &str| {
            let line: serde_json::Value = serde_json::from_str(line).ok()?;
            let id = u64::from_str_radix(line["member"].as_str()?, 16).ok()?;
            Some((line["action"].as_str()?.to_owned(), id))
        };
        self.log().lines().filter(|line| line.contains("autopilot acted")).filter_map(action).collect()
    }
}

//! The members of a life: their servers and flags, and the planned changes of the membership.

use super::{Life, clients::http, features::Feature};
use crate::harness::{ask, autopilot::until, network::Index, timers, verdict::ask_until};
use oxetcd_testkit::free_address;

/// A cluster of this size serves without any one member.
pub(super) const MIN_SIZE: usize = 3;
/// Between events, a cluster has at most this size, which saves CPU time.
const MAX_SIZE: usize = 4;

impl Life {
    /// Starts the cluster. A mixed one is bootstrapped by etcd, so it has a version that both servers speak.
    pub(super) async fn bootstrap(&mut self) {
        let thresholds = self.has(Feature::Thresholds).then(|| format!("{},", self.seed));
        self.cluster.set_timers(&(thresholds.unwrap_or_default() + timers::SHORT_UNDER_LOAD));
        let is_mixed = self.has(Feature::Official);
        // The harness derives the scheme of a new member's URLs from these flags.
        let flags = self.flags(false);
        self.cluster.flags_of_new_members(&flags.iter().map(String::as_str).collect::<Vec<_>>());
        for index in self.cluster.indices() {
            self.configure(index, !is_mixed);
        }
        self.cluster.same_initial_cluster();
        self.cluster.launch_all().await;
        if is_mixed {
            let url = self.cluster.member(0).url();
            until(async || {
                let versions = http(&url, "GET", "/version").await?.json;
                match versions["etcdcluster"].as_str() {
                    None | Some("not_decided" | "3.0.0") => Err(format!("no cluster version: {versions}")),
                    Some(_) => Ok(()),
                }
            })
            .await;
        }
        self.complete_cluster().await;
    }

    fn flags(&self, is_ours: bool) -> Vec<String> {
        let mut flags = vec!["--snapshot-count=25".to_owned()];
        flags.extend(self.pki.iter().flat_map(|pki| pki.flags()));
        flags.extend(self.quota_flag());
        flags.push(match &self.database {
            Some((_, url)) => format!("--datastore-endpoint={url}"),
            None => "--initial-cluster-token=random-life".to_owned(),
        });
        if self.has(Feature::Compaction) {
            flags.push("--auto-compaction-retention=15s".to_owned());
        }
        if is_ours {
            // Members that were away get snapshots. etcd 3.5 lacks this flag.
            flags.push("--snapshot-catchup-entries=5".to_owned());
            flags.extend(self.features.backend_flag());
            flags.extend(self.archive_flags());
            flags.extend(self.has(Feature::V2).then(|| "--enable-v2".to_owned()));
            flags.extend(self.has(Feature::Autopilot).then(|| "--autopilot".to_owned()));
        }
        flags
    }

    /// Sets the server and the flags of a member's next startup.
    pub(super) fn configure(&mut self, index: Index, is_ours: bool) {
        let flags = self.flags(is_ours);
        let official = self.official.clone().filter(|_| !is_ours);
        let member = self.cluster.member(index);
        member.program = official.unwrap_or_else(|| self.shell.server());
        member.flags = flags;
        // The harness probes members without TLS.
        member.metrics.get_or_insert_with(free_address);
    }

    /// The members that run our server.
    pub(super) fn ours(&mut self) -> Vec<Index> {
        let mut ours = self.cluster.indices();
        ours.retain(|index| self.cluster.member(*index).program == self.shell.server());
        ours
    }

    pub(super) fn any_but(&mut self, not: &[Index]) -> Index {
        self.rng.choice(self.cluster.others(not)).expect("another member")
    }

    /// The client URLs of those among `members` that are neither stopped nor paused.
    pub(super) fn urls_of(&mut self, members: &[Index]) -> Vec<String> {
        let url = |index: &Index| {
            let member = self.cluster.member(*index);
            member.can_answer().then(|| member.url())
        };
        members.iter().filter_map(url).collect()
    }

    pub(super) fn urls(&mut self) -> Vec<String> {
        self.urls_of(&self.cluster.indices())
    }

    pub(super) fn our_urls(&mut self) -> Vec<String> {
        let ours = self.ours();
        self.urls_of(&ours)
    }

    /// Points the clients at the members that run now. Commands use only ours, which enforce limits.
    pub(super) fn publish_endpoints(&mut self) {
        let urls = self.urls();
        self.endpoints.send_replace(urls);
        self.shell.endpoints = self.our_urls();
    }

    /// Brings the cluster to its usual size, with at least one member of ours, and waits until all members
    /// serve as voters. It fails if a member has exited without a reason.
    pub(super) async fn complete_cluster(&mut self) {
        while self.cluster.indices().len() > MAX_SIZE {
            let any = self.any_but(&[]);
            self.remove_member(any).await;
        }
        self.grow_to(MIN_SIZE).await;
        if self.ours().is_empty() {
            let any = self.any_but(&[]);
            self.change_server(any).await;
        }
        self.cluster.whole().await;
        self.list_current_members();
        self.publish_endpoints();
    }

    /// Updates the `--initial-cluster` of all members, as the manual asks for a cluster that runs.
    fn list_current_members(&mut self) {
        let initial = self.cluster.initial_cluster();
        for index in self.cluster.indices() {
            self.cluster.member(index).initial = (initial.clone(), "existing");
        }
    }

    pub(super) async fn grow_to(&mut self, size: usize) {
        while self.cluster.indices().len() < size {
            // A second voter would stop the cluster until it has started.
            let is_alone = self.cluster.indices().len() == 1;
            self.add_member(is_alone).await;
        }
    }

    pub(super) async fn add_member(&mut self, as_learner: bool) {
        if self.has(Feature::Autopilot) || self.has(Feature::Postgres) {
            // Such a member joins by itself.
            let index = self.cluster.prepare(&self.shell.server()).await;
            self.configure(index, true);
            self.list_current_members();
            self.cluster.member(index).launch();
            self.cluster.whole().await;
            return;
        }
        let urls = self.urls();
        let index = self.cluster.register(&self.shell.server(), as_learner).await;
        let is_ours = !self.has(Feature::Official) || self.rng.bool();
        self.configure(index, is_ours);
        if !is_ours {
            // A joining etcd exits if the first peer that it asks has not applied the membership change.
            for url in &urls {
                ask_until(|| ask::get(url, "any")).await;
            }
        }
        self.cluster.restart(index).await;
        if as_learner {
            self.cluster.promote(index).await;
        }
    }

    pub(super) async fn remove_member(&mut self, index: Index) {
        self.cluster.remove(index).await;
        self.publish_endpoints();
    }

    pub(super) async fn miss_removal(&mut self, index: Index) {
        self.grow_to(MIN_SIZE + 1).await;
        self.cluster.kill(index);
        let removed = self.any_but(&[index]);
        self.remove_member(removed).await;
        self.come_back(index).await;
    }

    pub(super) async fn move_member(&mut self, index: Index) {
        self.cluster.member(index).terminate().await;
        match self.has(Feature::Autopilot) {
            true => self.cluster.member(index).relocate().await,
            false => self.cluster.relocate(index).await,
        }
        self.come_back(index).await;
    }

    /// Restarts a member, in a mixed cluster with the other server.
    pub(super) async fn change_server(&mut self, index: Index) {
        self.cluster.member(index).terminate().await;
        let was_ours = self.ours().contains(&index);
        self.configure(index, !(was_ours && self.has(Feature::Official)));
        self.come_back(index).await;
    }

    pub(super) async fn finish_migration(&mut self) {
        let ours = self.ours();
        for index in self.cluster.others(&ours) {
            self.change_server(index).await;
        }
        self.features.remove(Feature::Official);
    }

    /// Starts a stopped member, after it has missed some writes.
    pub(super) async fn come_back(&mut self, index: Index) {
        self.work(&[index]).await;
        self.cluster.restart(index).await;
    }
}

//! A team deploys its configuration with `import` and `rollback`, as a tenant if the life has tenants.
//!
//! A command that succeeds must have deployed the whole tree. One that fails must have written nothing, or print
//! a command that finishes the job. Only a transient error excuses a failure of a plan that fits the limits.

use super::{
    Life,
    features::Feature,
    shell::Outcome,
    users::{TEAM, TEAM_BYTES_PER_SECOND, TEAM_KEYS},
    watcher::{self, Keys},
};
use crate::harness::{member::LIMIT, network::Index, verdict::ask_until};
use std::{collections::BTreeMap, fmt, fs, time::Duration};
use tokio::time::{Instant, sleep};

const PREFIX: &str = "/team/config/";
/// A plan of this many keys needs more than one transaction.
const LARGE_PLAN: usize = 140;
/// The number of races between small plans. Two processes do not overlap in every race.
const SMALL_RACES: usize = 3;

const APPLY: &str = "To apply it only to this state: ";
const RESUME: &str = "To resume it: ";
const UNDO: &str = "To undo it: ";

/// The contents of a directory, or the values below [`PREFIX`], by their names.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Tree(BTreeMap<String, String>);

impl fmt::Debug for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, value)| write!(f, "{name}={value:.8} "))
    }
}

/// The deployed tree. Leased keys belong to running programs, and are no part of it.
pub(super) fn tree_in(keys: &Keys) -> Tree {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let lasting = keys.values().filter(|kv| kv.lease == 0);
    Tree(
        lasting
            .filter_map(|kv| Some((text(kv.key.strip_prefix(PREFIX.as_bytes())?), text(&kv.value))))
            .collect(),
    )
}

impl Life {
    pub(super) async fn deploy_first_tree(&mut self) {
        let tree = self.changed_tree("first", 2);
        self.import(tree).await;
    }

    /// Deploys many files, and one that takes three seconds at the tenant's rate.
    pub(super) async fn import_large_tree(&mut self) {
        let mut tree = self.changed_tree("service", LARGE_PLAN);
        tree.0.insert("large".to_owned(), "x".repeat(3 * TEAM_BYTES_PER_SECOND));
        // Rates are limited on each member, so a client with a single endpoint has the least.
        self.shell.endpoints.truncate(1);
        self.import(tree).await;
    }

    pub(super) async fn import_during_failover(&mut self, leader: Index) {
        let tree = self.changed_tree("service", LARGE_PLAN);
        let command = self.import_command(&tree);
        let delay = Duration::from_millis(self.rng.u64(..400));
        let (outcome, ()) = tokio::join!(self.shell.run_as(TEAM, &command), async {
            sleep(delay).await;
            self.cluster.kill(leader);
        });
        self.cluster.restart(leader).await;
        self.finish_deployment(&command, outcome, tree).await;
    }

    pub(super) async fn import_beyond_limit(&mut self) {
        let tree = self.changed_tree("surplus", TEAM_KEYS + 1);
        let command = self.import_command(&tree);
        let outcome = self.shell.retry_as(TEAM, &command).await;
        assert!(!outcome.is_success && outcome.stderr.contains(&format!("keys={TEAM_KEYS}")), "{outcome}");
        assert!(self.deployed().await == self.model.tree, "a plan beyond the limit is half done: {outcome}");
    }

    /// Undoes a deployment: first one of its keys, and then the rest.
    pub(super) async fn roll_back(&mut self) {
        let before = self.model.tree.clone();
        let revision = self.mark().await;
        let mut tree = self.changed_tree("first", 1);
        tree.0.remove("first1");
        tree.0.insert("added".to_owned(), "x".to_owned());
        self.import(tree.clone()).await;

        tree.0.insert("first0".to_owned(), before.0["first0"].clone());
        self.roll_back_to(&format!("etcdctl rollback {PREFIX}first0 --to-rev {revision}"), tree).await;
        self.roll_back_to(&format!("etcdctl rollback {PREFIX} --to-rev {revision}"), before).await;
    }

    /// Runs a rollback, which may find that the automatic compaction was faster.
    async fn roll_back_to(&mut self, command: &str, tree: Tree) {
        let outcome = self.shell.run_as(TEAM, command).await;
        if self.has(Feature::Compaction) && outcome.fails_with("compacted") {
            assert!(self.deployed().await == self.model.tree, "{outcome}");
            return;
        }
        self.finish_deployment(command, outcome, tree).await;
    }

    pub(super) async fn race_pipelines(&mut self) {
        for _ in 0..SMALL_RACES {
            let trees = [self.changed_tree("left", 1), self.changed_tree("right", 1)];
            self.race(trees).await;
        }
        let trees = [self.changed_tree("service", LARGE_PLAN), self.changed_tree("service", LARGE_PLAN)];
        let before = self.model.tree.clone();
        if let Some(undo) = self.race(trees).await.and_then(|winner| winner.suggestion(UNDO)) {
            self.roll_back_to(&undo, before).await;
        }
    }

    /// Reviews two plans against the same state, and applies both at once. Exactly one may write. Returns its
    /// outcome, unless a transient error has interfered.
    async fn race(&mut self, trees: [Tree; 2]) -> Option<Outcome> {
        let mut commands = Vec::new();
        for tree in &trees {
            let dry_run = self.import_command(tree) + " --dry-run";
            let review = self.shell.retry_as(TEAM, &dry_run).await;
            commands.push(review.suggestion(APPLY).unwrap_or_else(|| panic!("{review}")));
        }
        if self.has(Feature::Compaction) {
            // A review takes longer than the history is kept.
            self.compact().await;
        }
        let (left, right) =
            tokio::join!(self.shell.run_as(TEAM, &commands[0]), self.shell.run_as(TEAM, &commands[1]));
        let transcript = format!("{left}\n{right}");
        assert!(!(left.is_success && right.is_success), "both pipelines have succeeded:\n{transcript}");
        let [left_tree, right_tree] = trees;
        if left.is_transient() || right.is_transient() {
            let deployed = self.deployed().await;
            let has_written = |tree: &Tree| {
                let mut changes =
                    tree.0.iter().filter(|(name, value)| self.model.tree.0.get(*name) != Some(value));
                changes.any(|(name, value)| deployed.0.get(name) == Some(value))
            };
            assert!(
                !(has_written(&left_tree) && has_written(&right_tree)),
                "both pipelines have written:\n{transcript}"
            );
            self.model.tree = deployed;
            self.import(left_tree).await;
            return None;
        }
        let (winner, tree) = if left.is_success { (left, left_tree) } else { (right, right_tree) };
        let deployed = self.deployed().await;
        assert!(
            winner.is_success && deployed == tree,
            "no reviewed plan is deployed: {deployed:?}\n{transcript}"
        );
        self.model.tree = tree;
        Some(winner)
    }

    /// The model's tree, with a new value in the files `STEM0`, `STEM1` and so on.
    fn changed_tree(&mut self, stem: &str, files: usize) -> Tree {
        let value = self.unique().to_string();
        let mut tree = self.model.tree.clone();
        tree.0.extend((0..files).map(|number| (format!("{stem}{number}"), value.clone())));
        tree
    }

    /// Writes `tree` into a new directory, and returns the command that deploys it.
    fn import_command(&mut self, tree: &Tree) -> String {
        let name = format!("tree{}", self.unique());
        let dir = self.shell.path(&name);
        fs::create_dir(&dir).expect("a directory");
        for (file, contents) in &tree.0 {
            fs::write(dir.join(file), contents).expect("written");
        }
        format!("etcdctl import {name} --dest-prefix {PREFIX} --overwrite --prune")
    }

    /// Deploys one changed file.
    pub(super) async fn import_small_change(&mut self) {
        let tree = self.changed_tree("first", 1);
        self.import(tree).await;
    }

    async fn import(&mut self, tree: Tree) {
        let command = self.import_command(&tree);
        let outcome = self.shell.run_as(TEAM, &command).await;
        self.finish_deployment(&command, outcome, tree).await;
    }

    /// Follows the advice of a `command` that was to deploy `tree`, until that is done.
    async fn finish_deployment(&mut self, command: &str, mut outcome: Outcome, tree: Tree) {
        let end = Instant::now() + 2 * LIMIT;
        let mut is_untouched = true;
        while !outcome.is_success {
            // A write of an attempt that has timed out may commit later, and conflict with the next attempt.
            let is_late_write = !is_untouched && outcome.fails_with("conflict");
            assert!((outcome.is_transient() || is_late_write) && Instant::now() < end, "{outcome}");
            let resume = outcome.suggestion(RESUME);
            is_untouched &= resume.is_none();
            if is_untouched {
                assert!(self.deployed().await == self.model.tree, "no command finishes the job: {outcome}");
            }
            outcome = self.shell.run_as(TEAM, resume.as_deref().unwrap_or(command)).await;
        }
        assert_eq!(self.deployed().await, tree, "{outcome}");
        self.model.tree = tree;
    }

    async fn deployed(&mut self) -> Tree {
        let url = self.urls().remove(0);
        tree_in(&ask_until(|| watcher::list(&url, 0)).await.0)
    }
}

//! What the cluster must hold, and the comparison of every member with it.

use super::{
    Life,
    deployments::{Tree, tree_in},
    features::Feature,
    watcher::{self, Keys},
};
use crate::harness::autopilot::until;
use std::collections::BTreeSet;

/// The state that the test has written on purpose. A restore takes the model back to that of its backup.
/// The other keys are only compared among the members and the watcher.
#[derive(Clone, Default)]
pub(super) struct Model {
    /// The deployed configuration.
    pub(super) tree: Tree,
    pub(super) users: BTreeSet<String>,
    /// The v2 keys that never expire.
    pub(super) v2_keys: BTreeSet<String>,
}

impl Life {
    pub(super) async fn check_model(&mut self) {
        let keys = self.agreed_keys().await;
        assert_eq!(tree_in(&keys), self.model.tree, "the deployed keys have changed");
        self.check_times().await;
        if self.has(Feature::Auth) {
            self.check_users().await;
        }
        if self.has(Feature::Tenants) {
            self.check_use_of_limits().await;
            self.check_count_of_keys(&keys).await;
        }
        if self.uses_v2() {
            self.check_v2().await;
        }
        if self.has(Feature::Auth) {
            self.check_authors().await;
        }
    }

    /// Returns the keys at a new revision, at which all members and the watcher must have the same.
    async fn agreed_keys(&mut self) -> Keys {
        // A compaction may overtake the revision, and then the next one is tried.
        until(async || {
            let revision = self.mark().await;
            self.watcher.reach(revision).await;
            let watched = self.watcher.keys_at(revision).ok_or("the watcher has skipped the revision")?;
            for url in self.urls() {
                let (listed, _) =
                    watcher::list(&url, revision).await.map_err(|error| format!("{url}: {error}"))?;
                for key in listed.keys().chain(watched.keys()) {
                    assert_eq!(
                        listed.get(key),
                        watched.get(key),
                        "{url} and the watcher differ at {revision}"
                    );
                }
            }
            Ok(watched)
        })
        .await
    }
}

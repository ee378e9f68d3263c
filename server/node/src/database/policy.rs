//! The settings that limit the database's size. A reload changes them, so read them anew for each decision.

use super::Database;
use oxetcd_config::{AutoCompaction, AutoDefragConfig, Config};
use tokio::sync::watch;

/// The quota, and what the member does by itself to stay within it.
#[derive(Clone, Copy, Default)]
pub(crate) struct SpacePolicy {
    /// `None` means unlimited.
    pub(crate) quota_bytes: Option<u64>,
    pub(crate) auto_disarm: bool,
    pub(crate) auto_compaction: AutoCompaction,
    pub(crate) auto_defrag: Option<AutoDefragConfig>,
}

impl Database {
    /// The policy that is in force.
    pub(crate) fn policy(&self) -> SpacePolicy {
        *self.policy.borrow()
    }

    /// Reports each new policy, to a task that sleeps too long to poll for it.
    pub(crate) fn policies(&self) -> watch::Receiver<SpacePolicy> {
        self.policy.subscribe()
    }

    /// Puts the policy of `config` in force.
    pub(crate) fn set_policy(&self, config: &Config) {
        let quota_bytes = config.storage.quota_bytes;
        self.policy.send_replace(SpacePolicy {
            quota_bytes,
            auto_disarm: config.storage.auto_disarm_nospace,
            auto_compaction: config.storage.auto_compaction,
            auto_defrag: config.auto_defrag,
        });
        self.metrics.server.quota_bytes.set(quota_bytes.map_or(-1, u64::cast_signed));
    }
}

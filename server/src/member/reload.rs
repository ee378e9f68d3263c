//! Applies the configuration file to a running member, which the `etcd` binary does at SIGHUP.

use super::Member;
use crate::{config::Config, http::Access};
use oxetcd_logging::{Level, json, log_notices, set_level};
use std::{error::Error, sync::Arc};

impl Member {
    /// Reads the configuration file again, applies the settings that reload, and logs the outcome. `config`
    /// must be the member's, and come from `args` and `env`. It gets the new values, so that another launch
    /// keeps them. After an error, nothing has changed. Blocks on disk I/O.
    #[doc(hidden)]
    pub fn reload(&self, config: &mut Config, args: &[String], env: &[(String, String)]) {
        if let Err(error) = self.try_reload(config, args, env) {
            tracing::error!(%error, "failed to reload the configuration file; keeping the previous settings");
        }
    }

    fn try_reload(
        &self,
        config: &mut Config,
        args: &[String],
        env: &[(String, String)],
    ) -> Result<(), Box<dyn Error>> {
        let mut notices = Vec::new();
        let (reloaded, changes) = config.reloaded(args, env, &mut notices)?;
        // A file that is cut off can end inside this number, and the alarm would outlast its repair.
        let in_use_bytes = self.running.in_use_bytes();
        if let Some(quota_bytes) = reloaded.storage.quota_bytes
            && config.storage.quota_bytes.is_none_or(|before| quota_bytes < before)
            && quota_bytes <= in_use_bytes
        {
            return Err(format!(
                "a quota of {quota_bytes} bytes would stop all puts, because {in_use_bytes} are in use"
            )
            .into());
        }
        // This step comes first, because it is the only change that can fail.
        self.audit.open(reloaded.observe.audit_log.as_deref())?;
        self.access.store(Arc::new(Access::of(&reloaded)));
        self.running.reload(&reloaded);

        // A level that was set over HTTP stays until the file's level changes. The report is logged at the more
        // verbose of the old and the new level.
        let level = reloaded.log.level;
        if level < config.log.level {
            set_level(level);
        }
        notices.retain(|notice| notice.level >= Level::Warn);
        log_notices(&notices);
        // Only the keys are logged, since values may be secrets.
        if !changes.need_restart.is_empty() {
            tracing::warn!(
                settings = json(&changes.need_restart).value(),
                "some changed settings need a restart"
            );
        }
        let changed = json(&changes.reloaded);
        if level.min(config.log.level) <= Level::Info {
            tracing::info!(changed = changed.value(), "reloaded the configuration file");
        } else {
            // The operator has asked for the reload, and must learn what it has changed.
            tracing::warn!(changed = changed.value(), "reloaded the configuration file");
        }
        if level > config.log.level {
            set_level(level);
        }
        *config = reloaded;
        Ok(())
    }
}

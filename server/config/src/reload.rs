//! Reads the configuration file of a running member again.
//!
//! The result has the file's values for the flags that [reload](crate::Flag::reloads), and the member's
//! current values for all others. So a setting that needs a restart is reported by every reload until then.

use crate::{Config, ConfigError, ExtraSettings, Settings, UNKNOWN_KEY};
use oxetcd_logging::Notice;
use std::{fmt, io};

/// A file that no longer has one of these keys is probably being written, or is not this member's.
const IDENTIFYING_KEYS: [&str; 4] = ["name", "data-dir", "listen-client-urls", "listen-peer-urls"];

/// The settings from a file. They may hold secrets, so `Debug` omits them.
#[derive(Clone)]
pub(super) struct FileSettings(pub(super) Settings);

impl fmt::Debug for FileSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileSettings").finish_non_exhaustive()
    }
}

/// The keys whose values in the file differ from those of the running member.
#[derive(Debug, Default)]
pub struct Changes {
    /// The keys that the reload changes.
    pub reloaded: Vec<&'static str>,
    /// The keys that keep their values until a restart.
    pub need_restart: Vec<&'static str>,
}

impl Config {
    /// Whether the settings come from a file that can be read again.
    #[doc(hidden)]
    pub fn can_reload(&self) -> bool {
        self.from_file.is_some()
    }

    /// Returns this configuration with the reloadable settings that its file has now. `args` and `env` must
    /// be those that it was loaded from.
    ///
    /// # Errors
    /// When [`Config::parse`] refuses the file, even for a setting that does not reload. Also when it has an unknown
    /// key, or seems to be incomplete: either would reset a setting, such as the quota, to its default.
    #[doc(hidden)]
    pub fn reload<X: ExtraSettings>(
        &self,
        args: &[String],
        env: &[(String, String)],
        notices: &mut Vec<Notice>,
    ) -> Result<(Config, X, Changes), ConfigError> {
        let (parsed, _) = Config::parse::<X>(args, env, notices, None)?;
        let (Some(FileSettings(mut settings)), Some(FileSettings(wanted))) =
            (self.from_file.clone(), parsed.from_file)
        else {
            return Err(refusal("it is not a regular file"));
        };
        if notices.iter().any(|notice| notice.message == UNKNOWN_KEY) {
            return Err(refusal("it has an unknown key, which `etcd check-config` names"));
        }
        if X::table().keyed().all(|(flag, _)| wanted.given(flag).is_none())
            && X::table().keyed().any(|(flag, _)| settings.given(flag).is_some())
        {
            return Err(refusal("it is empty"));
        }
        let mut changes = Changes::default();
        for (flag, key) in X::table().keyed() {
            if IDENTIFYING_KEYS.contains(&key)
                && settings.given(flag).is_some()
                && wanted.given(flag).is_none()
            {
                return Err(refusal(&format!("it no longer has the key {key}, so it may be incomplete")));
            }
            if settings.value(flag) != wanted.value(flag) {
                let keys = if flag.reloads { &mut changes.reloaded } else { &mut changes.need_restart };
                keys.push(key);
            }
            if flag.reloads {
                match wanted.given(flag) {
                    Some(value) => settings.put(flag, value.clone()),
                    None => settings.reset(flag),
                }
            }
        }
        let (mut config, extras) = Config::of(&settings, true, &mut Vec::new())?;
        config.auth.root_password.clone_from(&self.auth.root_password);
        config.empty_default_dir.clone_from(&self.empty_default_dir);
        config.from_file = Some(FileSettings(settings));
        Ok((config, extras, changes))
    }
}

fn refusal(reason: &str) -> ConfigError {
    ConfigError::ReadFile { path: "--config-file".into(), source: io::Error::other(reason) }
}

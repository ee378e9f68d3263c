//! The defaults of the container images, and the check that a default data directory does not hide existing
//! data.

use crate::{Config, error::ConfigError, flag::Flag, member::holds_wal, settings::Settings, table::all};
use oxetcd_fs::DataDir;
use oxetcd_logging::{Level, Notice};
use std::path::{Path, PathBuf};

/// What `--container-defaults` sets. An image cannot give these as flags or as `ETCD_` variables, because a
/// user's variable conflicts with the flag, and a user's flag with the variable.
const CONTAINER: [(Flag, &str); 3] = [
    (all::DATA_DIR.flag, "/var/lib/etcd"),
    (all::LISTEN_CLIENT_URLS.flag, "http://0.0.0.0:2379"),
    (all::ADVERTISE_CLIENT_URLS.flag, "http://localhost:2379"),
];

/// The settings that ask for TLS on the client port.
const CLIENT_TLS: [Flag; 9] = [
    all::CERT_FILE.flag,
    all::KEY_FILE.flag,
    all::CLIENT_CERT_AUTH.flag,
    all::CLIENT_CERT_FILE.flag,
    all::CLIENT_KEY_FILE.flag,
    all::CLIENT_CRL_FILE.flag,
    all::CLIENT_CERT_ALLOWED_HOSTNAME.flag,
    all::TRUSTED_CA_FILE.flag,
    all::AUTO_TLS.flag,
];

/// The default directory of a member without a name. Many installations keep a named member there too.
const UNNAMED_DIR: &str = "default.etcd";

/// Applies `--container-defaults` to the settings that no flag or variable has set. Refuses to open the
/// default listener, which is plain HTTP on all addresses, for an operator who expects TLS.
pub(super) fn apply_container(settings: &mut Settings) -> Result<(), ConfigError> {
    if !settings.get(&all::CONTAINER_DEFAULTS) {
        return Ok(());
    }
    if !settings.is_given(&all::LISTEN_CLIENT_URLS)
        && let Some(flag) = CLIENT_TLS.iter().find(|flag| settings.is_changed(flag))
    {
        return Err(ConfigError::ContainerTlsWithoutUrl(flag.name));
    }
    for (flag, value) in &CONTAINER {
        if settings.given(flag).is_none() {
            settings.set(flag, value).expect("defaults are values of their kind");
        }
    }
    Ok(())
}

/// Refuses to start empty in a default directory beside a member's data: clients would find their keys gone,
/// and write to the wrong store. If the operator has chosen the directory, data within it only cause a
/// warning.
///
/// The unit and the images run in `/var/lib/etcd`. The images keep their data right there, Debian's etcd in
/// `default`, and a member without settings in `NAME.etcd`. Any other `*.etcd` may be another member's, so
/// it is left to [`Config::check_unnamed_dir`].
pub(super) fn check_data_dir(
    config: &mut Config,
    is_chosen: bool,
    notices: &mut Vec<Notice>,
) -> Result<(), ConfigError> {
    let member = &config.member;
    if member.has_wal() {
        return Ok(());
    }
    let base = if is_chosen { member.data_dir.as_path() } else { Path::new(".") };
    let places = [base.to_owned(), base.join("default"), base.join(format!("{}.etcd", member.name))];
    let has_other_data = |dir: &PathBuf| *dir != member.data_dir && holds_wal(&DataDir::at(dir).wal(None));
    let named = places.into_iter().find(has_other_data);
    let mut unnamed = None;
    if is_chosen {
        unnamed = Some(base.join(UNNAMED_DIR)).filter(has_other_data);
    } else {
        config.empty_default_dir = Some(config.member.data_dir.clone());
    }
    let Some(found) = named.or(unnamed) else { return Ok(()) };
    let found = found.canonicalize().unwrap_or(found);
    if !is_chosen {
        return Err(ConfigError::EmptyBesideData { default: config.member.data_dir.clone(), found });
    }
    let message = "starting empty beside existing data; to serve them, set data-dir to their directory";
    notices.push(Notice::new(Level::Warn, message).with("found", found.display().to_string()));
    Ok(())
}

impl Config {
    /// Refuses to start empty in a default directory if another `*.etcd` beside it holds this member's data, as
    /// after a change of its name. This crate reads no stores, so `lists_member` says whether the store in a
    /// directory lists the member.
    ///
    /// # Errors
    /// [`ConfigError::EmptyBesideData`].
    pub fn check_unnamed_dir(&self, mut lists_member: impl FnMut(&Path) -> bool) -> Result<(), ConfigError> {
        // A program may have chosen a directory after parsing.
        if self.empty_default_dir.as_ref() != Some(&self.member.data_dir) {
            return Ok(());
        }
        let entries = Path::new(".").read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let mut others = entries
            .filter(|dir| dir.extension() == Some("etcd".as_ref()) && holds_wal(&DataDir::at(dir).wal(None)));
        let Some(found) = others.find(|dir| lists_member(dir)) else { return Ok(()) };
        let found = found.canonicalize().unwrap_or(found);
        Err(ConfigError::EmptyBesideData { default: self.member.data_dir.clone(), found })
    }
}

//! The defaults of the container images, and the check that a default data directory does not hide existing data.

use crate::{
    error::ConfigError,
    member::{MemberConfig, holds_wal},
    settings::Settings,
    table,
};
use oxetcd_logging::{Level, Notice};
use std::path::{Path, PathBuf};

/// What `--container-defaults` sets. An image cannot give these as flags or as `ETCD_` variables, because a user's
/// variable conflicts with the flag, and a user's flag with the variable.
const CONTAINER: [(&str, &str); 3] = [
    ("data-dir", "/var/lib/etcd"),
    ("listen-client-urls", "http://0.0.0.0:2379"),
    ("advertise-client-urls", "http://localhost:2379"),
];

/// Applies `--container-defaults` to the settings that no flag or variable has set.
pub(super) fn apply_container(settings: &mut Settings) {
    for (name, value) in CONTAINER {
        if settings.bool("container-defaults") && !settings.is_given(name) {
            let flag = table::find(name).expect("these flags are in the table");
            settings.set(flag, value).expect("defaults are values of their kind");
        }
    }
}

/// Refuses to start empty in a default directory beside a member's data: clients would find their keys gone, and write
/// to the wrong store. If the operator has chosen the directory, data within it only cause a warning.
///
/// The unit and the images run in `/var/lib/etcd`. The images keep their data right there, Debian's etcd in `default`,
/// and a member without settings in `NAME.etcd`.
pub(super) fn check_data_dir(
    member: &MemberConfig,
    is_chosen: bool,
    notices: &mut Vec<Notice>,
) -> Result<(), ConfigError> {
    if member.has_wal() {
        return Ok(());
    }
    let base = if is_chosen { member.data_dir.as_path() } else { Path::new(".") };
    let places = [base.to_owned(), base.join("default"), base.join(format!("{}.etcd", member.name))];
    let has_other_data = |dir: &PathBuf| *dir != member.data_dir && holds_wal(&dir.join("member/wal"));
    let Some(found) = places.into_iter().find(has_other_data) else { return Ok(()) };
    let found = found.canonicalize().unwrap_or(found);
    if !is_chosen {
        return Err(ConfigError::EmptyBesideData { default: member.data_dir.clone(), found });
    }
    let message = "starting empty beside existing data; to serve them, set data-dir to their directory";
    notices.push(Notice::new(Level::Warn, message).with("found", found.display().to_string()));
    Ok(())
}

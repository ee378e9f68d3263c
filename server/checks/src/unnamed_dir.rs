//! Keeps a member from starting empty in a default directory beside its own data.

use oxetcd_config::{Config, ConfigError};

/// Refuses to start empty if the store in `default.etcd` lists this member. An unreadable store only causes a
/// warning: another member may be running there. Also refuses if this member was renamed, which shows in its
/// peer URLs, unless those are the default.
pub fn check_unnamed_dir(config: &Config, mut warn: impl FnMut(String)) -> Result<(), ConfigError> {
    let urls = config.cluster.advertise_peer.iter().map(ToString::to_string);
    let urls: Vec<String> = urls.filter(|url| url != "http://localhost:2380").collect();
    config.check_unnamed_dir(|dir| {
        if !dir.ends_with("default.etcd") {
            return oxetcd_datadir::members::belongs_to(dir, &urls);
        }
        oxetcd_datadir::members::lists_name(dir, &config.member.name).unwrap_or_else(|error| {
            warn(format!(
                "starting empty beside {}, which may hold this member's data: {error}",
                dir.display()
            ));
            false
        })
    })
}

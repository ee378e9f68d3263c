//! Startup checks that write nothing and open no socket, for `etcd check-config`.

use crate::{DatastoreError, FatalError, authn::Logins, coordination::join::has_log, tls::Secure};
use oxetcd_config::{ClusterState, Config};

/// Loads the certificates and keys, except those that auto TLS would generate.
///
/// # Errors
/// When a file or a TLS setting is unusable.
pub fn check_tls(config: &Config) -> Result<(), FatalError> {
    let mut config = config.clone();
    if config.security.client.auto_tls {
        config.security.client.auto_tls = false;
        let listen = &mut config.listen;
        [&mut listen.client, &mut listen.client_http, &mut listen.metrics].into_iter().for_each(Vec::clear);
    }
    if config.security.peer.auto_tls {
        config.security.peer.auto_tls = false;
        config.listen.peer.clear();
        config.cluster.advertise_peer.clear();
    }
    Secure::load(&config).map(drop)
}

/// Parses `--auth-token` and loads the keys that it names.
///
/// # Errors
/// When the options or the keys are unusable.
pub fn check_auth_tokens(config: &Config) -> Result<(), FatalError> {
    Logins::from_config(config).map(drop)
}

/// Checks `--initial-cluster`, unless an existing log, a database or discovery makes it irrelevant.
///
/// # Errors
/// When it is inconsistent with this member's name or peer URLs, or a database is given beside raft data.
pub fn check_initial_cluster(config: &Config) -> Result<(), FatalError> {
    if config.datastore().endpoint.is_some() {
        return check_no_raft_data(config);
    }
    if has_log(config) || config.cluster.discovery.is_set() {
        return Ok(());
    }
    match config.cluster.state {
        ClusterState::New => config.cluster.members_for_bootstrap(&config.member.name)?,
        ClusterState::Existing => config.cluster.members_for_join(&config.member.name)?,
    };
    Ok(())
}

/// Refuses a data directory whose raft data would be ignored on an external database.
pub(super) fn check_no_raft_data(config: &Config) -> Result<(), FatalError> {
    let member_dir = config.member.data_dir.join("member");
    let has_files = member_dir.join("snap").read_dir().is_ok_and(|mut files| files.next().is_some());
    if has_files || has_log(config) { Err(DatastoreError::RaftData(member_dir).into()) } else { Ok(()) }
}

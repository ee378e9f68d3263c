//! The checks of a startup, without the startup. They write nothing, and open no socket.

use crate::{
    FatalError,
    authn::Logins,
    bootstrap::dry_run::{DryRun, DryRunOutcome},
    coordination::join::has_log,
    startup::lease_config,
    tls::Secure,
};
use oxetcd_config::{ClusterError, ClusterState, Config};
use oxetcd_machine::{Machine, Member, MemberId};

/// Loads the certificates and keys, except those that auto TLS would generate.
///
/// # Errors
/// When a file or a TLS setting is unusable.
pub fn check_tls(config: &Config) -> Result<(), FatalError> {
    let mut config = config.clone();
    if config.security.client.auto_tls {
        config.security.client.auto_tls = false;
        let listen = &mut config.listen;
        for list in [&mut listen.client, &mut listen.client_http, &mut listen.metrics] {
            list.clear();
        }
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

/// Refuses a replica that would be an initial member, and so a voter. The others would wait for it.
pub(super) fn check_replica(config: &Config) -> Result<(), ClusterError> {
    let bootstraps =
        config.cluster.state == ClusterState::New && config.delegated.log.is_none() && !has_log(config);
    if config.cluster.is_replica && bootstraps { Err(ClusterError::ReplicaOnBootstrap) } else { Ok(()) }
}

/// Checks `--initial-cluster`, unless an existing log, a database or discovery makes it irrelevant.
///
/// # Errors
/// When it is inconsistent with this member's name or peer URLs.
pub fn check_initial_cluster(config: &Config) -> Result<(), FatalError> {
    check_replica(config)?;
    if config.delegated.log.is_some() || has_log(config) || config.cluster.discovery.is_set() {
        return Ok(());
    }
    match config.cluster.state {
        // A member that `--initial-cluster` does not list is then valid: it joins.
        _ if config.delegated.membership => config.cluster.members()?,
        ClusterState::New => config.cluster.members_for_bootstrap(&config.member.name)?,
        ClusterState::Existing => config.cluster.members_for_join(&config.member.name)?,
    };
    Ok(())
}

/// What [`check_data`] has found, if it found no fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataCheck {
    /// Nothing, or nothing that etcd wrote last.
    NoTakeover,
    /// Data of etcd that a start would accept.
    Takeover,
    /// Data of etcd that cannot be tried without writing.
    UntriedTakeover,
    /// A member runs on the data, so they were not read.
    InUse,
}

/// Tries a start on the member's files, and only reads them. Unless `is_thorough`, it reads only what etcd
/// wrote last, and no keys. If it reads the member list, it calls `on_members` with this member's id and that
/// list.
///
/// # Errors
/// When a start would fail on them.
pub fn check_data(
    config: &Config,
    is_thorough: bool,
    on_members: impl FnOnce(MemberId, &[Member]),
) -> Result<DataCheck, FatalError> {
    oxetcd_datadir::ensure_complete(&config.member.data_dir)?;
    let dry_run = DryRun::of(config);
    if dry_run.is_in_use() {
        return Ok(DataCheck::InUse);
    }
    let is_takeover = dry_run.is_takeover();
    if !is_takeover && !is_thorough {
        return Ok(DataCheck::NoTakeover);
    }
    let tried = dry_run.run()?;
    if let DryRunOutcome::Passed { id, members, .. } = &tried {
        on_members(*id, members);
    }
    match tried {
        _ if !is_takeover => Ok(DataCheck::NoTakeover),
        DryRunOutcome::Passed { buffer, .. } => {
            is_thorough
                .then(|| Machine::open(buffer, lease_config(config), oxetcd_mvcc::Store::open))
                .transpose()?;
            Ok(DataCheck::Takeover)
        }
        DryRunOutcome::Empty => Ok(DataCheck::NoTakeover),
        DryRunOutcome::NeedsWrites => Ok(DataCheck::UntriedTakeover),
    }
}

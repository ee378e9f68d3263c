//! Startup checks for `etcd check-config`. Only [`probe_archive`] writes, and only it and [`check_datastore`]
//! open a socket.

use crate::{
    DatastoreError, EarlierData, FatalError, MembershipError, SettingError,
    authn::Logins,
    bootstrap::{
        dry_run::{DryRun, DryRunOutcome},
        earlier_data,
    },
    coordination::join::has_log,
    startup::lease_config,
    tls::Secure,
    workers::archiving,
};
use oxetcd_config::{ClusterState, Config};
use oxetcd_machine::{Machine, Member};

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

/// Parses `--archive-url` and loads the recipients.
///
/// # Errors
/// When they are unusable.
pub fn check_archive(config: &Config) -> Result<(), FatalError> {
    Ok(archiving::settings(config).map(drop)?)
}

/// Lists the archive's store, and writes and deletes an empty object there.
/// Returns a warning if the archive may keep the member from starting.
///
/// # Errors
/// As [`check_archive`], and when the store refuses or does not answer.
pub fn probe_archive(config: &Config) -> Result<Option<String>, FatalError> {
    let Some(archiving::Settings { store, unreadable, .. }) = archiving::settings(config)? else {
        return Ok(None);
    };
    unreadable.map_or(Ok(()), |error| Err(SettingError::from(error)))?;
    // The store blocks, which a caller's async runtime would not allow.
    let probe = move || store.probe().and_then(|()| store.has_data(earlier_data::ARCHIVE_TIMEOUT));
    let has_data = on_own_thread(probe)?.map_err(SettingError::from)?;
    let may_bootstrap =
        config.cluster.state == ClusterState::New && config.datastore.endpoint.is_none() && !has_log(config);
    let refusal = MembershipError::EmptyBesideData(EarlierData::Archive);
    let is_refused = has_data && may_bootstrap && !config.member.force_new_cluster;
    Ok(is_refused.then(|| format!("unless its peers run, the member will exit with: {refusal}")))
}

fn on_own_thread<T: Send + 'static>(probe: impl FnOnce() -> T + Send + 'static) -> Result<T, FatalError> {
    let outcome = crate::tasks::job_thread("probe", probe)?.join().ok().flatten();
    outcome.ok_or_else(|| FatalError::Panic("probe".into()))
}

/// Parses `--datastore-endpoint`, if it is set. If `is_online`, also checks the connection, the privileges
/// and the schema. Returns warnings about the database's settings.
///
/// # Errors
/// When the URL is invalid, or the database is unreachable or would refuse a member.
pub fn check_datastore(config: &Config, is_online: bool) -> Result<Vec<&'static str>, FatalError> {
    if config.datastore.endpoint.is_none() {
        return Ok(Vec::new());
    }
    let config = config.clone();
    // On a thread of its own, because the caller may be inside a runtime.
    on_own_thread(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(crate::bootstrap::datastore::check(&config, is_online))
    })?
}

/// Checks `--initial-cluster`, unless an existing log, a database or discovery makes it irrelevant.
///
/// # Errors
/// When it is inconsistent with this member's name or peer URLs, or a database is given beside raft data.
pub fn check_initial_cluster(config: &Config) -> Result<(), FatalError> {
    if config.datastore.endpoint.is_some() {
        return check_no_raft_data(config);
    }
    if has_log(config) || config.cluster.discovery.is_set() {
        return Ok(());
    }
    match config.cluster.state {
        // With autopilot, a member that `--initial-cluster` does not list is valid: it joins.
        _ if config.autopilot.is_some() => config.cluster.members()?,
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
    on_members: impl FnOnce(u64, &[Member]),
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

/// Refuses a data directory whose raft data would be ignored on an external database.
pub(super) fn check_no_raft_data(config: &Config) -> Result<(), FatalError> {
    let member_dir = config.member.data_dir.join("member");
    let has_files = member_dir.join("snap").read_dir().is_ok_and(|mut files| files.next().is_some());
    if has_files || has_log(config) { Err(DatastoreError::RaftData(member_dir).into()) } else { Ok(()) }
}

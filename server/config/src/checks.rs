//! Cross-checks between settings: etcd's checks, in its order and with its messages.

use crate::{
    cluster::LOCAL_CLUSTER,
    error::{ConfigError, MAX_ELECTION_MS},
    flag::Effect,
    gates::FeatureGates,
    settings::Settings,
    table::all,
    url::{Url, join},
};
use oxetcd_logging::{Level, Notice};
use std::net::IpAddr;

/// Checks everything except logging, which is checked before, and TLS, which is checked after. Returns the
/// first error.
pub(super) fn check(
    settings: &Settings,
    from_file: bool,
    notices: &mut Vec<Notice>,
) -> Result<(), ConfigError> {
    check_urls(settings, notices)?;
    check_bootstrap(settings, from_file)?;
    check_times(settings)?;
    warn_of_empty_names(settings, notices);
    // On the command line, explicit listen URLs disable the default advertise URLs.
    if !from_file
        && settings.is_given(&all::LISTEN_CLIENT_URLS)
        && !settings.is_given(&all::ADVERTISE_CLIENT_URLS)
    {
        return Err(ConfigError::MissingAdvertiseClientUrls);
    }
    match settings.get(&all::AUTO_COMPACTION_MODE).as_str() {
        "periodic" | "revision" => {}
        // etcd 3.5 treats an empty mode as no compaction.
        "" if matches!(settings.get(&all::AUTO_COMPACTION_RETENTION).as_str(), "" | "0") => {}
        "" => return Err(ConfigError::MissingCompactionMode),
        other => return Err(ConfigError::UnknownCompactionMode(other.to_owned())),
    }
    let gates = settings.get(&all::FEATURE_GATES);
    check_gates(&gates, notices)?;
    let check_time = settings.get(&all::COMPACT_HASH_CHECK_TIME);
    if check_time.0 <= 0 {
        return Err(ConfigError::NotPositive {
            flag: "compact-hash-check-time",
            value: check_time.to_string(),
        });
    }
    if settings.get(&all::NAME) == "default" {
        notices.push(
            Notice::new(
                Level::Warn,
                "it isn't recommended to use default name, please set a value for --name. Note that etcd might \
                 run into issue when multiple members have the same default name",
            ).routine()
            .with("name", "default"),
        );
    }
    Ok(())
}

/// Early releases of etcd 3.5 treat an empty value as no restriction, so scripts that worked there now lock
/// clients out.
fn warn_of_empty_names(settings: &Settings, notices: &mut Vec<Notice>) {
    for setting in
        [all::CLIENT_CERT_ALLOWED_HOSTNAME, all::PEER_CERT_ALLOWED_HOSTNAME, all::PEER_CERT_ALLOWED_CN]
    {
        if settings.get(&setting) == [""] {
            let name = setting.flag.name;
            let message = format!("an empty --{name} matches no name; remove it to allow all names");
            notices.push(Notice::new(Level::Warn, message));
        }
    }
}

fn check_urls(settings: &Settings, notices: &mut Vec<Notice>) -> Result<(), ConfigError> {
    for setting in [all::LISTEN_PEER_URLS, all::LISTEN_CLIENT_URLS, all::LISTEN_CLIENT_HTTP_URLS] {
        settings.get(&setting).iter().try_for_each(check_bind)?;
    }
    if settings.get(&all::LISTEN_CLIENT_HTTP_URLS).is_empty() {
        notices.push(
            Notice::new(
                Level::Warn,
                "Running http and grpc server on single port. This is not recommended for production.",
            )
            .routine(),
        );
    }
    settings.get(&all::LISTEN_METRICS_URLS).iter().try_for_each(check_bind)?;
    let peer = settings.get(&all::INITIAL_ADVERTISE_PEER_URLS);
    if let Some(url) = peer.iter().find(|url| lacks_host(url)) {
        return Err(ConfigError::PeerUrlWithoutHost { urls: join(&peer), url: url.to_string() });
    }
    let client = settings.get(&all::ADVERTISE_CLIENT_URLS);
    if let Some(url) = client.iter().find(|url| lacks_host(url)) {
        return Err(ConfigError::ClientUrlWithoutHost { urls: join(&client), url: url.to_string() });
    }
    Ok(())
}

/// A listen URL needs an IP address, `localhost` or a Unix socket.
fn check_bind(url: &Url) -> Result<(), ConfigError> {
    if url.is_unix() || url.host() == "localhost" || url.host().parse::<IpAddr>().is_ok() {
        return Ok(());
    }
    Err(ConfigError::ListenUrlWithoutIp(url.to_string()))
}

fn lacks_host(url: &Url) -> bool {
    !url.is_unix() && url.host().is_empty()
}

fn check_bootstrap(settings: &Settings, from_file: bool) -> Result<(), ConfigError> {
    let endpoints = settings.get(&all::DISCOVERY_ENDPOINTS);
    let srv = settings.get(&all::DISCOVERY_SRV);
    let discovers =
        !endpoints.is_empty() || !srv.is_empty() || !settings.get(&all::DISCOVERY_SRV_NAME).is_empty();
    // Any discovery setting disables the default `--initial-cluster`.
    let is_default = match from_file {
        true => settings.get(&all::INITIAL_CLUSTER) == LOCAL_CLUSTER,
        false => !settings.is_given(&all::INITIAL_CLUSTER),
    };
    let initial = !(settings.get(&all::INITIAL_CLUSTER).is_empty() || is_default && discovers);
    if [initial, !srv.is_empty(), !endpoints.is_empty()].into_iter().filter(|set| *set).count() > 1 {
        return Err(ConfigError::MultipleBootstrapMethods);
    }
    if settings.get(&all::DISCOVERY_TOKEN).is_empty() != endpoints.is_empty() {
        return Err(ConfigError::IncompleteDiscovery);
    }
    if endpoints.iter().any(|endpoint| endpoint.trim().is_empty()) {
        return Err(ConfigError::EmptyDiscoveryEndpoint);
    }
    Ok(())
}

fn check_times(settings: &Settings) -> Result<(), ConfigError> {
    let heartbeat = settings.get(&all::HEARTBEAT_INTERVAL);
    let election = settings.get(&all::ELECTION_TIMEOUT);
    for (flag, value_ms) in [("heartbeat-interval", heartbeat), ("election-timeout", election)] {
        if value_ms == 0 {
            return Err(ConfigError::NotPositive { flag, value: "0ms".to_owned() });
        }
    }
    if heartbeat.saturating_mul(5) > election {
        return Err(ConfigError::ElectionTimeoutTooShort { election_ms: election, heartbeat_ms: heartbeat });
    }
    if election > MAX_ELECTION_MS {
        return Err(ConfigError::ElectionTimeoutTooLong { election_ms: election });
    }
    Ok(())
}

fn check_gates(gates: &FeatureGates, notices: &mut Vec<Notice>) -> Result<(), ConfigError> {
    match (gates.enabled("LeaseCheckpoint"), gates.enabled("LeaseCheckpointPersist")) {
        (false, true) => return Err(ConfigError::PersistWithoutCheckpoint),
        (true, false) => notices.push(Notice::new(
            Level::Warn,
            "Detected that checkpointing is enabled without persistence. Consider enabling feature gate \
             LeaseCheckpointPersist",
        )),
        _ => {}
    }
    for (gate, on) in gates.list() {
        if let Effect::Never(why) = gate.effect
            && on != gate.default
        {
            let notice = Notice::new(Level::Warn, "a feature gate is accepted but has no effect");
            notices.push(notice.with("feature-gate", gate.name).with("reason", why));
        }
    }
    Ok(())
}

//! Cluster membership settings.

use crate::{
    cluster_error::ClusterError,
    peer_urls::{DnsRetry, compare_peer_urls},
    settings::Settings,
    table::all,
    url::{Url, join},
};
use oxetcd_tls::TlsOptions;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::UdpSocket,
    time::Duration,
};

/// Cluster membership and discovery settings.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClusterConfig {
    /// Peer URLs advertised to other members.
    pub advertise_peer: Vec<Url>,
    /// Client URLs advertised to clients.
    pub advertise_client: Vec<Url>,
    /// `--initial-cluster`, unparsed: `a=http://x:2380,b=http://y:2380`.
    pub initial: String,
    /// Cluster token, which makes cluster and member IDs unique.
    pub token: String,
    /// Whether the cluster is new.
    pub state: ClusterState,
    /// Whether membership changes that would lose quorum are rejected.
    pub strict_reconfig_check: bool,
    /// Whether the leader raises the cluster version automatically.
    pub raise_version: bool,
    /// Maximum number of learners.
    pub max_learners: usize,
    /// Whether this member serves all clients while it is a learner.
    pub is_replica: bool,
    /// Interval between checks of a downgrade in progress.
    pub downgrade_check_time: Duration,
    /// Alternatives to `--initial-cluster`.
    pub discovery: Discovery,
}

/// Whether a member bootstraps a cluster or joins one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClusterState {
    /// The member bootstraps a new cluster with the other initial members.
    #[default]
    New,
    /// The member joins an existing cluster.
    Existing,
}

/// How the initial members are discovered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Discovery {
    /// A discovery service and the cluster's token.
    pub service: Option<DiscoveryService>,
    /// DNS domain with SRV records.
    pub srv: String,
    /// Suffix of the SRV service name.
    pub srv_name: String,
}

/// A discovery service, and a cluster's token in it.
#[derive(Clone, PartialEq, Eq)]
pub struct DiscoveryService {
    /// Client endpoints of the service.
    pub endpoints: Vec<String>,
    /// The new cluster's token; it must not be reused.
    pub token: String,
    /// Timeout of a request.
    pub request_timeout: Duration,
    /// Timeout for connecting and authenticating.
    pub dial_timeout: Duration,
    /// Idle time before a keepalive ping; zero disables pings.
    pub keep_alive_time: Duration,
    /// Timeout of a keepalive ping.
    pub keep_alive_timeout: Duration,
    /// User, as `name` or `name:password`; empty disables authentication.
    pub user: String,
    /// The user's password.
    pub password: String,
    /// As in etcd, setting any of its files enables TLS, regardless of `insecure_transport`.
    pub tls: TlsOptions,
    /// Whether to connect without TLS when no file is set.
    pub insecure_transport: bool,
}

impl fmt::Debug for DiscoveryService {
    /// Omits the credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiscoveryService")
            .field("endpoints", &self.endpoints)
            .field("token", &self.token)
            .field("tls", &self.tls)
            .field("insecure_transport", &self.insecure_transport)
            .finish_non_exhaustive()
    }
}

impl Discovery {
    fn of(settings: &Settings) -> Self {
        let service = || DiscoveryService {
            endpoints: settings.get(&all::DISCOVERY_ENDPOINTS),
            token: settings.get(&all::DISCOVERY_TOKEN),
            request_timeout: settings.get(&all::DISCOVERY_REQUEST_TIMEOUT).wait(),
            dial_timeout: settings.get(&all::DISCOVERY_DIAL_TIMEOUT).wait(),
            keep_alive_time: settings.get(&all::DISCOVERY_KEEPALIVE_TIME).wait(),
            keep_alive_timeout: settings.get(&all::DISCOVERY_KEEPALIVE_TIMEOUT).wait(),
            user: settings.get(&all::DISCOVERY_USER),
            password: settings.get(&all::DISCOVERY_PASSWORD),
            tls: TlsOptions {
                cert_file: settings.path(&all::DISCOVERY_CERT),
                key_file: settings.path(&all::DISCOVERY_KEY),
                trusted_ca_file: settings.path(&all::DISCOVERY_CACERT),
                insecure_skip_verify: settings.get(&all::DISCOVERY_INSECURE_SKIP_TLS_VERIFY),
                ..TlsOptions::default()
            },
            // In etcd, skipping verification implies TLS.
            insecure_transport: settings.get(&all::DISCOVERY_INSECURE_TRANSPORT)
                && !settings.get(&all::DISCOVERY_INSECURE_SKIP_TLS_VERIFY),
        };
        Discovery {
            service: (!settings.get(&all::DISCOVERY_ENDPOINTS).is_empty()).then(service),
            srv: settings.get(&all::DISCOVERY_SRV),
            srv_name: settings.get(&all::DISCOVERY_SRV_NAME),
        }
    }

    /// Whether any discovery method is configured.
    pub fn is_set(&self) -> bool {
        self.service.is_some() || !self.srv.is_empty()
    }
}

/// Names and peer URLs of members.
type Members = Vec<(String, Vec<Url>)>;

const LOCAL_PEER: &str = "http://localhost:2380";
const LOCAL_CLIENT: &str = "http://localhost:2379";
/// The default of `--initial-cluster`.
pub(super) const LOCAL_CLUSTER: &str = "default=http://localhost:2380";

impl ClusterConfig {
    pub(super) fn of(settings: &Settings) -> Self {
        let existing = settings.get(&all::INITIAL_CLUSTER_STATE) == "existing";
        ClusterConfig {
            advertise_peer: settings.get(&all::INITIAL_ADVERTISE_PEER_URLS),
            advertise_client: settings.get(&all::ADVERTISE_CLIENT_URLS),
            initial: settings.get(&all::INITIAL_CLUSTER),
            token: settings.get(&all::INITIAL_CLUSTER_TOKEN),
            state: if existing { ClusterState::Existing } else { ClusterState::New },
            strict_reconfig_check: settings.get(&all::STRICT_RECONFIG_CHECK),
            raise_version: settings.get(&all::RAISE_CLUSTER_VERSION),
            max_learners: usize::try_from(settings.get(&all::MAX_LEARNERS)).unwrap_or(0),
            is_replica: settings.get(&all::REPLICA),
            downgrade_check_time: settings.get(&all::DOWNGRADE_CHECK_TIME).wait(),
            discovery: Discovery::of(settings),
        }
    }

    /// The advertised peer URLs, sorted as in a member list.
    pub fn sorted_peer_urls(&self) -> Vec<String> {
        let mut urls: Vec<String> = self.advertise_peer.iter().map(ToString::to_string).collect();
        urls.sort();
        urls
    }

    /// Parses `--initial-cluster` into names and peer URLs, sorted by name.
    ///
    /// # Errors
    /// When a URL is invalid.
    pub fn members(&self) -> Result<Members, ClusterError> {
        parse_members(&self.initial)
    }

    /// [`members`](Self::members), validated for bootstrapping a new cluster that includes the member `name`.
    ///
    /// Resolves host names by DNS if the member's advertised and initial peer URLs differ, and blocks for
    /// up to 30 s while a name does not resolve.
    ///
    /// # Errors
    /// When the member is missing, its URLs do not match, a URL occurs twice, or the member is a replica.
    pub fn members_for_bootstrap(&self, name: &str) -> Result<Members, ClusterError> {
        bootstrap_members(&self.initial, name, &self.advertise_peer)
    }

    /// As [`members_for_bootstrap`](Self::members_for_bootstrap), but without retries, for a caller that must
    /// not block while it waits for DNS.
    ///
    /// # Errors
    /// As [`members_for_bootstrap`](Self::members_for_bootstrap).
    pub fn try_members_for_bootstrap(&self, name: &str) -> Result<Members, ClusterError> {
        validate_initial_members(&self.initial, name, &self.advertise_peer)
    }

    /// [`members`](Self::members), validated for the member `name` joining an existing cluster.
    ///
    /// # Errors
    /// When the member is missing, a URL occurs twice, or a discovery service is set.
    pub fn members_for_join(&self, name: &str) -> Result<Members, ClusterError> {
        let members = self.members()?;
        local(&members, name)?;
        check_unique(&members)?;
        if self.discovery.service.is_some() {
            return Err(ClusterError::DiscoveryOnJoin);
        }
        Ok(members)
    }

    /// When listening on `0.0.0.0`, replaces the default `localhost` advertise URLs by this host's IP
    /// address. Also puts this member's name into the default initial cluster. Returns the IP address if it
    /// was used.
    pub(super) fn apply_host_defaults(
        &mut self,
        name: &str,
        listen_peer: &[Url],
        listen_client: &[Url],
    ) -> Option<String> {
        let host = default_host();
        let mut used = false;
        let mut replace_default = |advertised: &mut Vec<Url>, listen: &[Url], local: &str| {
            let wildcard = listen.first().filter(|url| url.host() == "0.0.0.0");
            if let (Some(host), Some(listen)) = (&host, wildcard)
                && advertised.len() == 1
                && advertised[0].as_str() == local
            {
                *advertised = vec![listen.with_host(host)];
                used = true;
            }
        };
        replace_default(&mut self.advertise_peer, listen_peer, LOCAL_PEER);
        if name != "default" && self.initial == LOCAL_CLUSTER {
            let of = |url: &Url| format!("{name}={url}");
            self.initial = self.advertise_peer.iter().map(of).collect::<Vec<_>>().join(",");
        }
        replace_default(&mut self.advertise_client, listen_client, LOCAL_CLIENT);
        host.filter(|_| used)
    }
}

/// Parses `initial`, the value of `--initial-cluster`, for a new cluster with the member `name`, whose peer
/// URLs are `advertised`. Startup and restore share this rule.
///
/// # Errors
/// As [`ClusterConfig::members_for_bootstrap`].
pub fn bootstrap_members(initial: &str, name: &str, advertised: &[Url]) -> Result<Members, ClusterError> {
    let dns_retry = DnsRetry::start();
    loop {
        let outcome = validate_initial_members(initial, name, advertised);
        match outcome.as_ref().err().and_then(|error| dns_retry.delay_after(error)) {
            Some(delay) => std::thread::sleep(delay),
            None => return outcome,
        }
    }
}

fn validate_initial_members(initial: &str, name: &str, advertised: &[Url]) -> Result<Members, ClusterError> {
    let members = parse_members(initial)?;
    check_advertised(name, advertised, local(&members, name)?)?;
    check_unique(&members)?;
    Ok(members)
}

fn parse_members(initial: &str) -> Result<Members, ClusterError> {
    let mut members: BTreeMap<&str, BTreeSet<Url>> = BTreeMap::new();
    for part in initial.split(',').filter(|part| !part.is_empty()) {
        let (name, url) = part.split_once('=').unwrap_or((part, ""));
        let url = url.parse::<Url>()?;
        members.entry(name).or_default().insert(url);
    }
    Ok(members.into_iter().map(|(name, urls)| (name.to_owned(), urls.into_iter().collect())).collect())
}

/// The advertised peer URLs must match this member's URLs in `--initial-cluster`.
fn check_advertised(name: &str, advertised: &[Url], initial: &[Url]) -> Result<(), ClusterError> {
    let Err(difference) = compare_peer_urls(advertised, initial) else { return Ok(()) };
    let only_in = |these: &[Url], those: &[Url]| -> Vec<String> {
        these.iter().filter(|url| !those.contains(url)).map(|url| format!("{name}={url}")).collect()
    };
    let missing = only_in(initial, advertised);
    if !missing.is_empty() {
        let missing = missing.join(",");
        let advertised = join(advertised);
        return Err(ClusterError::NotAdvertised { missing, advertised, source: difference });
    }
    let missing: Vec<&str> =
        advertised.iter().filter(|url| !initial.contains(url)).map(Url::as_str).collect();
    let cluster: Vec<String> = advertised.iter().map(|url| format!("{name}={url}")).collect();
    Err(ClusterError::NotInInitialCluster { missing: missing.join(","), cluster: cluster.join(",") })
}

fn local<'a>(members: &'a Members, name: &str) -> Result<&'a [Url], ClusterError> {
    let found = members.iter().find(|(member, _)| member == name);
    found.map(|(_, urls)| &urls[..]).ok_or_else(|| ClusterError::UnknownLocalName(name.to_owned()))
}

fn check_unique(members: &Members) -> Result<(), ClusterError> {
    let mut seen = BTreeSet::new();
    if members.iter().flat_map(|(_, urls)| urls).all(|url| seen.insert(url)) {
        return Ok(());
    }
    let all: Vec<String> =
        members.iter().flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}"))).collect();
    Err(ClusterError::DuplicateUrl { cluster: all.join(",") })
}

/// The source IP address of the default route, found by connecting a UDP socket. No packet is sent.
fn default_host() -> Option<String> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    // Reserved for documentation, so never in a local network.
    socket.connect("192.0.2.1:9").ok()?;
    let address = socket.local_addr().ok()?.ip();
    (!address.is_loopback() && !address.is_unspecified()).then(|| address.to_string())
}

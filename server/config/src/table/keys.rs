//! Keys of the configuration file that have no flag.
//!
//! etcd decodes the file into its configuration struct, so every exported field is a key: under its JSON tag,
//! or else under its Go name. Fields that etcd overwrites afterwards, such as `ClientTLSInfo.CertFile`, are
//! unknown keys here.

use crate::flags;
use Role::*;

// Settings that exist only in the file. Their flag names are internal.
flags! {
    pub FILE_ONLY_FLAGS:
    /// Allowed common names of client certificates.
    CLIENT_CERT_ALLOWED_CN: List = "client-cert-allowed-cn", "", at("client-transport-security.allowed-cn");
    /// On metrics listeners, do not match a client's certificate against its address.
    CLIENT_SKIP_CLIENT_SAN_VERIFICATION: Bool = "client-skip-client-san-verification", "false",
        at("client-transport-security.skip-client-san-verification");
    /// Do not verify peers' server certificates.
    PEER_INSECURE_SKIP_VERIFY: Bool = "peer-insecure-skip-verify", "false",
        at("PeerTLSInfo.InsecureSkipVerify");
    /// Server name to verify peers against, instead of their host.
    PEER_SERVER_NAME: Text = "peer-server-name", "", at("PeerTLSInfo.ServerName");
}

/// What a key of [`FIELDS`] does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    /// An alias of the given key. Setting both keys is an error.
    Alias(&'static str),
    /// Sets this key, unless the file does.
    Fallback(&'static str),
    /// Has no effect, for this reason.
    Inert(&'static str),
    /// etcd acts on it and we cannot, so only an empty value is accepted.
    Unsupported(&'static str),
}

const NO_SELF_CALLS: Role = Inert("a member does not connect to its own client port");
const SUITE_NUMBERS: Role = Unsupported("use cipher-suites");
const EMPTY_CN: Role = Unsupported("a member does not check its own common name");
const DISCOVERY_LIMIT: Role = Unsupported("the discovery client has fixed size limits");
const GO_ONLY: Role = Unsupported("it is for Go programs that embed etcd");

/// Other keys that some release from 3.5 on reads, or that its sample file has.
pub(crate) const FIELDS: &[(&str, Role)] = &[
    ("experimental-snapshot-catch-up-entries", Alias("snapshot-catchup-entries")),
    ("SnapshotCatchUpEntries", Fallback("snapshot-catchup-entries")),
    ("SocketOpts.ReusePort", Fallback("socket-options.reuse-port")),
    ("SocketOpts.ReuseAddress", Fallback("socket-options.reuse-address")),
    ("ListenPeerUrls", Fallback("listen-peer-urls")),
    ("ListenClientUrls", Fallback("listen-client-urls")),
    ("ListenClientHttpUrls", Fallback("listen-client-http-urls")),
    ("ListenMetricsUrls", Fallback("listen-metrics-urls")),
    ("AdvertisePeerUrls", Fallback("initial-advertise-peer-urls")),
    ("AdvertiseClientUrls", Fallback("advertise-client-urls")),
    ("LPUrls", Fallback("listen-peer-urls")),
    ("LCUrls", Fallback("listen-client-urls")),
    ("APUrls", Fallback("initial-advertise-peer-urls")),
    ("ACUrls", Fallback("advertise-client-urls")),
    ("ClientTLSInfo.AllowedCN", Alias("client-transport-security.allowed-cn")),
    ("ClientTLSInfo.AllowedHostname", Alias("client-transport-security.allowed-hostname")),
    ("PeerTLSInfo.AllowedCN", Alias("peer-transport-security.allowed-cn")),
    ("PeerTLSInfo.AllowedHostname", Alias("peer-transport-security.allowed-hostname")),
    ("PeerTLSInfo.SkipClientSANVerify", Fallback("peer-transport-security.skip-client-san-verification")),
    ("ClientTLSInfo.SkipClientSANVerify", Fallback("client-transport-security.skip-client-san-verification")),
    ("ClientTLSInfo.InsecureSkipVerify", NO_SELF_CALLS),
    ("ClientTLSInfo.ServerName", NO_SELF_CALLS),
    ("discovery-fallback", Inert("a member whose discovery fails always exits")),
    ("debug", Inert("use log-level: debug")),
    ("log-package-levels", Inert("use log-level")),
    ("ClientTLSInfo.CipherSuites", SUITE_NUMBERS),
    ("PeerTLSInfo.CipherSuites", SUITE_NUMBERS),
    ("ClientTLSInfo.EmptyCN", EMPTY_CN),
    ("PeerTLSInfo.EmptyCN", EMPTY_CN),
    ("HostWhitelist", Unsupported("use host-whitelist")),
    ("discovery-config.client.max-request-bytes", DISCOVERY_LIMIT),
    ("discovery-config.client.max-recv-bytes", DISCOVERY_LIMIT),
    (
        "discovery-config.client.secure.server-name",
        Unsupported("the discovery service is verified against the hosts of its endpoints"),
    ),
    ("discovery-config.client.auth.token", Unsupported("use username and password")),
    ("grpc-additional-server-options", GO_ONLY),
    ("ServerFeatureGate", Unsupported("use feature-gates")),
    ("FlagsExplicitlySet", GO_ONLY),
];

//! Errors of loading a configuration.

use crate::{cluster_error::ClusterError, file_error::FileError, flag::Flag, value::ValueError};
use oxetcd_gotext::{duration::DurationError, flags::FlagError, hint::DURATION, os::error_text};
use std::{io, path::PathBuf};

pub(super) const MAX_ELECTION_MS: u64 = 50_000;
/// For this flag, etcd 3.6 treats zero as unset.
pub(super) const UNARY_DURATION: &str = "warning-unary-request-duration";
/// etcd's message, with its unbalanced parenthesis.
pub(super) const SHADOWED: &str = "conflicting environment variable is shadowed by corresponding command-line flag \
                                   (either unset environment variable or disable flag))";
/// etcd's message, with its misspelling.
const INVALID_TRACING: &str = "distributed tracing configurition is not valid";

/// Why flags, environment variables or a configuration file do not yield a configuration.
///
/// Where etcd reports the same error, the message is etcd's. Flag names are stored without leading hyphens.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "variants are documented, and their messages explain their fields")]
pub enum ConfigError {
    /// The command line has `--help`.
    #[error("--help does not start a member")]
    Help,
    /// The command line has `--version`.
    #[error("--version does not start a member")]
    Version,
    /// A flag, variable or key belongs to an extra that this build lacks.
    #[error("{setting} needs a build with the cargo feature \"{feature}\"")]
    NotBuilt { setting: String, feature: &'static str },
    /// The settings of an extra are invalid.
    #[error(transparent)]
    Extra(Box<dyn std::error::Error + Send + Sync>),
    /// A flag is malformed or unknown, or lacks its value.
    #[error(transparent)]
    Flag(FlagError),
    /// A boolean flag's value does not parse.
    #[error("invalid boolean value {value:?} for -{}: {source}{}", .flag.name, expected(.flag))]
    InvalidBool { flag: &'static Flag, value: String, source: Box<ValueError> },
    /// Any other flag's value does not parse.
    #[error("invalid value {value:?} for flag -{}: {source}{}", .flag.name, expected(.flag))]
    InvalidValue { flag: &'static Flag, value: String, source: Box<ValueError> },
    /// A positional argument follows the flags.
    #[error("{0:?} is not a valid flag")]
    UnexpectedArgument(String),

    /// An environment variable's value does not parse.
    #[error(
        "invalid value {value:?} for {variable}: {source}{}",
        expected(.flag)
    )]
    InvalidVariable { variable: String, flag: &'static Flag, value: String, source: Box<ValueError> },
    /// This environment variable and its flag are both set.
    #[error("{SHADOWED} environment-variable={0}")]
    ShadowedVariable(String),
    /// The configuration file cannot be read.
    #[error(
        "{} {}: {}",
        if .source.kind() == io::ErrorKind::IsADirectory { "read" } else { "open" },
        .path.display(),
        error_text(.source)
    )]
    ReadFile { path: PathBuf, source: io::Error },
    /// The configuration file has a syntax error or an invalid value.
    #[error("{0}")]
    File(#[from] FileError),

    /// A flag of etcd 3.5 or 3.6 and its successor are both set.
    #[error("cannot set --{old} and --{new} at the same time, please use --{new} only")]
    BothFlags { old: &'static str, new: &'static str },
    /// `--warning-unary-request-duration` and its experimental predecessor are both set.
    #[error(
        "both --experimental-{UNARY_DURATION} and --{UNARY_DURATION} flags are set. Use only --{UNARY_DURATION}"
    )]
    BothUnaryDurations,
    /// A flag of etcd 3.5 or 3.6 and the feature gate that replaces it are both set.
    #[error(
        "cannot specify both flags: --{old}={value} and --feature-gates={gate}={on} at the same time, please just use \
         --feature-gates={gate}={on}"
    )]
    FlagAndGate { old: &'static str, value: String, gate: &'static str, on: bool },
    /// A flag of etcd 3.5 or 3.6 enables a feature that does not exist here.
    #[error("--{flag}={value} is not supported: {reason}")]
    UnsupportedFlag { flag: &'static str, value: String, reason: &'static str },
    /// `--v2-deprecation=not-yet` on a new member without `--enable-v2`.
    #[error(
        "invalid value \"not-yet\" for flag -v2-deprecation: invalid value \"not-yet\"\n\
         this stage of etcd 3.5 is accepted for a member that has data, or with --enable-v2"
    )]
    V2StageNotYet,

    /// This listen URL has a host name other than `localhost`.
    #[error("expected IP in URL for binding ({0})")]
    ListenUrlWithoutIp(String),
    /// An advertised peer URL has no host.
    #[error("--initial-advertise-peer-urls {urls:?} must be \"host:port\" (unexpected empty host ({url}))")]
    PeerUrlWithoutHost { urls: String, url: String },
    /// An advertised client URL has no host.
    #[error(
        "--advertise-client-urls {urls:?} must be in the format \"host:port\", \"unix:/path/to/socket\" or \
         \"unixs:/path/to/socket\" (unexpected empty host ({url}))"
    )]
    ClientUrlWithoutHost { urls: String, url: String },
    /// `--listen-client-urls` is set without `--advertise-client-urls`.
    #[error("--advertise-client-urls is required when --listen-client-urls is set explicitly")]
    MissingAdvertiseClientUrls,
    /// More than one source of initial members is set.
    #[error(
        "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \"discovery-endpoints\" or \
         \"discovery-srv\""
    )]
    MultipleBootstrapMethods,
    /// Only one of the discovery token and the discovery endpoints is set.
    #[error("both --discovery-token and --discovery-endpoints must be set")]
    IncompleteDiscovery,
    /// A discovery endpoint is empty.
    #[error("--discovery-endpoints must not contain empty endpoints")]
    EmptyDiscoveryEndpoint,
    /// `--initial-cluster` is invalid.
    #[error("{0}")]
    Cluster(#[from] ClusterError),

    /// An interval or timeout is zero or negative.
    #[error("--{flag} must be >0 (set to {value})")]
    NotPositive { flag: &'static str, value: String },
    /// The election timeout is shorter than five heartbeat intervals.
    #[error(
        "--election-timeout[{election_ms}ms] should be at least as 5 times as --heartbeat-interval[{heartbeat_ms}ms]"
    )]
    ElectionTimeoutTooShort { election_ms: u64, heartbeat_ms: u64 },
    /// The election timeout exceeds 50 seconds.
    #[error(
        "--election-timeout[{election_ms}ms] is too long, and should be set less than {MAX_ELECTION_MS}ms"
    )]
    ElectionTimeoutTooLong { election_ms: u64 },
    /// A compaction retention is set, and the mode is empty.
    #[error("undefined auto-compaction-mode")]
    MissingCompactionMode,
    /// The compaction mode is neither `periodic` nor `revision`.
    #[error("unknown auto-compaction-mode {0:?}; expected periodic or revision")]
    UnknownCompactionMode(String),
    /// The compaction retention is neither an integer nor a duration.
    #[error("error parsing CompactionRetention: {0}; expected a whole number, or {DURATION}")]
    InvalidCompactionRetention(#[source] DurationError),
    /// The gate `LeaseCheckpointPersist` is enabled without `LeaseCheckpoint`.
    #[error("enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint")]
    PersistWithoutCheckpoint,

    /// Certificates are required, and no CA is named. The field is the flags' prefix: empty, or `peer-`.
    #[error(
        "--{0}client-cert-auth needs --{0}trusted-ca-file: without it, strangers' certificates would be accepted"
    )]
    CertAuthWithoutCa(&'static str),
    /// Peer certificates are required, and generated.
    #[error(
        "--peer-client-cert-auth has no effect with --peer-auto-tls, so anybody could connect as a peer: give --peer-cert-file and --peer-key-file, or remove --peer-client-cert-auth"
    )]
    PeerCertAuthWithAutoTls,
    /// Certificates are required, but other machines can reach `url`, which cannot check them. `prefix` is that of
    /// the flags: empty, or `peer-`.
    #[error(
        "--{prefix}client-cert-auth is set, but anybody could connect to {url}, which checks no certificates: make \
         it an https URL with --{prefix}cert-file and --{prefix}key-file, or remove --{prefix}client-cert-auth"
    )]
    CertAuthWithoutTls { prefix: &'static str, url: String },
    /// Certificates are required in a place that is not read, and other machines can reach `url`.
    #[error(
        "{place} has no effect, so anybody could connect to {url}: remove it, or set client-cert-auth and \
         trusted-ca-file under {section} in the file"
    )]
    CertAuthIgnored { place: String, section: &'static str, url: String },
    /// The TLS version is neither `TLS1.2` nor `TLS1.3`.
    #[error("unexpected TLS version {0:?} (must be one of: TLS1.2, TLS1.3)")]
    UnknownTlsVersion(String),
    /// The minimum TLS version exceeds the maximum.
    #[error("min version (TLS1.3) is greater than max version (TLS1.2)")]
    EmptyTlsVersionRange,
    /// Cipher suites are set, but apply only to TLS 1.2, which is disabled.
    #[error("cipher suites cannot be configured when only TLS1.3 is enabled")]
    CipherSuitesWithTls13,

    /// `--logger=capnslog`.
    #[error("--logger=capnslog is removed in v3.5")]
    RemovedLogger,
    /// Any other logger than `zap`.
    #[error("unknown logger option {0:?}; expected zap")]
    UnknownLogger(String),
    /// The log format is neither `json` nor `console`.
    #[error("unknown log format: {0}, supported values json, console")]
    UnknownLogFormat(String),
    /// There is no log level of this name.
    #[error("unrecognized level: {0:?}; expected debug, info, warn, error, panic or fatal")]
    UnknownLogLevel(String),
    /// `--log-outputs` is empty.
    #[error("open sink \"\": open : no such file or directory")]
    NoLogOutput,
    /// `default` is one of several log outputs.
    #[error("multi logoutput for \"default\" is not supported yet")]
    DefaultWithOtherLogOutputs,
    /// `systemd/journal` is one of these log outputs.
    #[error(
        "running with systemd/journal but other '--log-outputs' values ([{}]) are configured with 'default'; \
         override 'default' value with something else",
        .0.iter().map(|name| format!("{name:?}")).collect::<Vec<_>>().join(" ")
    )]
    JournalWithOtherLogOutputs(Vec<String>),
    /// Log rotation is enabled, and the outputs do not have exactly one file.
    #[error("--log-outputs requires a single file path when --log-rotate-config-json is defined")]
    RotationWithoutSingleFile,
    /// `--log-rotation-config-json` is not JSON.
    #[error("improperly formatted log rotation config: {0}")]
    MalformedRotation(#[source] serde_json::Error),
    /// `--log-rotation-config-json` has a value of the wrong type.
    #[error("invalid log rotation config: {0}")]
    InvalidRotation(#[source] serde_json::Error),
    /// The tracing sampling rate is negative.
    #[error("{INVALID_TRACING}: (tracing sampling rate must be positive)")]
    SamplingRateNegative(i64),
    /// The tracing sampling rate exceeds one million.
    #[error("{INVALID_TRACING}: (tracing sampling rate must be less than 1000000)")]
    SamplingRateTooHigh(i64),
    /// The collector's address is a gRPC target of an unsupported kind.
    #[error("--distributed-tracing-address must be HOST:PORT, dns:///HOST:PORT or unix:///PATH")]
    TracingTarget,
    /// `--auto-defrag-free-percent` is 100 or more, which no database can reach.
    #[error("--auto-defrag-free-percent must be from 0 to 99, not {0}")]
    AutoDefragPercent(u64),
    /// `--auto-defrag-free-megabytes` is set, and `--auto-defrag-free-percent` is not.
    #[error("--auto-defrag-free-megabytes is set, but has no effect without --auto-defrag-free-percent")]
    AutoDefragWithoutPercent,
    /// No data directory is set, the default one has no log, and a directory beside it has one.
    #[error(
        "data-dir is not set, and {found} holds a member's data: set data-dir to {found} to serve them, or to {default} \
         to start empty"
    )]
    EmptyBesideData { default: PathBuf, found: PathBuf },
    /// `--container-defaults` has this client TLS flag, and no `--listen-client-urls`.
    #[error(
        "--{0} is set, but --container-defaults would serve plain HTTP on all addresses; set ETCD_LISTEN_CLIENT_URLS, \
         such as to https://0.0.0.0:2379, and ETCD_ADVERTISE_CLIENT_URLS"
    )]
    ContainerTlsWithoutUrl(&'static str),
}

/// The end of the message about an invalid value of `flag`.
fn expected(flag: &Flag) -> String {
    format!("; expected {}. {}", flag.kind.form(), flag.help)
}

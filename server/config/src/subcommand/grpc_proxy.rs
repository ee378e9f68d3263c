//! `etcd grpc-proxy start`.

use crate::{
    error::ConfigError,
    flag::{Effect::Never, Flag, Kind::*, flag},
    listen::streams,
    security::{check_versions, version},
    settings::Settings,
};
use oxetcd_proxy::{Limits, Srv, grpc::Options};
use oxetcd_tls::{TlsError, TlsOptions, certificate_name};
use std::path::PathBuf;

pub(super) const GRPC_PROXY: &[Flag] = &[
    flag(
        "advertise-client-url",
        Text,
        "127.0.0.1:23790",
        "Address of the proxy that is advertised to clients.",
    ),
    flag("auto-tls", Bool, "false", "Generate a self-signed certificate at startup."),
    flag("cacert", Text, "", "CA certificates used to verify the members."),
    flag("cert", Text, "", "Client certificate for connections to the members."),
    flag("cert-file", Text, "", "Server certificate for client connections."),
    flag("client-crl-file", Text, "", "Certificate revocation list for client certificates."),
    flag("data-dir", Text, "default.proxy", "Directory for self-signed certificates."),
    flag("debug", Bool, "false", "Log at debug level."),
    flag("dial-keepalive-time", Duration, "0s", "Idle time before a member is pinged; 0s disables it."),
    flag("dial-keepalive-timeout", Duration, "20s", "Timeout of a keepalive ping to a member."),
    flag("discovery-srv", Text, "", "DNS domain whose SRV records list the members."),
    flag("discovery-srv-name", Text, "", "Suffix of the service name in SRV lookups."),
    flag("enable-pprof", Bool, "false", "Serve Go runtime profiles over HTTP.")
        .with_effect(Never("there is no Go runtime to profile")),
    flag("endpoints", List, "127.0.0.1:2379", "Client addresses of the members."),
    flag(
        "endpoints-auto-sync-interval",
        Duration,
        "0s",
        "Interval of member list refreshes; 0s disables them.",
    ),
    flag("experimental-enable-grpc-logging", Bool, "false", "Log all requests and responses."),
    flag(
        "experimental-leasing-prefix",
        Text,
        "",
        "Cache keys in the proxy, recording their ownership under this prefix; all writers must use the same prefix.",
    ),
    flag(
        "experimental-serializable-ordering",
        Bool,
        "false",
        "Never serve a read at an older revision than an earlier read.",
    ),
    flag("grpc-keepalive-interval", Duration, "2h0m0s", "Idle time before a client is pinged."),
    flag("grpc-keepalive-min-time", Duration, "5s", "Minimum interval between a client's pings.")
        .with_effect(Never("every ping is answered, and no client is disconnected for sending them")),
    flag("grpc-keepalive-timeout", Duration, "20s", "Timeout of a keepalive ping to a client."),
    flag("insecure-discovery", Bool, "false", "Accept SRV records of members without TLS."),
    flag("insecure-skip-tls-verify", Bool, "false", "Do not verify member certificates; for tests only."),
    flag("key", Text, "", "Private key of --cert."),
    flag("key-file", Text, "", "Private key of --cert-file."),
    flag("listen-addr", Text, "127.0.0.1:23790", "Address to listen on."),
    flag("listen-cipher-suites", List, "", "TLS cipher suites allowed for client connections."),
    flag("max-concurrent-streams", Uint32, "4294967295", "Maximum concurrent streams per client connection."),
    flag("max-recv-bytes", Int, "2147483647", "Maximum size of a response from a member, in bytes."),
    flag("max-send-bytes", Int, "1572864", "Maximum size of a request to a member, in bytes."),
    flag("metrics-addr", Text, "", "Additional listen address for /metrics."),
    flag("namespace", Text, "", "Prefix added to all keys."),
    flag("permit-without-stream", Bool, "false", "Ping members even when no request is in flight.")
        .with_effect(Never("idle connections are not pinged; a dead one is replaced at the next request")),
    flag("resolver-prefix", Text, "", "Key prefix under which the proxy registers its address."),
    flag("resolver-ttl", Int, "0", "TTL of that registration, in seconds."),
    flag("self-signed-cert-validity", Uint, "1", "Validity of self-signed certificates, in years."),
    flag("tls-max-version", Text, "", "Maximum TLS version."),
    flag("tls-min-version", Text, "TLS1.2", "Minimum TLS version."),
    flag("trusted-ca-file", Text, "", "CA certificates used to verify clients."),
];

/// Why the proxy's flags are invalid. The messages are etcd's.
#[derive(Debug, thiserror::Error)]
pub(super) enum OptionsError {
    #[error("invalid resolver-ttl {0}")]
    ResolverTtl(i64),
    #[error("invalid resolver-prefix \"\"")]
    MissingResolverPrefix,
    #[error("invalid advertise-client-url \"\"")]
    MissingAdvertiseUrl,
    #[error("cert has non empty Common Name ({name}): {}", .file.display())]
    CommonName { name: String, file: PathBuf },
    #[error("{flag} is invalid: {source}")]
    TlsVersion { flag: &'static str, source: ConfigError },
    #[error("selfSignedCertValidity is invalid,it should be greater than 0")]
    ZeroCertValidity,
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Validates the flags and builds the proxy's options.
pub(super) fn options(settings: &Settings) -> Result<Options, OptionsError> {
    let prefix = settings.text("resolver-prefix");
    let ttl_s = settings.int("resolver-ttl");
    match (prefix.is_empty(), ttl_s) {
        (false, ..1) => return Err(OptionsError::ResolverTtl(ttl_s)),
        (true, 1..) => return Err(OptionsError::MissingResolverPrefix),
        (false, _) if settings.text("advertise-client-url").is_empty() => {
            return Err(OptionsError::MissingAdvertiseUrl);
        }
        _ => {}
    }
    let size =
        |name: &str| usize::try_from(settings.int(name)).ok().filter(|size| *size > 0).unwrap_or(usize::MAX);
    let text = |name: &str| settings.text(name).to_owned();
    let clients_tls = clients_tls(settings)?;
    let auto = settings.bool("auto-tls") && !has_tls_files(settings);
    Ok(Options {
        listen: text("listen-addr"),
        metrics: Some(text("metrics-addr")).filter(|address| !address.is_empty()),
        advertise: text("advertise-client-url"),
        endpoints: settings.list("endpoints").to_vec(),
        srv: Srv { domain: text("discovery-srv"), name: text("discovery-srv-name") },
        insecure_discovery: settings.bool("insecure-discovery"),
        auto_sync: Some(settings.duration("endpoints-auto-sync-interval").wait())
            .filter(|interval| !interval.is_zero()),
        keep_alive_time: Some(settings.duration("dial-keepalive-time").wait()).filter(|time| !time.is_zero()),
        keep_alive_timeout: settings.duration("dial-keepalive-timeout").wait(),
        max_send_bytes: size("max-send-bytes"),
        max_receive_bytes: size("max-recv-bytes"),
        members_tls: members_tls(settings)?,
        clients_tls,
        self_signed: auto.then(|| (fixtures(settings), settings.uint("self-signed-cert-validity"))),
        namespace: text("namespace"),
        leasing_prefix: Some(text("experimental-leasing-prefix")).filter(|prefix| !prefix.is_empty()),
        ordered: settings.bool("experimental-serializable-ordering"),
        register: (!prefix.is_empty()).then(|| (prefix.to_owned(), ttl_s)),
        log_calls: settings.bool("experimental-enable-grpc-logging"),
        limits: Limits {
            max_concurrent_streams: streams(settings.uint("max-concurrent-streams")),
            keepalive_interval: settings.duration("grpc-keepalive-interval").wait(),
            keepalive_timeout: settings.duration("grpc-keepalive-timeout").wait(),
        },
    })
}

fn fixtures(settings: &Settings) -> PathBuf {
    PathBuf::from(settings.text("data-dir")).join("fixtures").join("proxy")
}

/// TLS for connections to members.
fn members_tls(settings: &Settings) -> Result<Option<TlsOptions>, OptionsError> {
    let options = TlsOptions {
        cert_file: settings.path("cert"),
        key_file: settings.path("key"),
        trusted_ca_file: settings.path("cacert"),
        insecure_skip_verify: settings.bool("insecure-skip-tls-verify"),
        ..TlsOptions::default()
    };
    if let Some(file) = &options.cert_file {
        // Members would authenticate every client of the proxy as that user.
        if let Some(name) = certificate_name(file)? {
            return Err(OptionsError::CommonName { name, file: file.clone() });
        }
    }
    let nothing = options == TlsOptions::default();
    Ok((!nothing).then_some(options))
}

/// TLS for client connections.
fn clients_tls(settings: &Settings) -> Result<Option<TlsOptions>, OptionsError> {
    let version =
        |flag| version(settings.text(flag)).map_err(|source| OptionsError::TlsVersion { flag, source });
    let min_version = version("tls-min-version")?;
    let max_version = version("tls-max-version")?;
    let cipher_suites: Vec<String> =
        settings.list("listen-cipher-suites").iter().filter(|suite| !suite.is_empty()).cloned().collect();
    check_versions(min_version, max_version, &cipher_suites)?;
    oxetcd_tls::check_cipher_suites(&cipher_suites)?;
    if settings.bool("auto-tls") && settings.uint("self-signed-cert-validity") == 0 {
        return Err(OptionsError::ZeroCertValidity);
    }
    let options = TlsOptions {
        cert_file: settings.path("cert-file"),
        key_file: settings.path("key-file"),
        trusted_ca_file: settings.path("trusted-ca-file"),
        crl_file: settings.path("client-crl-file"),
        cipher_suites,
        min_version: min_version.unwrap_or_default(),
        max_version,
        ..TlsOptions::default()
    };
    Ok((has_tls_files(settings) || settings.bool("auto-tls")).then_some(options))
}

/// Whether any TLS file for client connections is set, which disables `--auto-tls`.
fn has_tls_files(settings: &Settings) -> bool {
    ["cert-file", "key-file", "trusted-ca-file"].iter().any(|name| settings.path(name).is_some())
}

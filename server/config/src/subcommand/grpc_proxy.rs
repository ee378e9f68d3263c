//! `etcd grpc-proxy start`.

use crate::{
    error::ConfigError,
    flag::Effect::Never,
    flags,
    listen::streams,
    security::{check_versions, version},
    setting::Setting,
    settings::Settings,
};
use oxetcd_proxy::{Limits, Srv, grpc::Options};
use oxetcd_tls::{TlsError, TlsOptions, certificate_name};
use std::path::PathBuf;

flags! {
    pub(super) GRPC_PROXY_FLAGS:
    /// Address of the proxy that is advertised to clients.
    ADVERTISE_CLIENT_URL: Text = "advertise-client-url", "127.0.0.1:23790";
    /// Generate a self-signed certificate at startup.
    AUTO_TLS: Bool = "auto-tls", "false";
    /// CA certificates used to verify the members.
    CACERT: Text = "cacert", "";
    /// Client certificate for connections to the members.
    CERT: Text = "cert", "";
    /// Server certificate for client connections.
    CERT_FILE: Text = "cert-file", "";
    /// Certificate revocation list for client certificates.
    CLIENT_CRL_FILE: Text = "client-crl-file", "";
    /// Directory for self-signed certificates.
    DATA_DIR: Text = "data-dir", "default.proxy";
    /// Log at debug level.
    DEBUG: Bool = "debug", "false";
    /// Idle time before a member is pinged; 0s disables it.
    DIAL_KEEPALIVE_TIME: Duration = "dial-keepalive-time", "0s";
    /// Timeout of a keepalive ping to a member.
    DIAL_KEEPALIVE_TIMEOUT: Duration = "dial-keepalive-timeout", "20s";
    /// DNS domain whose SRV records list the members.
    DISCOVERY_SRV: Text = "discovery-srv", "";
    /// Suffix of the service name in SRV lookups.
    DISCOVERY_SRV_NAME: Text = "discovery-srv-name", "";
    /// Serve Go runtime profiles over HTTP.
    ENABLE_PPROF: Bool = "enable-pprof", "false", with_effect(Never("there is no Go runtime to profile"));
    /// Client addresses of the members.
    ENDPOINTS: List = "endpoints", "127.0.0.1:2379";
    /// Interval of member list refreshes; 0s disables them.
    ENDPOINTS_AUTO_SYNC_INTERVAL: Duration = "endpoints-auto-sync-interval", "0s";
    /// Log all requests and responses.
    EXPERIMENTAL_ENABLE_GRPC_LOGGING: Bool = "experimental-enable-grpc-logging", "false";
    /// Cache keys in the proxy, recording their ownership under this prefix; all writers must use the same
    /// prefix.
    EXPERIMENTAL_LEASING_PREFIX: Text = "experimental-leasing-prefix", "";
    /// Never serve a read at an older revision than an earlier read.
    EXPERIMENTAL_SERIALIZABLE_ORDERING: Bool = "experimental-serializable-ordering", "false";
    /// Idle time before a client is pinged.
    GRPC_KEEPALIVE_INTERVAL: Duration = "grpc-keepalive-interval", "2h0m0s";
    /// Minimum interval between a client's pings.
    GRPC_KEEPALIVE_MIN_TIME: Duration = "grpc-keepalive-min-time", "5s",
        with_effect(Never("every ping is answered, and no client is disconnected for sending them"));
    /// Timeout of a keepalive ping to a client.
    GRPC_KEEPALIVE_TIMEOUT: Duration = "grpc-keepalive-timeout", "20s";
    /// Accept SRV records of members without TLS.
    INSECURE_DISCOVERY: Bool = "insecure-discovery", "false";
    /// Do not verify member certificates; for tests only.
    INSECURE_SKIP_TLS_VERIFY: Bool = "insecure-skip-tls-verify", "false";
    /// Private key of --cert.
    KEY: Text = "key", "";
    /// Private key of --cert-file.
    KEY_FILE: Text = "key-file", "";
    /// Address to listen on.
    LISTEN_ADDR: Text = "listen-addr", "127.0.0.1:23790";
    /// TLS cipher suites allowed for client connections.
    LISTEN_CIPHER_SUITES: List = "listen-cipher-suites", "";
    /// Maximum concurrent streams per client connection.
    MAX_CONCURRENT_STREAMS: Uint32 = "max-concurrent-streams", "4294967295";
    /// Maximum size of a response from a member, in bytes.
    MAX_RECV_BYTES: Int = "max-recv-bytes", "2147483647";
    /// Maximum size of a request to a member, in bytes.
    MAX_SEND_BYTES: Int = "max-send-bytes", "1572864";
    /// Additional listen address for /metrics.
    METRICS_ADDR: Text = "metrics-addr", "";
    /// Prefix added to all keys.
    NAMESPACE: Text = "namespace", "";
    /// Ping members even when no request is in flight.
    PERMIT_WITHOUT_STREAM: Bool = "permit-without-stream", "false",
        with_effect(Never("idle connections are not pinged; a dead one is replaced at the next request"));
    /// Key prefix under which the proxy registers its address.
    RESOLVER_PREFIX: Text = "resolver-prefix", "";
    /// TTL of that registration, in seconds.
    RESOLVER_TTL: Int = "resolver-ttl", "0";
    /// Validity of self-signed certificates, in years.
    SELF_SIGNED_CERT_VALIDITY: Uint = "self-signed-cert-validity", "1";
    /// Maximum TLS version.
    TLS_MAX_VERSION: Text = "tls-max-version", "";
    /// Minimum TLS version.
    TLS_MIN_VERSION: Text = "tls-min-version", "TLS1.2";
    /// CA certificates used to verify clients.
    TRUSTED_CA_FILE: Text = "trusted-ca-file", "";
}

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
    let prefix = settings.get(&RESOLVER_PREFIX);
    let ttl_s = settings.get(&RESOLVER_TTL);
    match (prefix.is_empty(), ttl_s) {
        (false, ..1) => return Err(OptionsError::ResolverTtl(ttl_s)),
        (true, 1..) => return Err(OptionsError::MissingResolverPrefix),
        (false, _) if settings.get(&ADVERTISE_CLIENT_URL).is_empty() => {
            return Err(OptionsError::MissingAdvertiseUrl);
        }
        _ => {}
    }
    let size = |setting| {
        usize::try_from(settings.get::<i64>(setting)).ok().filter(|size| *size > 0).unwrap_or(usize::MAX)
    };
    let clients_tls = clients_tls(settings)?;
    let auto = settings.get(&AUTO_TLS) && !has_tls_files(settings);
    Ok(Options {
        listen: settings.get(&LISTEN_ADDR),
        metrics: Some(settings.get(&METRICS_ADDR)).filter(|address| !address.is_empty()),
        advertise: settings.get(&ADVERTISE_CLIENT_URL),
        endpoints: settings.get(&ENDPOINTS),
        srv: Srv { domain: settings.get(&DISCOVERY_SRV), name: settings.get(&DISCOVERY_SRV_NAME) },
        insecure_discovery: settings.get(&INSECURE_DISCOVERY),
        auto_sync: Some(settings.get(&ENDPOINTS_AUTO_SYNC_INTERVAL).wait())
            .filter(|interval| !interval.is_zero()),
        keep_alive_time: Some(settings.get(&DIAL_KEEPALIVE_TIME).wait()).filter(|time| !time.is_zero()),
        keep_alive_timeout: settings.get(&DIAL_KEEPALIVE_TIMEOUT).wait(),
        max_send_bytes: size(&MAX_SEND_BYTES),
        max_receive_bytes: size(&MAX_RECV_BYTES),
        members_tls: members_tls(settings)?,
        clients_tls,
        self_signed: auto.then(|| (fixtures(settings), settings.get(&SELF_SIGNED_CERT_VALIDITY))),
        namespace: settings.get(&NAMESPACE),
        leasing_prefix: Some(settings.get(&EXPERIMENTAL_LEASING_PREFIX)).filter(|prefix| !prefix.is_empty()),
        ordered: settings.get(&EXPERIMENTAL_SERIALIZABLE_ORDERING),
        register: (!prefix.is_empty()).then_some((prefix, ttl_s)),
        log_calls: settings.get(&EXPERIMENTAL_ENABLE_GRPC_LOGGING),
        limits: Limits {
            max_concurrent_streams: streams(settings.get(&MAX_CONCURRENT_STREAMS)),
            keepalive_interval: settings.get(&GRPC_KEEPALIVE_INTERVAL).wait(),
            keepalive_timeout: settings.get(&GRPC_KEEPALIVE_TIMEOUT).wait(),
        },
    })
}

fn fixtures(settings: &Settings) -> PathBuf {
    PathBuf::from(settings.get(&DATA_DIR)).join("fixtures").join("proxy")
}

/// TLS for connections to members.
fn members_tls(settings: &Settings) -> Result<Option<TlsOptions>, OptionsError> {
    let options = TlsOptions {
        cert_file: settings.path(&CERT),
        key_file: settings.path(&KEY),
        trusted_ca_file: settings.path(&CACERT),
        insecure_skip_verify: settings.get(&INSECURE_SKIP_TLS_VERIFY),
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
    let version = |setting: &Setting<String>| {
        version(&settings.get(setting))
            .map_err(|source| OptionsError::TlsVersion { flag: setting.flag.name, source })
    };
    let min_version = version(&TLS_MIN_VERSION)?;
    let max_version = version(&TLS_MAX_VERSION)?;
    let cipher_suites: Vec<String> =
        settings.get(&LISTEN_CIPHER_SUITES).iter().filter(|suite| !suite.is_empty()).cloned().collect();
    check_versions(min_version, max_version, &cipher_suites)?;
    oxetcd_tls::check_cipher_suites(&cipher_suites)?;
    if settings.get(&AUTO_TLS) && settings.get(&SELF_SIGNED_CERT_VALIDITY) == 0 {
        return Err(OptionsError::ZeroCertValidity);
    }
    let options = TlsOptions {
        cert_file: settings.path(&CERT_FILE),
        key_file: settings.path(&KEY_FILE),
        trusted_ca_file: settings.path(&TRUSTED_CA_FILE),
        crl_file: settings.path(&CLIENT_CRL_FILE),
        cipher_suites,
        min_version: min_version.unwrap_or_default(),
        max_version,
        ..TlsOptions::default()
    };
    Ok((has_tls_files(settings) || settings.get(&AUTO_TLS)).then_some(options))
}

/// Whether any TLS file for client connections is set, which disables `--auto-tls`.
fn has_tls_files(settings: &Settings) -> bool {
    [CERT_FILE, KEY_FILE, TRUSTED_CA_FILE].iter().any(|setting| settings.path(setting).is_some())
}

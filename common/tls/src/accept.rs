//! The server side of TLS.

use crate::{
    TlsError, TlsOptions,
    error::display_path,
    load,
    load::Source,
    messages,
    reload::Reloading,
    rules::{Revocation, Rules},
    suites::{provider, versions},
    verify::{ClientVerifier, Validator},
    x509::{Certificate, HostnameError, Purpose, matches},
};
use rustls::{
    ServerConfig,
    server::{Acceptor, NoServerSessionStorage},
};
use std::{fmt, io, net::IpAddr, path::Path, pin::Pin, sync::Arc, time::Duration};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_rustls::{LazyConfigAcceptor, server::TlsStream};

/// How long, and for how many bytes, a rejected connection is drained: closing a socket with unread data
/// resets it, and the alert that was sent would be lost.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const DRAIN_BYTES: u64 = 64 << 10;

/// Timeout of a reverse DNS lookup.
const REVERSE_DNS_TIMEOUT: Duration = Duration::from_secs(2);

/// A reverse DNS lookup.
pub type NamesOf = Box<dyn Fn(IpAddr) -> Pin<Box<dyn Future<Output = Vec<String>> + Send>> + Send + Sync>;

/// Accepts TLS connections.
#[derive(Clone)]
pub struct ServerTls {
    rules: Option<Arc<Rules>>,
    names_of: Option<Arc<NamesOf>>,
    config: Arc<Reloading<ServerConfig>>,
    check_address: bool,
    cn_is_user: bool,
    offers_alpn: bool,
}

/// The client's identity according to its certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// The subject's common name, if it has one and [`TlsOptions::client_cert_auth`] is set. Only then does
    /// etcd use it as a user name.
    pub common_name: Option<String>,
    /// The client's verified certificate, if it has presented one.
    pub certificate: Option<ClientCertificate>,
}

/// The names in a client's certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientCertificate {
    common_name: String,
    hosts: Vec<String>,
    allows_server_auth: bool,
}

impl ClientCertificate {
    /// Reads the first certificate of a PEM file.
    ///
    /// # Errors
    /// When the file cannot be read or holds something else.
    pub fn read(path: &Path) -> Result<Self, TlsError> {
        Ok(ClientCertificate::of(load::chain(Source::File(path))?.0))
    }

    fn of(certificate: Certificate) -> Self {
        let allows_server_auth = certificate.extensions.allow(Purpose::Server);
        let names = certificate.extensions.alt_names;
        let addresses = names.addresses.iter().map(|address| address.to_canonical().to_string());
        ClientCertificate {
            common_name: certificate.common_name,
            hosts: addresses.chain(names.dns).collect(),
            allows_server_auth,
        }
    }

    /// The subject's common name, even if it does not count as a user name.
    pub fn common_name(&self) -> Option<&str> {
        Some(&*self.common_name).filter(|name| !name.is_empty())
    }

    /// Whether it has a host name or an IP address among its alternative names.
    pub fn names_any_host(&self) -> bool {
        !self.hosts.is_empty()
    }

    /// Whether no server could present it, because it names no host or its extended key usage forbids that.
    pub fn is_client_only(&self) -> bool {
        self.hosts.is_empty() || !self.allows_server_auth
    }

    /// Whether an alternative name matches this host name or IP address.
    pub fn names_host(&self, host: &str) -> bool {
        let address = host.parse::<IpAddr>().map(|address| address.to_canonical().to_string());
        self.hosts.iter().any(|name| matches(name, address.as_deref().unwrap_or(host)))
    }
}

/// An established connection.
pub struct Accepted<S> {
    /// The decrypted stream.
    pub stream: TlsStream<S>,
    /// The client's identity.
    pub identity: Identity,
    /// Resolves once [`ServerTls::announce_revocations`] has found the client's certificate revoked. `None`
    /// without a revocation list.
    pub revocation: Option<Revocation>,
}

/// A failed handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected {
    /// The error message, as Go words it.
    pub error: String,
    /// The kind of the error, if it has a remedy of its own.
    pub rejection: Option<crate::Rejection>,
    /// The SNI server name; empty if none was received.
    pub server_name: String,
    /// Whether the client closed the connection.
    pub is_eof: bool,
}

impl ServerTls {
    /// Loads the certificate files.
    ///
    /// # Errors
    /// When a file or an option is invalid.
    pub fn new(options: TlsOptions) -> Result<ServerTls, TlsError> {
        check(&options)?;
        if let (Some(cert), Some(key)) = (&options.client_cert_file, &options.client_key_file) {
            load::pair(Source::File(cert), Source::File(key), &*provider(&options)?)?;
        }
        let files = [&options.cert_file, &options.key_file, &options.trusted_ca_file];
        let files = files.into_iter().flatten().cloned().collect();
        let check_address = options.check_caller_address;
        let cn_is_user = options.client_cert_auth;
        let rules = options.asks_callers().then(|| Rules::load(&options)).transpose()?.map(Arc::new);
        let shared = rules.clone();
        let config = Arc::new(Reloading::new(files, Box::new(move || config(&options, shared.clone())))?);
        Ok(ServerTls { rules, names_of: None, config, check_address, cn_is_user, offers_alpn: true })
    }

    /// Adds a reverse DNS lookup to [`TlsOptions::check_caller_address`]. Without it, a wildcard certificate
    /// such as `*.example.org` matches no address.
    #[must_use]
    pub fn with_names(self, names_of: NamesOf) -> ServerTls {
        ServerTls { names_of: Some(Arc::new(names_of)), ..self }
    }

    /// An acceptor that shares these certificates and rules, with another
    /// [`TlsOptions::check_caller_address`] and without [`ServerTls::with_names`].
    #[must_use]
    pub fn with_address_check(&self, check_address: bool) -> ServerTls {
        ServerTls { names_of: None, check_address, ..self.clone() }
    }

    /// A copy of this acceptor that offers no ALPN protocol, so that clients fall back to HTTP/1.1 if they
    /// can.
    #[must_use]
    pub fn without_alpn(&self) -> ServerTls {
        ServerTls { offers_alpn: false, ..self.clone() }
    }

    /// Whether there is a revocation list.
    pub fn has_revocation_list(&self) -> bool {
        self.rules.as_ref().is_some_and(|rules| rules.has_revocation_list())
    }

    /// Reloads a changed revocation list, and tells the connections whose certificates are on it.
    pub fn announce_revocations(&self) {
        self.rules.iter().for_each(|rules| rules.announce_revocations());
    }

    /// Performs the handshake, without a timeout. `from` is the client's IP address, if it has one.
    ///
    /// # Errors
    /// When either side rejects the other's certificate, or the client does not speak a supported TLS
    /// version.
    pub async fn accept<S>(&self, stream: S, from: Option<IpAddr>) -> Result<Accepted<S>, Rejected>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let rejected = |error: io::Error, server_name: &str| Rejected {
            error: messages::of(&error),
            rejection: crate::Rejection::of(&error),
            server_name: server_name.to_owned(),
            is_eof: error.kind() == io::ErrorKind::UnexpectedEof,
        };
        let handshake = LazyConfigAcceptor::new(Acceptor::default(), stream).await;
        let handshake = handshake.map_err(|error| rejected(error, ""))?;
        let server_name = handshake.client_hello().server_name().unwrap_or("").to_owned();
        let mut config = self.config.get();
        if !self.offers_alpn {
            Arc::make_mut(&mut config).alpn_protocols.clear();
        }
        let stream = match handshake.into_stream(config).into_fallible().await {
            Ok(stream) => stream,
            Err((error, stream)) => {
                drain(stream).await;
                return Err(rejected(error, &server_name));
            }
        };
        let peer_cert = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let refused = |error: &dyn fmt::Display| Rejected {
            error: error.to_string(),
            rejection: None,
            server_name: server_name.clone(),
            is_eof: false,
        };
        let peer_cert = peer_cert.map(|der| Certificate::parse(der)).transpose();
        let peer_cert = peer_cert.map_err(|error| refused(&error))?;
        if let (true, Some(peer_cert), Some(from)) = (self.check_address, &peer_cert, from) {
            verify_address(peer_cert, from, self.names_of.as_deref())
                .await
                .map_err(|error| refused(&error))?;
        }
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let revocation = self.rules.as_ref().and_then(|rules| rules.revocation_of(chain));
        let certificate = peer_cert.map(ClientCertificate::of);
        let user = certificate.as_ref().and_then(ClientCertificate::common_name).filter(|_| self.cn_is_user);
        let identity = Identity { common_name: user.map(str::to_owned), certificate };
        Ok(Accepted { stream, identity, revocation })
    }
}

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerTls").finish_non_exhaustive()
    }
}

/// Validates the options without reading any file.
fn check(options: &TlsOptions) -> Result<(), TlsError> {
    if options.cert_file.is_none() || options.key_file.is_none() {
        return Err(TlsError::half_pair(&options.cert_file, &options.key_file));
    }
    if options.client_cert_file.is_some() != options.client_key_file.is_some() {
        let key = display_path(&options.client_key_file);
        let cert = display_path(&options.client_cert_file);
        return Err(TlsError::HalfClientPair { key, cert });
    }
    if !options.allowed_cns.is_empty() && !options.allowed_hostnames.is_empty() {
        let cns = options.allowed_cns.clone();
        let hostnames = options.allowed_hostnames.clone();
        return Err(TlsError::TwoRules { cns, hostnames });
    }
    Ok(())
}

/// Clients must present a certificate if there are `rules` for them.
fn config(options: &TlsOptions, rules: Option<Arc<Rules>>) -> Result<ServerConfig, TlsError> {
    let settings = |error: &dyn fmt::Display| TlsError::Settings(error.to_string());
    let (Some(cert), Some(key)) = (&options.cert_file, &options.key_file) else {
        return Err(TlsError::Settings("there is no certificate".to_owned()));
    };
    let provider = provider(options)?;
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&versions(options)).map_err(|error| settings(&error))?;
    let builder = if let Some(rules) = rules {
        let trusted = match &options.trusted_ca_file {
            Some(path) => load::authorities(Source::File(path))?,
            None => load::system_authorities(),
        };
        let validator = Validator::new(provider.clone(), Some(trusted), rules);
        builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(validator)))
    } else {
        builder.with_no_client_auth()
    };
    let mut config =
        builder.with_cert_resolver(Arc::new(load::pair(Source::File(cert), Source::File(key), &provider)?));
    // h2 for gRPC, HTTP/1.1 for other clients.
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    // A resumed session skips verification, so it would admit a certificate that was revoked since.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Drains a rejected connection, so that the client receives the alert.
async fn drain<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S) {
    let drained = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut stream.take(DRAIN_BYTES), &mut tokio::io::sink()).await
    };
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, drained).await;
}

/// Why a client certificate does not match the client's IP address.
#[derive(Debug, thiserror::Error)]
enum AddressError {
    #[error("x509: {0}")]
    Ip(#[source] HostnameError),
    #[error("tls: \"{address}\" does not match any of DNSNames {names:?}")]
    Dns { address: IpAddr, names: Vec<String> },
}

/// Checks that a certificate names the client's IP address, directly or through forward or reverse DNS.
async fn verify_address(
    peer_cert: &Certificate,
    from: IpAddr,
    names_of: Option<&NamesOf>,
) -> Result<(), AddressError> {
    let names = &peer_cert.extensions.alt_names;
    let from = from.to_canonical();
    match peer_cert.verify_hostname(&from.to_string()) {
        Ok(()) => return Ok(()),
        Err(_) if names.dns.is_empty() && names.addresses.is_empty() => return Ok(()),
        Err(error) if names.dns.is_empty() => return Err(AddressError::Ip(error)),
        Err(_) => {}
    }
    // All at once, so that a name which does not resolve delays no other.
    let mut matches = tokio::task::JoinSet::new();
    for name in names.dns.iter().filter(|name| !name.is_empty() && !name.starts_with("*.")) {
        let lookup = oxetcd_dns::resolve(name);
        matches.spawn(async move {
            lookup.await.is_ok_and(|found| found.iter().any(|ip| ip.to_canonical() == from))
        });
    }
    if let Some(names_of) = names_of {
        let lookup = tokio::time::timeout(REVERSE_DNS_TIMEOUT, names_of(from));
        let names = names.dns.clone();
        let is_covered = move |reverse: &String| names.iter().any(|name| covers(name, reverse));
        matches.spawn(async { lookup.await.unwrap_or_default().iter().any(is_covered) });
    }
    while let Some(is_match) = matches.join_next().await {
        if is_match.unwrap_or(false) {
            return Ok(());
        }
    }
    Err(AddressError::Dns { address: from, names: names.dns.clone() })
}

/// etcd's rule for the reverse name of a peer: unlike in TLS, case matters, and `*` stands for any number of
/// labels.
fn covers(name: &str, reverse: &str) -> bool {
    let reverse = reverse.strip_suffix('.').unwrap_or(reverse);
    if name.starts_with("*.") { reverse.ends_with(&name[1..]) } else { name == reverse }
}

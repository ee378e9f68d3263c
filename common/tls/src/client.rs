//! The client side of TLS.

use crate::{
    Expiry, TlsError, TlsOptions, TlsPem,
    load::{self, Source},
    messages,
    reload::Reloading,
    rules::Rules,
    suites::{provider, versions},
    verify::{NameCheck, ServerVerifier, Validator},
    x509::{Certificate, end_point},
};
use rustls::{ClientConfig, client::Resumption, pki_types::ServerName};
use std::{
    fmt, io,
    net::Ipv4Addr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::{TlsConnector, client::TlsStream};

/// The application protocol of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC: offers `h2` by ALPN.
    Grpc,
    /// HTTP/1.1, without ALPN: etcd advertises only `h2`, and serves HTTP/1.1 to clients that offer nothing.
    Http1,
}

/// Opens TLS connections.
pub struct ClientTls {
    config: Reloading<(ClientConfig, Arc<Validator>)>,
    server_name: Option<String>,
    names: NameCheck,
}

impl ClientTls {
    /// Loads the certificate files.
    ///
    /// # Errors
    /// When a file or an option is invalid.
    pub fn new(options: TlsOptions, protocol: Protocol) -> Result<ClientTls, TlsError> {
        ClientTls::with_pem(TlsPem::default(), options, protocol)
    }

    /// As [`ClientTls::new`], but each part of `pem` replaces the corresponding file of `options`.
    ///
    /// # Errors
    /// When a part of `pem`, a file or an option is invalid.
    pub fn with_pem(pem: TlsPem, options: TlsOptions, protocol: Protocol) -> Result<ClientTls, TlsError> {
        let server_name = options.server_name.clone().filter(|name| !name.is_empty());
        let own = match options.client_cert_file {
            Some(_) => [&options.client_cert_file, &options.client_key_file],
            None => [&options.cert_file, &options.key_file],
        };
        let files = own.into_iter().chain([&options.trusted_ca_file]);
        let files = files.flatten().cloned().collect();
        let rules = Arc::new(Rules::load(&options)?);
        let config =
            Reloading::new(files, Box::new(move || config(&pem, &options, protocol, rules.clone())))?;
        Ok(ClientTls { config, server_name, names: NameCheck::AltNames })
    }

    /// Selects how a server's certificate must match its host name.
    #[must_use]
    pub fn with_name_check(self, names: NameCheck) -> ClientTls {
        ClientTls { names, ..self }
    }

    /// Performs the handshake with `server` (`host` or `host:port`), without a timeout. In TLS 1.3, a
    /// rejection of the client certificate may surface only at the first read.
    ///
    /// # Errors
    /// When either side rejects the other's certificate, or the server does not speak a supported TLS
    /// version. The messages are Go's.
    pub async fn connect<S>(&self, stream: S, server: &str) -> io::Result<ClientStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = self.server_name.as_deref().unwrap_or_else(|| host(server));
        let (mut config, validator) = (*self.config.get()).clone();
        let verifier = ServerVerifier { validator, host: host.to_owned(), names: self.names };
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        // Used only for SNI. An IP address omits SNI, so it stands in for socket paths that are not DNS
        // names.
        let sni = ServerName::try_from(host.to_owned()).unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let connected = TlsConnector::from(Arc::new(config)).connect(sni, stream).await;
        connected.map(ClientStream).map_err(with_go_message)
    }
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientTls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

/// The host of `host:port`, `[v6]:port` or `host`.
fn host(server: &str) -> &str {
    if let Some(rest) = server.strip_prefix('[') {
        return rest.split(']').next().unwrap_or(rest);
    }
    match server.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') => host,
        _ => server,
    }
}

/// Builds the rustls configuration and the certificate validator. Each connection of a
/// [`ClientTls`] makes its own verifier from the validator and its host.
fn config(
    pem: &TlsPem,
    options: &TlsOptions,
    protocol: Protocol,
    rules: Arc<Rules>,
) -> Result<(ClientConfig, Arc<Validator>), TlsError> {
    let provider = provider(options)?;
    let trusted = match Source::of("TlsPem::trusted_ca", &pem.trusted_ca, &options.trusted_ca_file) {
        Some(source) => load::authorities(source)?,
        None if options.insecure_skip_verify => Vec::new(),
        None => load::system_authorities(),
    };
    let builder = ClientConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&versions(options));
    let builder = builder.map_err(|error| TlsError::Settings(error.to_string()))?;
    let validator =
        Validator::new(provider.clone(), (!options.insecure_skip_verify).then_some(trusted), rules);
    let validator = Arc::new(validator);
    let verifier =
        ServerVerifier { validator: validator.clone(), host: String::new(), names: NameCheck::AltNames };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let (cert_file, key_file) = match (&options.client_cert_file, &options.client_key_file) {
        (None, None) => (&options.cert_file, &options.key_file),
        own => own,
    };
    let cert = Source::of("TlsPem::cert", &pem.cert, cert_file);
    let key = Source::of("TlsPem::key", &pem.key, key_file);
    let mut config = match (cert, key) {
        (Some(cert), Some(key)) => {
            builder.with_client_cert_resolver(Arc::new(load::pair(cert, key, &provider)?))
        }
        (None, None) => builder.with_no_client_auth(),
        _ => {
            let [cert, key] = [cert, key].map(|source| source.map(|source| source.name().to_owned()));
            return Err(TlsError::half_pair(&cert, &key));
        }
    };
    if protocol == Protocol::Grpc {
        config.alpn_protocols = vec![b"h2".to_vec()];
    }
    config.resumption = Resumption::disabled();
    Ok((config, validator))
}

// A client connection whose TLS errors have Go's messages.
//
// In TLS 1.3 the client finishes its handshake before the server has verified its certificate. A rejection
// therefore arrives at the first read, and must have the same message as in a handshake.

/// An encrypted connection to a server.
#[derive(Debug)]
pub struct ClientStream<S>(pub(crate) TlsStream<S>);

impl<S> ClientStream<S> {
    /// The channel binding `tls-server-end-point` of RFC 5929: the server's certificate, hashed with the
    /// digest of its signature. `None` if that has no digest.
    pub fn server_end_point(&self) -> Option<Vec<u8>> {
        end_point::hash(self.0.get_ref().1.peer_certificates()?.first()?)
    }

    /// The certificates that the server presented, its own first.
    pub fn server_expiries(&self) -> Vec<Expiry> {
        let chain = self.0.get_ref().1.peer_certificates().unwrap_or_default();
        chain.iter().filter_map(|der| Certificate::parse(der).ok()).map(Expiry::of).collect()
    }
}

/// Replaces a TLS error's message by Go's.
fn with_go_message(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), messages::WithGoMessage(error))
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for ClientStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer).map_err(with_go_message)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ClientStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes).map_err(with_go_message)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context).map_err(with_go_message)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context).map_err(with_go_message)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, parts).map_err(with_go_message)
    }
}

#[cfg(test)]
mod tests {
    use super::host;

    #[test]
    fn host_is_split_from_port() {
        for (server, expected) in [
            ("a:1", "a"),
            ("a", "a"),
            ("[::1]:2", "::1"),
            ("::1", "::1"),
            ("localhost:m1", "localhost"),
            ("", ""),
        ] {
            assert_eq!(host(server), expected, "{server}");
        }
    }
}

//! TLS setup from the configuration: for client listeners, peer listeners and outgoing connections.
//!
//! As in etcd, a URL's scheme enables TLS; certificate files alone do not.

use crate::{FatalError, SettingError, peer::Dialer};
use oxetcd_config::{Config, TlsConfig, Url};
use oxetcd_dns::names_of;
use oxetcd_tls::{ClientTls, Protocol, ServerTls, TlsOptions, check_cipher_suites, self_signed};
use std::{net::IpAddr, sync::Arc};

/// TLS of one member.
pub(crate) struct Secure {
    /// For client listeners.
    pub client: Option<Arc<ServerTls>>,
    /// For peer listeners.
    pub peer: Option<Arc<ServerTls>>,
    /// For connections to peers.
    pub dialer: Dialer,
}

impl Secure {
    /// # Errors
    /// When a file or a setting is unusable.
    pub(crate) fn load(config: &Config) -> Result<Secure, FatalError> {
        let listen = &config.listen;
        let security = &config.security;
        // An unknown cipher suite is an error even without TLS.
        check_cipher_suites(&security.cipher_suites)?;
        let client = options(config, &security.client, "client", &listen.client)?;
        let mut peer = options(config, &security.peer, "peer", &listen.peer)?;
        // As in etcd, peers found by DNS discovery are verified against the domain, unless a trusted CA is
        // configured.
        if peer.trusted_ca_file.is_none() && !config.cluster.discovery.srv.is_empty() {
            peer.server_name = Some(config.cluster.discovery.srv.clone());
        }
        warn_of_plain(&listen.peer, &peer, "--peer-client-cert-auth");
        let clients = listen.client.iter().chain(&listen.client_http).cloned().collect::<Vec<_>>();
        warn_of_plain(&clients, &client, "--client-cert-auth");
        if let (true, Some(url)) = (client.is_empty(), clients.iter().find(|url| url.is_tls())) {
            return Err(SettingError::NoClientCertificate(Box::new(url.clone())).into());
        }
        if client.is_empty() && listen.metrics.iter().any(Url::is_tls) {
            return Err(SettingError::NoMetricsCertificate.into());
        }
        // Files that no listener needs are not read.
        let server = |options: &TlsOptions, encrypted: bool| -> Result<Option<ServerTls>, FatalError> {
            let tls = (encrypted && !options.is_empty()).then(|| ServerTls::new(options.clone()));
            tls.transpose().map_err(FatalError::from)
        };
        let to_clients = clients.iter().chain(&listen.metrics).any(Url::is_tls);
        let to_members = listen.peer.iter().any(Url::is_tls);
        let needed = !peer.is_empty() || config.cluster.advertise_peer.iter().any(Url::is_tls);
        let calls = needed.then(|| ClientTls::new(peer.clone(), Protocol::Http1));
        let dialer = Dialer {
            tls: calls.transpose()?.map(Arc::new),
            local: local_address(config),
            election: config.raft.election_timeout(),
        };
        let peer = server(&peer, to_members)?
            .map(|tls| tls.with_names(Box::new(|address| Box::pin(names_of(address)))));
        let client = server(&client, to_clients)?.map(|tls| tls.with_address_check(false));
        Ok(Secure { client: client.map(Arc::new), peer: peer.map(Arc::new), dialer })
    }

    /// TLS of the metrics listeners: that of clients, but as in etcd a certificate must match the caller's
    /// address.
    pub(crate) fn for_metrics(&self, config: &Config) -> Option<Arc<ServerTls>> {
        let tls =
            self.client.as_ref()?.with_address_check(config.security.client.options.check_caller_address);
        Some(Arc::new(tls.with_names(Box::new(|address| Box::pin(names_of(address))))))
    }
}

/// The source address for peer connections if `SetMemberLocalAddr` is on: the first advertised one. On a
/// multi-homed host, peers that check addresses against certificates need that.
fn local_address(config: &Config) -> Option<IpAddr> {
    if !config.features.enabled("SetMemberLocalAddr") {
        return None;
    }
    let addresses = config.cluster.advertise_peer.iter().filter_map(|url| url.host().parse::<IpAddr>().ok());
    let local = addresses.into_iter().find(|address| !address.is_loopback() && !address.is_unspecified());
    match local {
        Some(local) => tracing::info!(LocalAddr = %local, "setting member local address"),
        None => {
            tracing::warn!("unable to set a member local address due to lack of suitable local addresses")
        }
    }
    local
}

/// The TLS options of one kind of listener. With auto TLS, generates the certificate.
fn options(config: &Config, tls: &TlsConfig, kind: &str, urls: &[Url]) -> Result<TlsOptions, FatalError> {
    let security = &config.security;
    let mut options = tls.options.clone();
    if tls.auto_tls && !options.is_empty() {
        tracing::warn!("ignoring {kind} auto TLS since certs given");
    } else if tls.auto_tls {
        let dir = config.member.data_dir.join("fixtures").join(kind);
        let hosts: Vec<String> = urls.iter().map(|url| url.host().to_owned()).collect();
        let made = self_signed(&dir, &hosts, security.self_signed_years);
        let (cert, key) = made?;
        // As in etcd, any client may then connect, and the certificates of dialed servers are not verified.
        options = TlsOptions {
            cert_file: Some(cert),
            key_file: Some(key),
            insecure_skip_verify: true,
            cipher_suites: options.cipher_suites,
            min_version: options.min_version,
            max_version: options.max_version,
            ..TlsOptions::default()
        };
    }
    Ok(options)
}

/// Warns of plaintext URLs for which certificates were configured.
fn warn_of_plain(urls: &[Url], options: &TlsOptions, auth: &str) {
    for url in urls.iter().filter(|url| !url.is_tls()) {
        if !options.is_empty() {
            tracing::warn!(
                %url,
                "scheme is http or unix while key and cert files are present; ignoring key and cert files"
            );
        }
        if options.client_cert_auth {
            tracing::warn!(
                %url,
                "scheme is http or unix while {auth} is enabled; ignoring client cert auth for this URL"
            );
        }
    }
}

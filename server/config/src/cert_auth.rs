//! Refuses settings that ask for certificates, and would nevertheless admit strangers.

use crate::{Config, error::ConfigError, port::Port, security::TlsConfig, url::Url};
use std::net::IpAddr;

/// `mentions` says where certificates are asked for, perhaps in a place that is not read.
pub(super) fn check(config: &Config, mentions: &[(Port, String)]) -> Result<(), ConfigError> {
    let listen = &config.listen;
    let clients: Vec<&Url> = listen.client.iter().chain(&listen.client_http).collect();
    let peers: Vec<&Url> = listen.peer.iter().collect();
    for (port, tls, urls) in
        [(Port::Client, &config.security.client, clients), (Port::Peer, &config.security.peer, peers)]
    {
        let is_required = tls.options.client_cert_auth;
        let prefix = port.prefix();
        // The metrics listeners use the clients' settings.
        let has_tls = urls.iter().any(|url| url.is_tls())
            || port == Port::Client && listen.metrics.iter().any(Url::is_tls);
        if is_required && has_tls && tls.options.trusted_ca_file.is_none() {
            return Err(ConfigError::CertAuthWithoutCa(prefix));
        }
        let Some(url) = open_listener(port, tls, &urls) else { continue };
        if is_required && port == Port::Peer && url.is_tls() && tls.auto_tls {
            return Err(ConfigError::PeerCertAuthWithAutoTls);
        }
        let url = url.to_string();
        if is_required {
            return Err(ConfigError::CertAuthWithoutTls { prefix, url });
        }
        if let Some((_, place)) = mentions.iter().find(|(mentioned, _)| *mentioned == port) {
            return Err(ConfigError::CertAuthIgnored { place: place.clone(), section: port.section(), url });
        }
    }
    Ok(())
}

/// A listener that other machines can reach, and that checks no certificate.
fn open_listener<'a>(port: Port, tls: &TlsConfig, urls: &[&'a Url]) -> Option<&'a Url> {
    // A listener with a generated certificate checks nothing.
    let checks = |url: &Url| url.is_tls() && !tls.options.is_empty() && tls.options.asks_callers();
    let reachable = || urls.iter().copied().filter(|url| !is_local(url));
    // A cluster that enables TLS serves its clients both schemes for a while. Peers have no such exception,
    // because the peer port checks no permissions either.
    if port == Port::Client && reachable().any(checks) {
        return None;
    }
    reachable().find(|url| !checks(url))
}

fn is_local(url: &Url) -> bool {
    let host = url.host();
    url.is_unix()
        || host == "localhost"
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

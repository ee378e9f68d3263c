//! Refuses settings that ask for client certificates, and would nevertheless admit strangers.

use crate::{Config, error::ConfigError, url::Url};
use std::net::IpAddr;

/// `ignored` says where `client-cert-auth` is set without being read, if it is.
pub(super) fn check(config: &Config, ignored: Option<&str>) -> Result<(), ConfigError> {
    let listen = &config.listen;
    let clients = || listen.client.iter().chain(&listen.client_http);
    let client = &config.security.client.options;
    let has_tls = clients().any(Url::is_tls);
    for (options, has_tls, prefix) in [
        (client, has_tls || listen.metrics.iter().any(Url::is_tls), ""),
        (&config.security.peer.options, listen.peer.iter().any(Url::is_tls), "peer-"),
    ] {
        if has_tls && options.client_cert_auth && options.trusted_ca_file.is_none() {
            return Err(ConfigError::CertAuthWithoutCa(prefix));
        }
    }
    let peer = &config.security.peer;
    if peer.options.client_cert_auth
        && peer.auto_tls
        && peer.options.is_empty()
        && listen.peer.iter().any(|url| url.is_tls() && !is_local(url))
    {
        return Err(ConfigError::PeerCertAuthWithAutoTls);
    }
    // One listener suffices: a cluster that enables TLS serves both schemes for a while. A listener with a
    // generated certificate checks nothing.
    let is_enforced = has_tls && !client.is_empty() && client.asks_callers();
    let Some(url) = clients().find(|url| !is_enforced && !is_local(url)) else { return Ok(()) };
    let url = url.to_string();
    match ignored {
        _ if client.client_cert_auth => Err(ConfigError::CertAuthWithoutTls { url }),
        Some(place) => Err(ConfigError::CertAuthIgnored { place: place.to_owned(), url }),
        None => Ok(()),
    }
}

fn is_local(url: &Url) -> bool {
    let host = url.host();
    url.is_unix()
        || host == "localhost"
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

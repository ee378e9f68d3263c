//! The HTTP clients of object stores.
//!
//! `object_store`'s own would refuse a self-signed certificate even from the trusted file, give up a slow DNS
//! look-up, and end every request after 30 s.

use object_store::{
    ClientConfigKey, ClientOptions,
    client::{HttpClient, HttpConnector},
};
use oxetcd_tls::{ClientTls, Protocol, TlsOptions};
use reqwest::{
    NoProxy, Proxy,
    dns::{Addrs, Name, Resolve, Resolving},
};
use std::{error::Error, net::SocketAddr, path::PathBuf, time::Duration};

/// Builds HTTP clients that verify certificates as members do.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    pub(super) read_timeout: Option<Duration>,
    /// Replaces the system's CAs.
    pub(super) ca_file: Option<PathBuf>,
}

impl Connector {
    fn client(&self, options: &ClientOptions) -> Result<reqwest::Client, Box<dyn Error + Send + Sync>> {
        let option = |key| options.get_config_value(&key);
        let is_on = |key| {
            option(key).is_some_and(|value| ["1", "true", "on", "yes", "y"].contains(&&*value.to_lowercase()))
        };
        let time = |key| option(key).map(|text| humantime::parse_duration(&text)).transpose();
        let tls = TlsOptions {
            trusted_ca_file: self.ca_file.clone(),
            insecure_skip_verify: is_on(ClientConfigKey::AllowInvalidCertificates),
            ..TlsOptions::default()
        };
        if option(ClientConfigKey::ProxyCaCertificate).is_some() {
            return Err(
                "a variable for the proxy's CA certificate is not supported; use SSL_CERT_FILE".into()
            );
        }
        let tls = ClientTls::new(tls, Protocol::Http1).map_err(|error| format!("AWS_CA_BUNDLE: {error}"))?;
        let mut builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.rustls_config())
            .https_only(!is_on(ClientConfigKey::AllowHttp))
            .user_agent(concat!("oxetcd/", env!("CARGO_PKG_VERSION")))
            .dns_resolver(CachedResolver);
        if let Some(timeout) = time(ClientConfigKey::ConnectTimeout)? {
            builder = builder.connect_timeout(timeout);
        }
        if let Some(timeout) = time(ClientConfigKey::ReadTimeout)?.or(self.read_timeout) {
            builder = builder.read_timeout(timeout);
        }
        if let Some(url) = option(ClientConfigKey::ProxyUrl) {
            let excluded =
                option(ClientConfigKey::ProxyExcludes).and_then(|list| NoProxy::from_string(&list));
            builder = builder.proxy(Proxy::all(url)?.no_proxy(excluded));
        }
        Ok(builder.build()?)
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let failed = |source| object_store::Error::Generic { store: "HTTP client", source };
        self.client(options).map(HttpClient::new).map_err(failed)
    }
}

/// Look-ups that continue past the connect timeout, so that a later attempt finds their result.
struct CachedResolver;

impl Resolve for CachedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let lookup = oxetcd_dns::resolve(name.as_str());
        Box::pin(async { Ok(Box::new(lookup.await?.into_iter().map(|ip| SocketAddr::new(ip, 0))) as Addrs) })
    }
}

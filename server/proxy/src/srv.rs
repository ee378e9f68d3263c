//! Discovers members through DNS SRV records.

use crate::StartError;
use oxetcd_dns::{Place, Proxies, Resolver, Traffic, service};
use oxetcd_tls::{ClientTls, Protocol, TlsOptions};
use std::{io, path::Path, time::Duration};

/// The SRV records that list the members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Srv {
    /// The domain; empty disables discovery.
    pub domain: String,
    /// The suffix of the service name, which selects one of several clusters in the domain.
    pub name: String,
}

/// Why a discovered member is not trusted.
#[derive(Debug, thiserror::Error)]
enum Untrusted {
    #[error("does not use https")]
    Plaintext,
    #[error(transparent)]
    Connect(io::Error),
    #[error("timed out")]
    Timeout,
}

/// The timeout for connecting to a member and verifying its certificate.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

impl Srv {
    /// Looks up the members, each with its URL scheme. Unless `insecure`, keeps only those with a certificate
    /// for the domain that chains to the CAs in `ca_file`, or by default to the system's.
    pub(crate) async fn discover(
        &self,
        ca_file: Option<&Path>,
        insecure: bool,
    ) -> Result<Vec<(&'static str, Place)>, StartError> {
        if self.domain.is_empty() {
            return Ok(Vec::new());
        }
        let resolver = Resolver::of_system().map_err(StartError::Resolver)?;
        let mut found = Vec::new();
        let mut failures = Vec::new();
        for scheme in ["https", "http"] {
            match resolver.places(&service("etcd-client", &self.name, scheme), &self.domain).await {
                Ok(places) => found.extend(places.into_iter().map(|place| (scheme, place))),
                Err(error) => failures.push(error),
            }
        }
        if found.is_empty() {
            return Err(StartError::SrvLookup(failures));
        }
        tracing::info!("discovery-srv" = self.domain, found = found.len(), "discovered the cluster from SRV");
        if insecure { Ok(found) } else { self.trusted(found, ca_file).await }
    }

    async fn trusted(
        &self,
        found: Vec<(&'static str, Place)>,
        ca_file: Option<&Path>,
    ) -> Result<Vec<(&'static str, Place)>, StartError> {
        let options = TlsOptions {
            trusted_ca_file: ca_file.map(Path::to_owned),
            server_name: Some(self.domain.clone()),
            ..TlsOptions::default()
        };
        let tls = ClientTls::new(options, Protocol::Http1)?;
        let mut kept = Vec::new();
        for (scheme, place) in found {
            let checked = match scheme {
                "https" => check(&tls, &place).await,
                _ => Err(Untrusted::Plaintext),
            };
            match checked {
                Ok(()) => kept.push((scheme, place)),
                Err(error) => tracing::warn!(
                    endpoint = place.address(),
                    error = match error {
                        Untrusted::Plaintext => error.to_string(),
                        Untrusted::Connect(error) if oxetcd_dns::is_proxy_error(&error) => error.to_string(),
                        _ => Proxies::of_environment().mention(&place.address(), Traffic::Https, &error),
                    },
                    "ignored a discovered endpoint that failed TLS verification; --insecure-discovery skips the check"
                ),
            }
        }
        Ok(kept)
    }
}

async fn check(tls: &ClientTls, place: &Place) -> Result<(), Untrusted> {
    let address = place.address();
    let connect = async {
        let stream = Proxies::of_environment().connect(&address, Traffic::Https, None).await?;
        tls.connect(stream, &address).await.map(drop)
    };
    match tokio::time::timeout(CHECK_TIMEOUT, connect).await {
        Ok(connected) => connected.map_err(Untrusted::Connect),
        Err(_) => Err(Untrusted::Timeout),
    }
}

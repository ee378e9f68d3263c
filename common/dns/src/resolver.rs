//! SRV and reverse lookups.

#[cfg(unix)]
pub(crate) mod system;

use crate::{
    cache::Failure,
    service::{Place, order},
};
use hickory_resolver::{
    NameServerPool, PoolContext, TlsConfig, TokioResolver,
    config::{NameServerConfig, ResolverConfig, ResolverOpts},
    net::{DnsHandle, NetError, RetryDnsHandle, runtime::TokioRuntimeProvider, xfer::FirstAnswer},
    proto::{
        op::{DnsRequestOptions, Query},
        rr::{Name, RData, RecordType, rdata::SRV},
    },
};
use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

/// The longest CNAME chain that is followed.
const ALIASES_MAX: usize = 8;

/// A DNS resolver.
#[derive(Clone, Debug)]
pub struct Resolver {
    config: ResolverConfig,
    options: ResolverOpts,
    server: SocketAddr,
}

/// A failed lookup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("lookup {name} on {server}: {reason}")]
pub struct LookupError {
    /// The queried name.
    pub name: String,
    /// The first name server.
    pub server: SocketAddr,
    /// The cause.
    pub reason: String,
}

impl Resolver {
    /// A resolver that queries only `server`.
    pub fn asking(server: SocketAddr) -> Self {
        let mut name_server = NameServerConfig::udp_and_tcp(server.ip());
        for connection in &mut name_server.connections {
            connection.port = server.port();
        }
        let config = ResolverConfig::from_name_servers(vec![name_server]);
        Resolver { config, options: ResolverOpts::default(), server }
    }

    /// The targets of a service, in order of preference.
    ///
    /// # Errors
    /// When no name server responds, or there is no such record.
    pub async fn places(&self, service: &str, domain: &str) -> Result<Vec<Place>, LookupError> {
        let name = format!("_{service}._tcp.{domain}");
        let failed = |reason| LookupError { name: name.clone(), server: self.server, reason };
        // Like Go, this allows underscores anywhere.
        let parsed = Name::from_str_relaxed(&name).map_err(|error| failed(error.to_string()))?;
        let mut failure = None;
        for candidate in self.candidates(parsed) {
            match self.records(candidate).await {
                Ok(places) if places.is_empty() => {}
                Ok(mut places) => {
                    order(&mut places, &mut rand::rng());
                    return Ok(places);
                }
                Err(error) => drop(failure.get_or_insert(error.to_string())),
            }
        }
        Err(failed(failure.unwrap_or_else(|| "no such host".to_owned())))
    }

    /// The absolute names to try for `name`, in the order of `resolv.conf`.
    fn candidates(&self, name: Name) -> Vec<Name> {
        if name.is_fqdn() {
            return vec![name];
        }
        let config = &self.config;
        let root = Name::root();
        let mut suffixes: Vec<&Name> = config.search().iter().collect();
        suffixes.extend(config.domain().filter(|_| config.search().is_empty()));
        let has_enough_dots = usize::from(name.num_labels()) > self.options.ndots;
        suffixes.insert(if has_enough_dots { 0 } else { suffixes.len() }, &root);
        suffixes.into_iter().filter_map(|suffix| name.clone().append_domain(suffix).ok()).collect()
    }

    /// The SRV records of a name or of its alias. The library's own lookup drops those that come in one
    /// response with a CNAME, so this reads the responses itself.
    async fn records(&self, mut name: Name) -> Result<Vec<Place>, NetError> {
        let servers = self.config.name_servers().to_vec();
        let options = &self.options;
        let context = Arc::new(PoolContext::new(options.clone(), TlsConfig::new()?));
        let pool = NameServerPool::from_config(servers, context, TokioRuntimeProvider::default());
        let client = RetryDnsHandle::new(pool, options.attempts);
        let mut request = DnsRequestOptions::default();
        (request.recursion_desired, request.use_edns) = (true, options.edns0);
        for _ in 0..ALIASES_MAX {
            let response =
                match client.lookup(Query::query(name, RecordType::SRV), request).first_answer().await {
                    Err(error) if error.is_no_records_found() => break,
                    response => response?,
                };
            let mut places = Vec::new();
            let mut alias = None;
            for record in &response.answers {
                match &record.data {
                    RData::SRV(record) => places.push(place(record)),
                    RData::CNAME(target) => alias = Some(&target.0),
                    _ => {}
                }
            }
            match alias {
                // A server that does not recurse leaves the alias to us.
                Some(alias) if places.is_empty() => name = alias.clone(),
                _ => return Ok(places),
            }
        }
        Ok(Vec::new())
    }

    /// Reverse lookup: the names of an address, without trailing dots; empty if the lookup fails.
    pub async fn names(&self, address: IpAddr) -> Vec<String> {
        self.reverse(address).await.unwrap_or_default()
    }

    async fn reverse(&self, address: IpAddr) -> Result<Vec<String>, Failure> {
        let builder =
            TokioResolver::builder_with_config(self.config.clone(), TokioRuntimeProvider::default());
        let lookup = async {
            builder.with_options(self.options.clone()).build()?.reverse_lookup(Name::from(address)).await
        };
        let found = lookup.await.map_err(|error| Failure {
            message: error.to_string(),
            is_temporary: !error.is_no_records_found(),
        })?;
        let names = found.answers().iter().filter_map(|record| match &record.data {
            RData::PTR(name) => Some(name.0.to_ascii().trim_end_matches('.').to_owned()),
            _ => None,
        });
        Ok(names.collect())
    }
}

fn place(record: &SRV) -> Place {
    Place {
        host: record.target.to_ascii(),
        port: record.port,
        priority: record.priority,
        weight: record.weight,
    }
}

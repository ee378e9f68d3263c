//! SRV and reverse lookups, and the choice of name servers.

use crate::{
    cache::{Cache, Failure},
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
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

/// The environment variable that replaces the system's name servers with one `ADDRESS:PORT`.
pub const NAME_SERVER_VARIABLE: &str = "OXETCD_NAME_SERVER";

/// The name server used when this machine's configuration lists none.
const LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 53);

/// The system's resolver configuration.
const RESOLV_CONF: &str = "/etc/resolv.conf";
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
    /// The name servers of this machine, or the one that [`NAME_SERVER_VARIABLE`] names.
    ///
    /// # Errors
    /// When that variable is not a socket address.
    pub fn of_system() -> io::Result<Self> {
        if let Some(text) = std::env::var_os(NAME_SERVER_VARIABLE).filter(|text| !text.is_empty()) {
            let address = text.to_str().and_then(|text| text.parse().ok());
            let wrong = || {
                io::Error::other(format!(
                    "{NAME_SERVER_VARIABLE} must be ADDRESS:PORT, got {}",
                    text.display()
                ))
            };
            return address.map(Resolver::asking).ok_or_else(wrong);
        }
        // Without a configuration, use the name server on localhost.
        Ok(std::fs::read_to_string(RESOLV_CONF)
            .ok()
            .and_then(|text| from_resolv_conf(&text))
            .unwrap_or_else(|| Resolver::asking(LOCAL)))
    }

    /// A resolver that queries only `server`.
    pub fn asking(server: SocketAddr) -> Self {
        let mut name_server = NameServerConfig::udp_and_tcp(server.ip());
        name_server.connections.iter_mut().for_each(|connection| connection.port = server.port());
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
        let (config, root) = (&self.config, Name::root());
        let mut suffixes: Vec<&Name> = config.search().iter().collect();
        suffixes.extend(config.domain().filter(|_| config.search().is_empty()));
        let has_enough_dots = usize::from(name.num_labels()) > self.options.ndots;
        suffixes.insert(if has_enough_dots { 0 } else { suffixes.len() }, &root);
        suffixes.into_iter().filter_map(|suffix| name.clone().append_domain(suffix).ok()).collect()
    }

    /// The SRV records of a name or of its alias. The library's own lookup drops those that come in one response with a
    /// CNAME, so this reads the responses itself.
    async fn records(&self, mut name: Name) -> Result<Vec<Place>, NetError> {
        let (servers, options) = (self.config.name_servers().to_vec(), &self.options);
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
            let (mut places, mut alias) = (Vec::new(), None);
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

/// [`Resolver::names`] with the system's resolver, or the last good names while that is slow or silent. If it cannot be set up, the
/// error is logged and there are none.
pub async fn names_of(address: IpAddr) -> Vec<String> {
    static NAMES: Cache<IpAddr, Vec<String>> = Cache::new();
    let query = Resolver::of_system().and_then(|resolver| {
        NAMES.query(address, move |address| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(Failure::temporary)?.block_on(resolver.reverse(*address))
        })
    });
    match query {
        Ok(mut query) => query.answer().await.unwrap_or_default(),
        Err(error) => {
            tracing::warn!(%error, %address, "reverse DNS lookup failed");
            Vec::new()
        }
    }
}

/// Parses `resolv.conf`. Unknown options are skipped: they affect how servers are queried, not which.
fn from_resolv_conf(text: &str) -> Option<Resolver> {
    let (settings, _skipped) = resolv_conf::Config::parse_with_errors(text.as_bytes());
    let addresses: Vec<IpAddr> = settings.nameservers.iter().map(IpAddr::from).collect();
    let server = SocketAddr::new(*addresses.first()?, LOCAL.port());
    let name = |text: &String| Name::from_str_relaxed(text).ok();
    let config = ResolverConfig::from_parts(
        settings.get_system_domain().as_ref().and_then(name),
        settings.get_last_search_or_domain().filter_map(name).collect(),
        addresses.into_iter().map(NameServerConfig::udp_and_tcp).collect(),
    );
    let mut options = ResolverOpts::default();
    options.ndots = settings.ndots as usize;
    options.timeout = Duration::from_secs(settings.timeout.into());
    options.attempts = settings.attempts as usize;
    options.edns0 = settings.edns0;
    Some(Resolver { config, options, server })
}

fn place(record: &SRV) -> Place {
    Place {
        host: record.target.to_ascii(),
        port: record.port,
        priority: record.priority,
        weight: record.weight,
    }
}

#[cfg(test)]
mod tests {
    use super::from_resolv_conf;

    #[tokio::test]
    async fn search_domains_apply_to_relative_names_only() {
        let tried = |ndots: u8, name: &str| {
            let settings = format!("nameserver 192.0.2.1\nsearch x.test y.test\noptions ndots:{ndots}\n");
            let names = from_resolv_conf(&settings).expect("valid").candidates(name.parse().expect("a name"));
            names.iter().map(|name| name.to_ascii()).collect::<Vec<_>>()
        };
        assert_eq!(tried(2, "_a._tcp.b"), ["_a._tcp.b.", "_a._tcp.b.x.test.", "_a._tcp.b.y.test."]);
        assert_eq!(tried(3, "_a._tcp.b"), ["_a._tcp.b.x.test.", "_a._tcp.b.y.test.", "_a._tcp.b."]);
        assert_eq!(tried(5, "_a._tcp.b."), ["_a._tcp.b."]);
    }

    #[tokio::test]
    async fn unknown_options_are_ignored() {
        for options in
            ["", "options edns0 trust-ad\n", "options no-aaaa use-vc frobnicate:7\nsortlist 1.2.3.4\n"]
        {
            let text = format!(
                "# a comment\nsearch example.org\n{options}nameserver 192.0.2.1\nnameserver 192.0.2.2\n"
            );
            let server = from_resolv_conf(&text).map(|resolver| resolver.server.to_string());
            assert_eq!(server.as_deref(), Some("192.0.2.1:53"), "{text}");
        }
        assert!(from_resolv_conf("options x\n").is_none());
    }
}

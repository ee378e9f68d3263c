//! Who is asked, and what a failure is called.

use crate::service::{Place, order};
use hickory_resolver::{
    ResolveError, TokioResolver,
    config::{NameServerConfig, NameServerConfigGroup, ResolverConfig},
    name_server::TokioConnectionProvider,
    proto::{
        rr::{RData, RecordType, rdata::SRV},
        xfer::Protocol,
    },
    system_conf::parse_resolv_conf,
};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
};

/// Names the one name server to ask, `ADDRESS:PORT`, instead of those of this machine.
pub const NAME_SERVER_VARIABLE: &str = "OXETCD_NAME_SERVER";

/// The name server used when this machine's configuration lists none.
const LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 53);

/// Where this machine says whom to ask.
const SETTINGS: &str = "/etc/resolv.conf";
/// Names that may stand for another one after another.
const ALIASES_MAX: usize = 8;

/// A DNS resolver.
#[derive(Clone, Debug)]
pub struct Resolver {
    inner: TokioResolver,
    server: SocketAddr,
}

/// A look-up without an answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("lookup {name} on {server}: {reason}")]
pub struct LookupError {
    /// What was looked up.
    pub name: String,
    /// Who was asked, the first of them.
    pub server: SocketAddr,
    /// Why there is no answer.
    pub reason: String,
}

impl Resolver {
    /// The name servers of this machine, or the one that [`NAME_SERVER_VARIABLE`] names.
    ///
    /// # Errors
    /// When that variable holds no address.
    pub fn of_system() -> io::Result<Self> {
        if let Some(text) = std::env::var_os(NAME_SERVER_VARIABLE).filter(|text| !text.is_empty()) {
            let address = text.to_str().and_then(|text| text.parse().ok());
            let wrong =
                || io::Error::other(format!("{NAME_SERVER_VARIABLE} is no ADDRESS:PORT: {}", text.display()));
            return address.map(Resolver::asking).ok_or_else(wrong);
        }
        // Without a configuration, use the name server on localhost.
        Ok(std::fs::read_to_string(SETTINGS)
            .ok()
            .and_then(|text| of_settings(&text))
            .unwrap_or_else(|| Resolver::asking(LOCAL)))
    }

    /// One name server.
    pub fn asking(server: SocketAddr) -> Self {
        let mut servers = NameServerConfigGroup::new();
        for protocol in [Protocol::Udp, Protocol::Tcp] {
            servers.push(NameServerConfig::new(server, protocol));
        }
        let config = ResolverConfig::from_parts(None, Vec::new(), servers);
        let provider = TokioConnectionProvider::default();
        Resolver { inner: TokioResolver::builder_with_config(config, provider).build(), server }
    }

    /// Where a service is offered, the places to prefer first.
    ///
    /// # Errors
    /// When no name server responds, or there is no such record.
    pub async fn places(&self, service: &str, domain: &str) -> Result<Vec<Place>, LookupError> {
        let name = format!("_{service}._tcp.{domain}");
        let failed = |reason| LookupError { name: name.clone(), server: self.server, reason };
        let mut asked = name.clone();
        for _ in 0..ALIASES_MAX {
            let found = match self.inner.srv_lookup(&*asked).await {
                Ok(found) => found.iter().map(place).collect(),
                Err(error) if is_nothing(&error) => Vec::new(),
                Err(error) => return Err(failed(error.to_string())),
            };
            let mut places: Vec<Place> = found;
            if !places.is_empty() {
                order(&mut places, &mut rand::rng());
                return Ok(places);
            }
            // The library looks behind an alias for addresses only.
            let alias = self.inner.lookup(&*asked, RecordType::CNAME).await.ok();
            let alias = alias.and_then(|found| Some(found.iter().find_map(RData::as_cname)?.to_ascii()));
            let Some(alias) = alias else { break };
            asked = alias;
        }
        Err(failed("no such host".to_owned()))
    }
}

impl Resolver {
    /// The names of an address, without their final dots; none when the lookup finds none.
    pub async fn names(&self, address: IpAddr) -> Vec<String> {
        let found = self.inner.reverse_lookup(address).await;
        let name = |name: String| name.trim_end_matches('.').to_owned();
        found.map(|found| found.iter().map(|found| name(found.0.to_ascii())).collect()).unwrap_or_default()
    }
}

/// Parses `resolv.conf`. Unknown options are skipped: they affect how servers are queried, not which.
fn of_settings(text: &str) -> Option<Resolver> {
    let known = |line: &&str| {
        ["nameserver", "search", "domain"].contains(&line.split_whitespace().next().unwrap_or(""))
    };
    let lines: String = text.lines().filter(known).flat_map(|line| [line, "\n"]).collect();
    let (config, options) = parse_resolv_conf(text).or_else(|_| parse_resolv_conf(lines)).ok()?;
    let server = config.name_servers().first()?.socket_addr;
    let provider = TokioConnectionProvider::default();
    let mut builder = TokioResolver::builder_with_config(config, provider);
    *builder.options_mut() = options;
    Some(Resolver { inner: builder.build(), server })
}

fn place(record: &SRV) -> Place {
    Place {
        host: record.target().to_ascii(),
        port: record.port(),
        priority: record.priority(),
        weight: record.weight(),
    }
}

fn is_nothing(error: &ResolveError) -> bool {
    error.is_nx_domain() || error.is_no_records_found()
}

#[cfg(test)]
mod tests {
    use super::of_settings;

    #[tokio::test]
    async fn an_unknown_option_changes_nobody() {
        for options in
            ["", "options edns0 trust-ad\n", "options no-aaaa use-vc frobnicate:7\nsortlist 1.2.3.4\n"]
        {
            let text = format!(
                "# a comment\nsearch example.org\n{options}nameserver 192.0.2.1\nnameserver 192.0.2.2\n"
            );
            let server = of_settings(&text).map(|resolver| resolver.server.to_string());
            assert_eq!(server.as_deref(), Some("192.0.2.1:53"), "{text}");
        }
        assert!(of_settings("options x\n").is_none());
    }
}

//! SRV and reverse lookups, by the rules of resolv.conf(5).

mod exchange;
#[cfg(unix)]
pub(crate) mod system;

use crate::{
    cache::Failure,
    service::{Place, order},
};
use hickory_proto::{
    op::{Edns, Message, Query, ResponseCode},
    rr::{Name, RData, RecordType, rdata::SRV},
};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

/// The longest CNAME chain that is followed.
const ALIASES_MAX: usize = 8;
/// The largest UDP response that is asked for with EDNS. It needs no IP fragments.
const EDNS_BYTES: u16 = 1232;

/// A DNS resolver.
#[derive(Clone, Debug)]
pub struct Resolver {
    /// At least one.
    servers: Vec<SocketAddr>,
    /// The domains that complete a relative name.
    search: Vec<Name>,
    /// A name with at least this many dots is first tried as it is.
    ndots: u32,
    /// For each question to each server.
    timeout: Duration,
    /// How often the list of servers is gone through.
    attempts: u32,
    has_edns: bool,
    only_tcp: bool,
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
        Resolver {
            servers: vec![server],
            search: Vec::new(),
            ndots: 1,
            timeout: Duration::from_secs(5),
            attempts: 2,
            has_edns: false,
            only_tcp: false,
        }
    }

    /// The targets of a service, in order of preference.
    ///
    /// # Errors
    /// When no name server responds, or there is no such record.
    pub async fn places(&self, service: &str, domain: &str) -> Result<Vec<Place>, LookupError> {
        let name = format!("_{service}._tcp.{domain}");
        let failed = |reason| LookupError { name: name.clone(), server: self.servers[0], reason };
        // Like Go, this allows underscores anywhere.
        let parsed = Name::from_str_relaxed(&name).map_err(|error| failed(error.to_string()))?;
        let mut failure = None;
        for candidate in self.candidates(parsed) {
            let places = |records: Vec<RData>| -> Vec<Place> {
                records
                    .iter()
                    .filter_map(|data| if let RData::SRV(record) = data { Some(place(record)) } else { None })
                    .collect()
            };
            match self.records(candidate, RecordType::SRV).await.map(places) {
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
        let root = Name::root();
        let mut suffixes: Vec<&Name> = self.search.iter().collect();
        let has_enough_dots = u32::from(name.num_labels()) > self.ndots;
        suffixes.insert(if has_enough_dots { 0 } else { suffixes.len() }, &root);
        suffixes.into_iter().filter_map(|suffix| name.clone().append_domain(suffix).ok()).collect()
    }

    /// The records of one type of a name or of its alias; none if the name does not exist.
    async fn records(&self, mut name: Name, kind: RecordType) -> io::Result<Vec<RData>> {
        for _ in 0..ALIASES_MAX {
            let answers =
                self.ask(Query::query(name, kind)).await?.answers.into_iter().map(|record| record.data);
            let (found, others): (Vec<_>, Vec<_>) = answers.partition(|data| data.record_type() == kind);
            let alias = others
                .into_iter()
                .rev()
                .find_map(|data| if let RData::CNAME(target) = data { Some(target.0) } else { None });
            match alias {
                // A server that does not recurse leaves the alias to us.
                Some(alias) if found.is_empty() => name = alias,
                _ => return Ok(found),
            }
        }
        Ok(Vec::new())
    }

    /// Asks one server after another, until one answers or says that the name does not exist. A fallback that
    /// does not know the site's names must not overrule the server before it.
    async fn ask(&self, query: Query) -> io::Result<Message> {
        let mut failure = None;
        for server in (0..self.attempts).flat_map(|_| &self.servers) {
            let mut question = Message::query();
            question.metadata.recursion_desired = true;
            question.add_query(query.clone());
            if self.has_edns {
                question.edns.insert(Edns::new()).set_max_payload(EDNS_BYTES);
            }
            let asked =
                tokio::time::timeout(self.timeout, exchange::ask(*server, &question, self.only_tcp)).await;
            let error = match asked {
                Ok(Ok(response)) if is_conclusive(&response) => return Ok(response),
                Ok(Ok(_)) => io::Error::other("server misbehaving"),
                Ok(Err(error)) => error,
                Err(_) => io::Error::new(io::ErrorKind::TimedOut, "i/o timeout"),
            };
            failure.get_or_insert(error);
        }
        Err(failure.expect("there is at least one server and one attempt"))
    }

    /// Reverse lookup: the names of an address, without trailing dots; empty if the lookup fails.
    pub async fn names(&self, address: IpAddr) -> Vec<String> {
        self.reverse(address).await.unwrap_or_default()
    }

    async fn reverse(&self, address: IpAddr) -> Result<Vec<String>, Failure> {
        let listed = crate::hosts::listed_names(address);
        if !listed.is_empty() {
            return Ok(listed);
        }
        let found = self.records(Name::from(address), RecordType::PTR).await.map_err(Failure::temporary)?;
        let names = found.iter().filter_map(|data| match data {
            RData::PTR(name) => Some(name.0.to_ascii().trim_end_matches('.').to_owned()),
            _ => None,
        });
        let missing = || Failure { message: "no such host".to_owned(), is_temporary: false };
        Some(names.collect::<Vec<_>>()).filter(|names| !names.is_empty()).ok_or_else(missing)
    }
}

/// Whether no other server need be asked. An empty response counts only from a server that could know.
fn is_conclusive(response: &Message) -> bool {
    let header = &response.metadata;
    match header.response_code {
        ResponseCode::NoError => {
            !response.answers.is_empty() || header.authoritative || header.recursion_available
        }
        code => code == ResponseCode::NXDomain,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::NameServer;

    #[tokio::test]
    async fn the_first_server_that_responds_decides() {
        let site = NameServer::start([("_a._tcp.site.test", "m1.site.test", 1)]);
        let fallback = NameServer::start([]);
        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let (site, fallback, silent) = (site.address(), fallback.address(), silent.local_addr().unwrap());
        for (servers, is_found) in
            [(vec![site, fallback], true), (vec![fallback, site], false), (vec![silent, site], true)]
        {
            let resolver = Resolver { servers, timeout: Duration::from_secs(1), ..Resolver::asking(site) };
            assert_eq!(resolver.places("a", "site.test").await.is_ok(), is_found, "{resolver:?}");
        }
    }
}

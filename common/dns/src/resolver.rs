//! SRV and reverse lookups, by the rules of resolv.conf(5).

#[cfg(unix)]
pub(crate) mod system;

use crate::{
    cache::Failure,
    service::{Place, order},
};
use hickory_proto::{
    op::{Edns, Message, MessageType, Query, ResponseCode},
    rr::{Name, RData, RecordType, rdata::SRV},
};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UdpSocket},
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
                tokio::time::timeout(self.timeout, ask_server(*server, &question, self.only_tcp)).await;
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

// One question to one name server.

/// Asks over UDP unless `only_tcp` is set, and over TCP if that response is truncated. It has no timeout.
async fn ask_server(server: SocketAddr, question: &Message, only_tcp: bool) -> io::Result<Message> {
    let encoded = question.to_vec().map_err(io::Error::other)?;
    if !only_tcp && let Some(response) = over_udp(server, question, &encoded).await? {
        return Ok(response);
    }
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(encoded.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), &encoded[..]].concat()).await?;
    let mut response = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut response).await?;
    response_to(question, &response).ok_or_else(|| io::Error::other("invalid DNS response"))
}

/// `None` if the response is truncated.
async fn over_udp(server: SocketAddr, question: &Message, encoded: &[u8]) -> io::Result<Option<Message>> {
    /// The flag TC in a header's third byte. It is read first, because the rest may end within a record.
    const TRUNCATED: u8 = 0x02;
    let any = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).await?;
    socket.connect(server).await?;
    socket.send(encoded).await?;
    let mut buffer = vec![0; u16::MAX.into()];
    loop {
        let length = socket.recv(&mut buffer).await?;
        let datagram = &buffer[..length];
        if datagram.starts_with(&encoded[..2]) && datagram.get(2).is_some_and(|flags| flags & TRUNCATED != 0)
        {
            return Ok(None);
        }
        // Any other datagram may be forged, and must not end the wait.
        if let Some(response) = response_to(question, datagram) {
            return Ok(Some(response));
        }
    }
}

/// Decodes `bytes`, if they answer `question`. A server may leave the question out of an error.
fn response_to(question: &Message, bytes: &[u8]) -> Option<Message> {
    Message::from_vec(bytes).ok().filter(|response| {
        response.metadata.id == question.metadata.id
            && response.metadata.message_type == MessageType::Response
            && (response.queries == question.queries
                || response.queries.is_empty() && response.answers.is_empty())
    })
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

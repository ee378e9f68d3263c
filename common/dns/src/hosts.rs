//! The addresses of host names, by the system's resolver and through the [cache](crate::cache).

use crate::cache::{Cache, Failure, Query};
use oxetcd_gotext::url::split_host_port;
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs},
};

const HOSTS_FILE: &str = "/etc/hosts";
/// The texts of `EAI_AGAIN` in the C libraries. The standard library hides the code.
const TEMPORARY: [&str; 2] = ["temporary failure", "try again"];
/// `WSAHOST_NOT_FOUND` and `WSANO_DATA`, by which Windows says that a name has no address. No Unix error has
/// these codes.
const NO_SUCH_HOST: [i32; 2] = [11001, 11004];

/// Socket addresses with port 0, because they carry the zone of a link-local address.
static HOSTS: Cache<String, Vec<SocketAddr>> = Cache::new();

/// Resolves `host`. The look-up starts at once, and continues if the future is dropped. While the resolver is
/// slow or silent, the result is the last good one.
///
/// # Errors
/// When the name does not exist, or has never been resolved and the resolver gives up.
pub fn resolve(host: &str) -> impl Future<Output = io::Result<Vec<IpAddr>>> + use<> {
    let query = query(host);
    async { Ok(query?.answer().await?.iter().map(SocketAddr::ip).collect()) }
}

/// Splits `host:port`.
pub(crate) fn split(address: &str) -> io::Result<(&str, u16)> {
    let invalid = |text| io::Error::new(io::ErrorKind::InvalidInput, text);
    let parts = split_host_port(address).or_else(|| address.rsplit_once(':'));
    let (host, port) = parts.ok_or_else(|| invalid("invalid socket address; expected HOST:PORT"))?;
    Ok((host, port.parse().map_err(|_| invalid("invalid port value"))?))
}

/// An empty `host` is this machine.
pub(crate) fn query(host: &str) -> io::Result<Query<Vec<SocketAddr>>> {
    match host.parse::<IpAddr>() {
        Ok(ip) => Ok(Query::answered(vec![(ip, 0).into()])),
        Err(_) if host.is_empty() => {
            Ok(Query::answered(vec![(Ipv4Addr::LOCALHOST, 0).into(), (Ipv6Addr::LOCALHOST, 0).into()]))
        }
        Err(_) => HOSTS.query(host.to_owned(), |host| ask_system(host)),
    }
}

/// An absolute name keeps its dot, so that no search domain is appended; as in Go, and unlike in the C
/// library, the hosts file still applies to it.
fn ask_system(host: &str) -> Result<Vec<SocketAddr>, Failure> {
    if host.ends_with('.') {
        let listed = in_hosts_file(&hosts_file(), host);
        if !listed.is_empty() {
            return Ok(listed.into_iter().map(|ip| (ip, 0).into()).collect());
        }
    }
    (host, 0).to_socket_addrs().map(Iterator::collect).map_err(|error| {
        let message = error.to_string();
        let is_temporary = error.raw_os_error().is_some_and(|code| !NO_SUCH_HOST.contains(&code))
            || TEMPORARY.iter().any(|text| message.to_lowercase().contains(text));
        Failure { message, is_temporary }
    })
}

/// The text of the hosts file. As in the C library, a byte that is not UTF-8 affects no other line.
fn hosts_file() -> String {
    // On Windows the path is not the hosts file, and any user could create it.
    let bytes = if cfg!(unix) { std::fs::read(HOSTS_FILE).unwrap_or_default() } else { Vec::new() };
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Each address in a hosts file with each of its names, without a trailing dot.
fn entries(hosts: &str) -> impl Iterator<Item = (IpAddr, &str)> {
    hosts.lines().flat_map(|line| {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        let address: Option<IpAddr> = words.next().and_then(|word| word.parse().ok());
        words.filter_map(move |name| Some((address?, name.trim_end_matches('.'))))
    })
}

fn in_hosts_file(hosts: &str, name: &str) -> Vec<IpAddr> {
    let named = entries(hosts).filter(|(_, listed)| listed.eq_ignore_ascii_case(name.trim_end_matches('.')));
    named.map(|(address, _)| address).collect()
}

/// The names that the hosts file gives `address`.
#[cfg(feature = "resolver")]
pub(crate) fn listed_names(address: IpAddr) -> Vec<String> {
    entries(&hosts_file()).filter(|(listed, _)| *listed == address).map(|(_, name)| name.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absolute_names_resolve_from_hosts_file() {
        let hosts = "10.0.0.1 a A.example.org # b.example.org\n#10.0.0.2 a\n::2\ta.example.org.\nnone a\n";
        let found = |name| in_hosts_file(hosts, name).iter().map(IpAddr::to_string).collect::<Vec<_>>();
        assert_eq!(found("a.example.org."), ["10.0.0.1", "::2"]);
        assert_eq!(found("a."), ["10.0.0.1"]);
        assert!(found("b.example.org.").is_empty());
    }
}

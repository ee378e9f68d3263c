//! Compares peer URLs that may be written once with a host name and once with an address.
//!
//! A bootstrap, a join and a restore share this comparison. The name of a new host or pod often reaches DNS
//! some seconds after its process has started, so all three repeat the comparison for a while, as etcd does.

use crate::{
    cluster_error::{ClusterError, UrlMismatch},
    url::Url,
};
use std::{
    net::{SocketAddr, ToSocketAddrs},
    time::{Duration, Instant},
};

const DNS_TIMEOUT: Duration = Duration::from_secs(30);
const DNS_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Schedules the retries of a comparison that failed with [`UrlMismatch::Unresolved`].
#[derive(Debug)]
pub struct DnsRetry {
    deadline: Instant,
}

impl DnsRetry {
    /// Starts the time limit.
    pub fn start() -> DnsRetry {
        DnsRetry { deadline: Instant::now() + DNS_TIMEOUT }
    }

    /// Logs that `host` does not resolve, and returns the delay before the next attempt. Returns `None` once
    /// the time limit has passed.
    pub fn next_delay(&self, host: &str) -> Option<Duration> {
        let remaining = self.deadline.checked_duration_since(Instant::now())?;
        let remaining_s = remaining.as_secs();
        tracing::warn!(host, remaining_s, "failed to resolve the host of a peer URL; waiting for DNS");
        Some(DNS_RETRY_INTERVAL)
    }

    /// As [`DnsRetry::next_delay`] if `error` is due to a name that does not resolve. Otherwise returns
    /// `None`.
    pub fn delay_after(&self, error: &ClusterError) -> Option<Duration> {
        match error {
            ClusterError::NotAdvertised { source: UrlMismatch::Unresolved { host }, .. } => {
                self.next_delay(host)
            }
            _ => None,
        }
    }
}

/// Checks that both lists have the same URLs, in any order. Blocks on DNS for the URLs that are written
/// differently.
///
/// # Errors
/// When the lists differ, or a name does not resolve.
pub fn compare_peer_urls(advertised: &[Url], initial: &[Url]) -> Result<(), UrlMismatch> {
    if advertised.len() != initial.len() {
        return Err(UrlMismatch::Count { advertised: advertised.to_vec(), initial: initial.to_vec() });
    }
    let mut only_advertised = Vec::new();
    let mut only_initial: Vec<&Url> = initial.iter().collect();
    for url in advertised {
        match only_initial.iter().position(|other| *other == url) {
            Some(index) => _ = only_initial.remove(index),
            None => only_advertised.push(Resolved::look_up(url)?),
        }
    }
    let mut candidates = only_initial.into_iter().map(Resolved::look_up).collect::<Result<Vec<_>, _>>()?;
    only_advertised.retain(|url| {
        let index = candidates.iter().position(|candidate| candidate.matches(url));
        index.map(|index| candidates.remove(index)).is_none()
    });
    match only_advertised.first().zip(candidates.first()) {
        Some((advertised, initial)) => {
            Err(UrlMismatch::Address { advertised: advertised.describe(), initial: initial.describe() })
        }
        None => Ok(()),
    }
}

/// A URL whose host name was replaced by an address.
///
/// Only two of a name's addresses count. With all of them, a name for the whole cluster would match every
/// member.
struct Resolved<'a> {
    given: &'a Url,
    /// The URL with the address that the resolver prefers.
    preferred: Url,
    /// The URL with the first IPv4 address, which etcd compares. Without one, it equals `preferred`.
    ipv4: Url,
}

impl Resolved<'_> {
    fn look_up(url: &Url) -> Result<Resolved<'_>, UrlMismatch> {
        let has_host = !url.is_unix() && !url.host().is_empty();
        let Some(port) = url.port().parse::<u16>().ok().filter(|_| has_host) else {
            return Ok(Resolved { given: url, preferred: url.clone(), ipv4: url.clone() });
        };
        let addresses: Vec<SocketAddr> = (url.host(), port).to_socket_addrs().into_iter().flatten().collect();
        let Some(preferred) = addresses.first() else {
            return Err(UrlMismatch::Unresolved { host: url.host().to_owned() });
        };
        let ipv4 = addresses.iter().find(|address| address.is_ipv4()).unwrap_or(preferred);
        let with_address = |address: &SocketAddr| url.with_host(&address.ip().to_string());
        Ok(Resolved { given: url, preferred: with_address(preferred), ipv4: with_address(ipv4) })
    }

    fn matches(&self, other: &Resolved<'_>) -> bool {
        self.preferred == other.preferred || self.ipv4 == other.ipv4
    }

    /// The URL as etcd's message shows it, which leaves `localhost` unresolved.
    fn describe(&self) -> String {
        if self.given.host() == "localhost" { self.given.to_string() } else { self.ipv4.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_retries_end_at_the_deadline() {
        assert_eq!(DnsRetry::start().next_delay("name"), Some(DNS_RETRY_INTERVAL));
        let expired = DnsRetry { deadline: Instant::now().checked_sub(Duration::from_millis(1)).unwrap() };
        assert_eq!(expired.next_delay("name"), None);
    }

    #[test]
    fn only_urls_that_differ_are_resolved() {
        let urls = |text| crate::parse_urls(text).unwrap();
        // The resolver rejects a name with an empty label without sending a query.
        let unresolved = compare_peer_urls(&urls("http://a..b:1"), &urls("http://127.0.0.1:1"));
        assert!(matches!(unresolved, Err(UrlMismatch::Unresolved { host }) if host == "a..b"));
        let by_name = urls("http://a..b:1,http://localhost:2");
        assert!(compare_peer_urls(&by_name, &urls("http://a..b:1,http://127.0.0.1:2")).is_ok());
        let other_port = compare_peer_urls(&by_name, &urls("http://a..b:1,http://127.0.0.1:3"));
        assert!(matches!(other_port, Err(UrlMismatch::Address { .. })));
    }
}

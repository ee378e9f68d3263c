//! URLs of listeners and members, validated by etcd's rules and with its error messages.

use oxetcd_gotext::url::{self as go, MemberUrlError};
use std::{collections::BTreeSet, fmt, net::Ipv6Addr, str::FromStr};

/// An address such as `http://127.0.0.1:2379` or `unix://path`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Url(go::Url);

impl FromStr for Url {
    type Err = MemberUrlError;

    fn from_str(text: &str) -> Result<Url, MemberUrlError> {
        go::Url::parse_member(text).map(Url)
    }
}

impl Url {
    /// The URL as text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// `http`, `https`, `unix` or `unixs`.
    pub fn scheme(&self) -> &str {
        self.0.scheme()
    }

    /// Whether it names a Unix socket.
    pub fn is_unix(&self) -> bool {
        self.scheme().starts_with("unix")
    }

    /// Whether its scheme requires TLS.
    pub fn is_tls(&self) -> bool {
        matches!(self.scheme(), "https" | "unixs")
    }

    /// The host, without the brackets of an IPv6 address. A Unix socket's authority is split like a host and
    /// a port.
    pub fn host(&self) -> &str {
        self.0.host_and_port().map_or(self.0.host(), |(host, _)| host)
    }

    /// The port; empty if there is none.
    pub fn port(&self) -> &str {
        self.0.host_and_port().map_or("", |(_, port)| port)
    }

    /// This URL with its host replaced; unchanged if `host` is not valid in a URL.
    pub(super) fn with_host(&self, host: &str) -> Url {
        let scheme = self.scheme();
        let port = self.port();
        let text = match host.parse::<Ipv6Addr>() {
            Ok(_) => format!("{scheme}://[{host}]:{port}"),
            Err(_) => format!("{scheme}://{host}:{port}"),
        };
        text.parse().unwrap_or_else(|_| self.clone())
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Parses a comma-separated list, sorted and without duplicates.
///
/// # Errors
/// When a URL is invalid.
pub fn parse_urls(text: &str) -> Result<Vec<Url>, MemberUrlError> {
    let urls = text.split(',').map(Url::from_str).collect::<Result<BTreeSet<_>, _>>()?;
    Ok(urls.into_iter().collect())
}

/// Formats URLs as a comma-separated list.
pub(super) fn join(urls: &[Url]) -> String {
    urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_split_into_components() {
        let cases = [
            ("http://127.0.0.1:2379", "http", "127.0.0.1", "2379"),
            ("HTTPS://Host:1", "https", "Host", "1"),
            (" http://localhost:2379 ", "http", "localhost", "2379"),
            ("http://[::1]:2379", "http", "::1", "2379"),
            ("http://:2379", "http", "", "2379"),
            ("unix://localhost:1", "unix", "localhost", "1"),
            ("unixs:///run/etcd", "unixs", "", ""),
        ];
        for (text, scheme, host, port) in cases {
            let url = Url::from_str(text).expect(text);
            assert_eq!((url.scheme(), url.host(), url.port()), (scheme, host, port), "{text}");
        }
    }

    #[test]
    fn lists_are_sorted_and_without_repetition() {
        let urls = parse_urls("http://b:1, http://a:1,http://b:1").expect("these are URLs");
        assert_eq!(join(&urls), "http://a:1,http://b:1");
        assert!(parse_urls("http://a:1,,http://b:1").is_err());
    }
}

//! Addresses of members, in the forms that etcd's tools accept.

use oxetcd_gotext::url::Parts;
use std::path::PathBuf;

/// Where a member listens, and whether the connection must be encrypted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub(crate) address: Address,
    pub(crate) tls: TlsNeed,
    /// The name a certificate is checked against, and the authority of requests.
    pub(crate) server_name: String,
    text: String,
}

/// A socket address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// `host:port`.
    Tcp(String),
    /// A socket file.
    Unix(PathBuf),
}

/// Whether an endpoint uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsNeed {
    /// Never, whatever is configured.
    Never,
    /// If it is configured.
    IfConfigured,
    /// Always.
    Always,
}

impl Endpoint {
    /// Parses an endpoint. This never fails: anything unrecognised is treated as `host:port`, and fails when
    /// it is dialled.
    pub fn parse(text: &str) -> Self {
        let parts = Parts::split(text);
        let is_unix = |scheme: &str| ["unix", "unixs"].iter().any(|unix| scheme.eq_ignore_ascii_case(unix));
        let (scheme, rest) = match parts.scheme {
            Some(scheme) => (scheme, parts.rest),
            // A Unix socket may omit the slashes: `unix:path`.
            None => text.split_once(':').filter(|(scheme, _)| is_unix(scheme)).unwrap_or(("", text)),
        };
        let scheme = scheme.to_ascii_lowercase();
        let tls = match scheme.as_str() {
            "https" | "unixs" => TlsNeed::Always,
            "http" => TlsNeed::Never,
            _ => TlsNeed::IfConfigured,
        };
        let (address, server_name) = match scheme.as_str() {
            "unix" | "unixs" => {
                let path = PathBuf::from(rest);
                let name = path.file_name().map(|name| name.to_string_lossy().into_owned());
                (Address::Unix(path), name.unwrap_or_default())
            }
            // Userinfo is ignored: members authenticate by tokens.
            // A URL escapes the `%` before the zone of an IPv6 address.
            "http" | "https" => (Address::Tcp(parts.host.replacen("%25", "%", 1)), server_name(parts.host)),
            "" => (Address::Tcp(text.to_owned()), server_name(text)),
            _ => (Address::Tcp(text.to_owned()), rest.to_owned()),
        };
        Endpoint { address, tls, server_name, text: text.to_owned() }
    }

    /// Whether the scheme requires TLS.
    pub fn needs_tls(&self) -> bool {
        self.tls == TlsNeed::Always
    }

    /// Whether connections are encrypted, for a client that has a TLS connector or not.
    pub fn is_encrypted(&self, has_tls: bool) -> bool {
        match self.tls {
            TlsNeed::Never => false,
            TlsNeed::IfConfigured => has_tls,
            TlsNeed::Always => true,
        }
    }

    /// Removes the unencrypted endpoints from `found`, which members or DNS have named, if any of `given` is
    /// encrypted.
    pub fn keep_encryption(given: &[String], mut found: Vec<String>, has_tls: bool) -> Vec<String> {
        let is_encrypted = |text: &String| Endpoint::parse(text).is_encrypted(has_tls);
        if given.iter().any(is_encrypted) {
            found.retain(is_encrypted);
        }
        found
    }

    /// The address as it was given.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl crate::config::Config {
    /// Whether there are credentials, the endpoints use TLS, and `url`, which a member advertises, lacks it.
    #[doc(hidden)]
    pub fn would_expose_credentials(&self, url: &str) -> bool {
        let kept = || Endpoint::keep_encryption(&self.endpoints, vec![url.to_owned()], self.tls.is_some());
        self.credentials.is_some() && !self.endpoints.iter().any(|given| given == url) && kept().is_empty()
    }
}

/// Strips what certificates omit: the trailing dot of an absolute name, and the zone of an IPv6 address.
fn server_name(address: &str) -> String {
    if let Some((ip, rest)) = address.split_once('%')
        && let Some((_zone, port)) = rest.split_once(']')
    {
        return format!("{ip}]{port}");
    }
    match address.rsplit_once(':') {
        Some((host, port)) => format!("{}:{port}", host.strip_suffix('.').unwrap_or(host)),
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{Address, Endpoint, TlsNeed};

    fn check(text: &str, address: &str, unix: bool, tls: TlsNeed, name: &str) {
        let endpoint = Endpoint::parse(text);
        let expected = if unix { Address::Unix(address.into()) } else { Address::Tcp(address.into()) };
        assert_eq!(
            (&endpoint.address, endpoint.tls, &*endpoint.server_name),
            (&expected, tls, name),
            "{text}"
        );
        assert_eq!(endpoint.as_str(), text);
    }

    #[test]
    fn reads_every_form() {
        use TlsNeed::{Always, IfConfigured, Never};
        check("127.0.0.1:2379", "127.0.0.1:2379", false, IfConfigured, "127.0.0.1:2379");
        check("[::1]:2379", "[::1]:2379", false, IfConfigured, "[::1]:2379");
        check("https://[fe80::5%25eth0]:1", "[fe80::5%eth0]:1", false, Always, "[fe80::5]:1");
        check("http://[fe80::5%252]:1", "[fe80::5%2]:1", false, Never, "[fe80::5]:1");
        check("http://[fe80::5%eth0]:1", "[fe80::5%eth0]:1", false, Never, "[fe80::5]:1");
        check("[fe80::5%252]:1", "[fe80::5%252]:1", false, IfConfigured, "[fe80::5]:1");
        check("http://a:1", "a:1", false, Never, "a:1");
        check("http://a:1/path?x", "a:1", false, Never, "a:1");
        check("https://a:1", "a:1", false, Always, "a:1");
        check("HTTPS://a:1", "a:1", false, Always, "a:1");
        check("Http://user:p%40ss@a:1/", "a:1", false, Never, "a:1");
        check(":2379", ":2379", false, IfConfigured, ":2379");
        check("UNIX:local", "local", true, IfConfigured, "local");
        check("https://a.example.org.:1", "a.example.org.:1", false, Always, "a.example.org:1");
        check("a.example.org.:1", "a.example.org.:1", false, IfConfigured, "a.example.org:1");
        check("unix:local", "local", true, IfConfigured, "local");
        check("unix://localhost:1", "localhost:1", true, IfConfigured, "localhost:1");
        check("unixs:///run/etcd.sock", "/run/etcd.sock", true, Always, "etcd.sock");
        check("", "", false, IfConfigured, "");
    }
}

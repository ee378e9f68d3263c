//! Peer URLs, and failover between the URLs of one member.

use oxetcd_dns::{Proxies, Traffic};
use oxetcd_gotext::url::Parts;
use parking_lot::Mutex;
use std::{fmt, str::FromStr, sync::Arc};

/// Where a member listens for its peers: `http://10.0.0.1:2380`, `unix://file`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerUrl {
    scheme: Scheme,
    rest: Arc<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheme {
    Http,
    Https,
    Unix,
    Unixs,
}

/// An invalid peer URL.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
#[error("invalid peer URL {url:?}: {problem}")]
pub struct UrlError {
    url: String,
    problem: Problem,
}

#[derive(Clone, Copy, Debug, thiserror::Error, PartialEq, Eq)]
enum Problem {
    #[error("the scheme must be http, https, unix or unixs")]
    Scheme,
    #[error("expected host:port without a path")]
    Address,
    #[error("the address must be non-empty printable ASCII")]
    Characters,
}

impl PeerUrl {
    /// Whether the scheme requires TLS.
    pub fn is_tls(&self) -> bool {
        matches!(self.scheme, Scheme::Https | Scheme::Unixs)
    }

    /// The path of a Unix socket.
    ///
    /// As in etcd, `unix://host:port` is a file named `host:port` in the working directory.
    pub fn socket_file(&self) -> Option<&str> {
        matches!(self.scheme, Scheme::Unix | Scheme::Unixs).then_some(&*self.rest)
    }

    /// `host:port`, unless this is a unix socket.
    pub fn address(&self) -> Option<&str> {
        matches!(self.scheme, Scheme::Http | Scheme::Https).then_some(&*self.rest)
    }

    /// The kind of traffic, which selects the forward proxy.
    pub fn traffic(&self) -> Traffic {
        if self.is_tls() { Traffic::Https } else { Traffic::Http }
    }

    /// Formats `message`, and appends the proxy through which this URL is reached, if there is one.
    pub fn mention_proxy(&self, proxies: &Proxies, message: impl fmt::Display) -> String {
        match self.address() {
            Some(address) => proxies.mention(address, self.traffic(), message),
            None => message.to_string(),
        }
    }
}

impl FromStr for PeerUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let invalid = |problem| UrlError { url: text.to_owned(), problem };
        let parts = Parts::split(text);
        let (scheme, rest) = match parts.scheme {
            Some("http") => (Scheme::Http, parts.host),
            Some("https") => (Scheme::Https, parts.host),
            Some("unix") => (Scheme::Unix, parts.rest),
            Some("unixs") => (Scheme::Unixs, parts.rest),
            _ => return Err(invalid(Problem::Scheme)),
        };
        let has_path = parts.tail.starts_with('/') && !parts.tail.trim_end_matches('/').is_empty();
        if matches!(scheme, Scheme::Http | Scheme::Https) && (has_path || !rest.contains(':')) {
            return Err(invalid(Problem::Address));
        }
        if rest.is_empty() || !rest.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid(Problem::Characters));
        }
        Ok(PeerUrl { scheme, rest: rest.into() })
    }
}

impl fmt::Display for PeerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.scheme {
            Scheme::Http => "http",
            Scheme::Https => "https",
            Scheme::Unix => "unix",
            Scheme::Unixs => "unixs",
        };
        write!(f, "{scheme}://{}", self.rest)
    }
}

/// The URLs of one member. One is used until it fails, then the next.
pub(crate) struct UrlPicker {
    state: Mutex<Picked>,
}

struct Picked {
    urls: Vec<PeerUrl>,
    at: usize,
}

impl UrlPicker {
    /// Invalid URLs are logged and skipped.
    pub(crate) fn new(urls: &[String]) -> UrlPicker {
        UrlPicker { state: Mutex::new(Picked { urls: parse(urls), at: 0 }) }
    }

    pub(crate) fn replace(&self, urls: &[String]) {
        *self.state.lock() = Picked { urls: parse(urls), at: 0 };
    }

    /// The URL in use, `None` if there is none at all.
    pub(crate) fn pick(&self) -> Option<PeerUrl> {
        let state = self.state.lock();
        state.urls.get(state.at).cloned()
    }

    /// Lists all URLs for a log line, each with its proxy.
    pub(crate) fn describe(&self, proxies: Option<&Proxies>) -> String {
        let describe = |url: &PeerUrl| match proxies {
            Some(proxies) => url.mention_proxy(proxies, url),
            None => url.to_string(),
        };
        self.state.lock().urls.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    /// Moves on from `url`. Repeated reports of the same failure have no effect.
    pub(crate) fn failed(&self, url: &PeerUrl) {
        let mut state = self.state.lock();
        if state.urls.get(state.at) == Some(url) {
            state.at = (state.at + 1) % state.urls.len();
        }
    }
}

fn parse(urls: &[String]) -> Vec<PeerUrl> {
    let parsed = urls.iter().filter_map(|url| match url.parse() {
        Ok(url) => Some(url),
        Err(error) => {
            tracing::warn!(error = %error, "ignoring invalid peer URL");
            None
        }
    });
    parsed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read_and_written() {
        for good in ["http://127.0.0.1:2380", "https://[::1]:1", "unix://localhost:2380", "unixs:///tmp/a"] {
            assert_eq!(good.parse::<PeerUrl>().unwrap().to_string(), good);
        }
        assert_eq!("http://a:1/".parse::<PeerUrl>().unwrap().address(), Some("a:1"));
        assert_eq!("unix:///tmp/a".parse::<PeerUrl>().unwrap().socket_file(), Some("/tmp/a"));
        for bad in ["", "127.0.0.1:2380", "ftp://a:1", "http://", "http://a", "http://a:1/b", "http://a b:1"]
        {
            assert!(bad.parse::<PeerUrl>().is_err(), "{bad}");
        }
    }

    #[test]
    fn the_next_url_is_used_when_one_fails() {
        let urls = ["http://a:1", "nonsense", "http://b:1"].map(String::from);
        let picker = UrlPicker::new(&urls);
        let a = picker.pick().unwrap();
        picker.failed(&a);
        picker.failed(&a);
        let b = picker.pick().unwrap();
        assert_eq!(b.to_string(), "http://b:1");
        picker.failed(&b);
        assert_eq!(picker.pick().unwrap(), a);
        picker.replace(&[]);
        assert_eq!(picker.pick(), None);
        picker.failed(&a);
    }
}

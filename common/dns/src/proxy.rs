//! Forward proxies from the environment, chosen as Go's `net/http` and grpc-go choose them.
//!
//! | Traffic | Variable | Through an HTTP proxy |
//! |---|---|---|
//! | gRPC, with or without TLS | `HTTPS_PROXY` | `CONNECT` |
//! | HTTPS | `HTTPS_PROXY` | `CONNECT` |
//! | HTTP | `HTTP_PROXY` | requests in absolute form |
//!
//! `NO_PROXY` lists exceptions. Lower-case names are used if the upper-case ones are empty. The environment
//! is read once.
//!
//! hyper-util's matcher follows curl, whose rules differ (ports, leading dots, loopback, `ALL_PROXY`), and
//! its tunnel fails when a gRPC server's first frame arrives together with the proxy's response.

mod handshake;
mod url;

use crate::connect::connect_from;
use http::{HeaderValue, Request, header::PROXY_AUTHORIZATION};
use oxetcd_gotext::{
    os::{causes, error_text},
    url::split_host_port,
};
use std::{error::Error, fmt, io, net::IpAddr, sync::LazyLock};
use tokio::net::TcpStream;
use url::ProxyUrl;

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Traffic {
    /// gRPC, with or without TLS.
    Grpc,
    /// HTTP over TLS.
    Https,
    /// Plain HTTP/1.1. Each request must pass [`Proxies::prepare`].
    Http,
}

/// Why connecting through a proxy failed. It has no source: given the cause's kind, callers would blame the
/// destination instead of the proxy.
#[derive(Debug, thiserror::Error)]
enum ProxyError {
    #[error("proxyconnect tcp {proxy}: {}", error_text(cause))]
    Connect { proxy: String, cause: io::Error },
    #[error("proxy {proxy}: {cause}")]
    Handshake { proxy: String, cause: handshake::HandshakeError },
    #[error("proxy {0}: TLS to a proxy is not supported; use an http:// or socks5:// proxy, or NO_PROXY")]
    Tls(String),
    #[error("HTTP_PROXY is not used in a CGI program, where a request can set it")]
    Cgi,
}

impl From<ProxyError> for io::Error {
    fn from(error: ProxyError) -> Self {
        io::Error::other(error)
    }
}

/// Whether `error` comes from connecting to a proxy. Its message then names that proxy.
pub fn is_proxy_error(error: &(dyn Error + 'static)) -> bool {
    causes(error).any(|cause| cause.is::<ProxyError>())
}

/// Which destinations are reached through which proxy. The default is none.
#[derive(Debug, Default)]
pub struct Proxies {
    http: Option<ProxyUrl>,
    https: Option<ProxyUrl>,
    bypass: Bypass,
    is_cgi: bool,
}

impl Proxies {
    /// The settings of this process's environment.
    pub fn of_environment() -> &'static Proxies {
        static PROXIES: LazyLock<Proxies> =
            LazyLock::new(|| Proxies::from_variables(|name| std::env::var(name).ok()));
        &PROXIES
    }

    /// The settings in the variables that `variable` returns. An invalid proxy URL is logged and, as in Go,
    /// not used.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Proxies {
        let set = |name: &str| variable(name).filter(|value| !value.is_empty());
        let either = |name: &str| set(name).or_else(|| set(&name.to_ascii_lowercase()));
        let url = |name: &str| {
            let url = ProxyUrl::parse(&either(name)?);
            if url.is_none() {
                // The value may hold a password.
                tracing::warn!("environment-variable" = name, "ignoring invalid proxy URL");
            }
            url
        };
        Proxies {
            http: url("HTTP_PROXY"),
            https: url("HTTPS_PROXY"),
            bypass: Bypass::parse(&either("NO_PROXY").unwrap_or_default()),
            is_cgi: set("REQUEST_METHOD").is_some(),
        }
    }

    /// Connects to `address` (`host:port`; HTTP and HTTPS have default ports), directly or through its proxy,
    /// which then resolves the name. `local` is the address to connect from. The caller limits the time.
    ///
    /// # Errors
    /// When the destination or the proxy cannot be reached, or the proxy refuses. There is no fallback to a
    /// direct connection.
    pub async fn connect(
        &self,
        address: &str,
        traffic: Traffic,
        local: Option<IpAddr>,
    ) -> io::Result<TcpStream> {
        let address = with_port(address, traffic);
        let Some(url) = self.select(&address, traffic) else { return connect_from(&address, local).await };
        let proxy = url.address(traffic);
        match traffic {
            Traffic::Http if self.is_cgi => return Err(ProxyError::Cgi.into()),
            // grpc-go ignores the scheme.
            Traffic::Http | Traffic::Https if url.is_tls() => return Err(ProxyError::Tls(proxy).into()),
            _ => {}
        }
        let mut stream = match connect_from(&proxy, local).await {
            Ok(stream) => stream,
            Err(cause) => return Err(ProxyError::Connect { proxy, cause }.into()),
        };
        let tunnelled = match traffic {
            _ if url.is_socks() => handshake::socks5(&mut stream, &address, url).await,
            Traffic::Http => Ok(()),
            _ => handshake::http_connect(&mut stream, &address, url).await,
        };
        tunnelled.map(|()| stream).map_err(|cause| ProxyError::Handshake { proxy, cause }.into())
    }

    /// Waits until [`Proxies::connect`] needs no resolver: looks up the host of `address`, or that of its
    /// proxy.
    ///
    /// # Errors
    /// When that name cannot be resolved.
    pub async fn resolve(&self, address: &str, traffic: Traffic) -> io::Result<()> {
        let address = with_port(address, traffic);
        let proxy = self.proxy_for(&address, traffic);
        crate::hosts::resolve(crate::hosts::split(proxy.as_deref().unwrap_or(&address))?.0).await.map(drop)
    }

    /// The `host:port` of the proxy through which `address` is reached, if there is one.
    pub fn proxy_for(&self, address: &str, traffic: Traffic) -> Option<String> {
        self.select(&with_port(address, traffic), traffic).map(|url| url.address(traffic))
    }

    /// Formats a message about a connection to `address`, and appends the proxy that the connection uses. A
    /// timeout or a reset would otherwise blame the destination. A [proxy's own error](is_proxy_error) needs
    /// no such addition.
    pub fn mention(&self, address: &str, traffic: Traffic, message: impl fmt::Display) -> String {
        match self.proxy_for(address, traffic) {
            Some(proxy) => format!("{message} (via proxy {proxy})"),
            None => message.to_string(),
        }
    }

    /// Whether plain HTTP requests to `address` are addressed to a proxy.
    pub fn forwards(&self, address: &str) -> bool {
        self.forwarder(address).is_some()
    }

    /// If a proxy [forwards](Proxies::forwards) plain HTTP to `address`, puts `request` into absolute form
    /// and adds the proxy's credentials.
    ///
    /// # Errors
    /// When `address` cannot be part of a URI.
    pub fn prepare<B>(&self, address: &str, request: &mut Request<B>) -> Result<(), http::Error> {
        let Some(url) = self.forwarder(address) else { return Ok(()) };
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = format!("http://{address}{path}").parse()?;
        if let Some(authorization) = url.authorization() {
            let mut value = HeaderValue::try_from(authorization)?;
            value.set_sensitive(true);
            request.headers_mut().insert(PROXY_AUTHORIZATION, value);
        }
        Ok(())
    }

    fn forwarder(&self, address: &str) -> Option<&ProxyUrl> {
        self.http.as_ref()?;
        self.select(&with_port(address, Traffic::Http), Traffic::Http).filter(|url| !url.is_socks())
    }

    fn select(&self, address: &str, traffic: Traffic) -> Option<&ProxyUrl> {
        let url = if traffic == Traffic::Http { &self.http } else { &self.https };
        url.as_ref()
            .filter(|_| split_host_port(address).is_some_and(|(host, port)| !self.bypass.covers(host, port)))
    }
}

fn with_port(address: &str, traffic: Traffic) -> String {
    match traffic {
        Traffic::Http if split_host_port(address).is_none() => format!("{address}:80"),
        Traffic::Https if split_host_port(address).is_none() => format!("{address}:443"),
        _ => address.to_owned(),
    }
}

// `NO_PROXY`, by Go's rules.

/// The destinations that are reached directly.
#[derive(Debug, Default)]
struct Bypass(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    hosts: Hosts,
    /// Empty for any.
    port: String,
}

#[derive(Debug)]
enum Hosts {
    /// `*`.
    All,
    /// `10.0.0.0/8`, or one address.
    Network { base: IpAddr, prefix_bits: u32 },
    /// `example.org`: that name and all below it.
    Domain(String),
    /// `.example.org` or `*.example.org`: names with this suffix.
    Below(String),
}

impl Bypass {
    /// Parses a comma-separated list. An entry that is neither an address nor a network is a name.
    fn parse(list: &str) -> Self {
        Bypass(list.split(',').filter_map(|entry| Rule::parse(&entry.trim().to_lowercase())).collect())
    }

    /// Whether `host` at `port` is listed, or is this machine.
    fn covers(&self, host: &str, port: &str) -> bool {
        let without_zone = host.split('%').next().unwrap_or_default();
        let ip = without_zone.parse().ok().map(|ip: IpAddr| ip.to_canonical());
        if host.is_empty() || host == "localhost" || ip.is_some_and(|ip| ip.is_loopback()) {
            return true;
        }
        let name = host.to_lowercase();
        self.0.iter().any(|rule| (rule.port.is_empty() || rule.port == port) && rule.hosts.contain(&name, ip))
    }
}

impl Rule {
    fn parse(entry: &str) -> Option<Rule> {
        if let Some(hosts) = if entry == "*" { Some(Hosts::All) } else { network(entry) } {
            return Some(Rule { hosts, port: String::new() });
        }
        let (host, port) = split_host_port(entry).unwrap_or((entry, ""));
        let hosts = match host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(base) => Hosts::Network { base, prefix_bits: bits(base).1 },
            Err(_) if host.is_empty() => return None,
            Err(_) if host.starts_with("*.") => Hosts::Below(host[1..].to_owned()),
            Err(_) if host.starts_with('.') => Hosts::Below(host.to_owned()),
            Err(_) => Hosts::Domain(host.to_owned()),
        };
        Some(Rule { hosts, port: port.to_owned() })
    }
}

impl Hosts {
    fn contain(&self, name: &str, ip: Option<IpAddr>) -> bool {
        match (self, ip) {
            (Hosts::All, _) => true,
            (Hosts::Network { base, prefix_bits }, Some(ip)) => {
                let (base, width) = bits(*base);
                let (ip, ip_width) = bits(ip);
                width == ip_width && (base ^ ip).checked_shr(width - prefix_bits).unwrap_or(0) == 0
            }
            (Hosts::Domain(domain), None) => {
                name.strip_suffix(domain).is_some_and(|front| front.is_empty() || front.ends_with('.'))
            }
            (Hosts::Below(suffix), None) => name.ends_with(suffix),
            _ => false,
        }
    }
}

fn network(entry: &str) -> Option<Hosts> {
    let (base, prefix_bits) = entry.split_once('/')?;
    let base = base.parse().ok()?;
    let prefix_bits = prefix_bits.parse().ok()?;
    (prefix_bits <= bits(base).1).then_some(Hosts::Network { base, prefix_bits })
}

/// An address as a number, and its width.
fn bits(ip: IpAddr) -> (u128, u32) {
    match ip {
        IpAddr::V4(ip) => (ip.to_bits().into(), 32),
        IpAddr::V6(ip) => (ip.to_bits(), 128),
    }
}

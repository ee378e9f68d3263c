//! The name servers of this machine, from `resolv.conf`.
//!
//! Windows has no such file, so this module is absent there, and callers name a server with
//! [`Resolver::asking`].

use super::Resolver;
use crate::cache::{Cache, Failure};
use hickory_proto::rr::Name;
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _},
    time::Duration,
};

/// The environment variable that replaces the system's name servers with one `ADDRESS:PORT`.
pub const NAME_SERVER_VARIABLE: &str = "OXETCD_NAME_SERVER";

/// The name server used when this machine's configuration lists none.
const LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 53);

/// The system's resolver configuration.
const RESOLV_CONF: &str = "/etc/resolv.conf";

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
        let mut text = String::from_utf8_lossy(&std::fs::read(RESOLV_CONF).unwrap_or_default()).into_owned();
        for (keyword, variable) in [("search", "LOCALDOMAIN"), ("options", "RES_OPTIONS")] {
            text.extend(std::env::var(variable).map(|value| format!("\n{keyword} {value}")));
        }
        Ok(from_resolv_conf(&text))
    }
}

/// [`Resolver::names`] with the system's resolver, or the last good names while that is slow or silent. If it
/// cannot be set up, the error is logged and there are none.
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

/// Parses `resolv.conf`, with the limits that its manual gives. Unknown options are skipped.
fn from_resolv_conf(text: &str) -> Resolver {
    let (settings, _skipped) = resolv_conf::Config::parse_with_errors(text.as_bytes());
    let mut servers: Vec<SocketAddr> = text.lines().filter_map(name_server).take(3).collect();
    if servers.is_empty() {
        servers.push(LOCAL);
    }
    // A resolver serves only a few lookups, so a random start spreads them as a counter would.
    let first = if settings.rotate { rand::random_range(0..servers.len()) } else { 0 };
    servers.rotate_left(first);
    let mut search: Vec<String> = settings.get_last_search_or_domain().cloned().collect();
    search.extend(settings.get_system_domain().filter(|_| search.is_empty()));
    Resolver {
        servers,
        search: search.iter().flat_map(Name::from_str_relaxed).collect(),
        ndots: settings.ndots.min(15),
        timeout: Duration::from_secs(settings.timeout.clamp(1, 30).into()),
        attempts: settings.attempts.clamp(1, 5),
        has_edns: settings.edns0,
        only_tcp: settings.use_vc,
    }
}

/// The address in a `nameserver` line. A link-local address is usable only with its zone. `resolv_conf` rejects
/// zones such as `br-lan`, and cannot turn the name of an interface into its index.
fn name_server(line: &str) -> Option<SocketAddr> {
    let mut words = line.split(['#', ';']).next()?.split_whitespace();
    let (Some("nameserver"), Some(host)) = (words.next(), words.next()) else { return None };
    // Only an address is passed on, so the system's resolver sends no query.
    host.split('%').next()?.parse::<IpAddr>().ok()?;
    (host, LOCAL.port()).to_socket_addrs().ok()?.next()
}

#[cfg(test)]
mod tests {
    use super::from_resolv_conf;

    #[tokio::test]
    async fn search_domains_apply_to_relative_names_only() {
        let tried = |ndots: u8, name: &str| {
            let settings = format!("nameserver 192.0.2.1\nsearch x.test y.test\noptions ndots:{ndots}\n");
            let names = from_resolv_conf(&settings).candidates(name.parse().expect("a name"));
            names.iter().map(|name| name.to_ascii()).collect::<Vec<_>>()
        };
        assert_eq!(tried(2, "_a._tcp.b"), ["_a._tcp.b.", "_a._tcp.b.x.test.", "_a._tcp.b.y.test."]);
        assert_eq!(tried(3, "_a._tcp.b"), ["_a._tcp.b.x.test.", "_a._tcp.b.y.test.", "_a._tcp.b."]);
        assert_eq!(tried(5, "_a._tcp.b."), ["_a._tcp.b."]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_link_local_server_keeps_its_zone() {
        let text = "nameserver fe80::53%lo\nnameserver fe80::1%absent0\nnameserver localhost\nnameserver fe80::2%7 # x";
        let servers: Vec<_> = from_resolv_conf(text).servers.iter().map(ToString::to_string).collect();
        assert_eq!(servers, ["[fe80::53%1]:53", "[fe80::2%7]:53"]);
    }

    #[tokio::test]
    async fn unknown_options_are_ignored() {
        for options in
            ["", "options edns0 trust-ad\n", "options no-aaaa use-vc frobnicate:7\nsortlist 1.2.3.4\n"]
        {
            let text = format!(
                "# a comment\nsearch example.org\n{options}nameserver 192.0.2.1\nnameserver 192.0.2.2\n"
            );
            assert_eq!(from_resolv_conf(&text).servers[0].to_string(), "192.0.2.1:53", "{text}");
        }
        assert_eq!(from_resolv_conf("options x\n").servers, [super::LOCAL]);
    }
}

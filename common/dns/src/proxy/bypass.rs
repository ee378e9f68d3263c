//! `NO_PROXY`, by Go's rules.

use oxetcd_gotext::url::split_host_port;
use std::net::IpAddr;

/// The destinations that are reached directly.
#[derive(Debug, Default)]
pub(super) struct Bypass(Vec<Rule>);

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
    pub(super) fn parse(list: &str) -> Self {
        Bypass(list.split(',').filter_map(|entry| Rule::parse(&entry.trim().to_lowercase())).collect())
    }

    /// Whether `host` at `port` is listed, or is this machine.
    pub(super) fn covers(&self, host: &str, port: &str) -> bool {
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

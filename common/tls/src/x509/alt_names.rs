//! Subject alternative names.

use super::der::{Reader, ascii, primitive};
use oxetcd_gotext::url::Url;
use std::net::{IpAddr, Ipv4Addr};

/// The kinds of `GeneralName` that are understood.
pub(super) const EMAIL: u8 = primitive(1);
pub(super) const DNS: u8 = primitive(2);
pub(super) const URI: u8 = primitive(6);
pub(super) const IP: u8 = primitive(7);

/// A certificate's subject alternative names. Other kinds are skipped.
#[derive(Debug, Default)]
pub(crate) struct AltNames {
    /// The extension's value; empty if there is none.
    pub(super) encoded: Vec<u8>,
    pub(crate) dns: Vec<String>,
    pub(crate) addresses: Vec<IpAddr>,
    pub(super) emails: Vec<String>,
    pub(super) uris: Vec<Uri>,
}

impl AltNames {
    pub(super) fn parse(mut value: Reader<'_>) -> Option<AltNames> {
        let mut names = AltNames { encoded: value.0.to_vec(), ..AltNames::default() };
        for (kind, name) in value.sequence()?.all(Reader::any)? {
            match kind {
                EMAIL => names.emails.push(ascii(name)?.to_owned()),
                DNS => names.dns.push(ascii(name)?.to_owned()),
                URI => names.uris.push(Uri::parse(ascii(name)?)?),
                IP => names.addresses.push(address(name)?),
                _ => {}
            }
        }
        Some(names)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.dns.is_empty() && self.addresses.is_empty() && self.emails.is_empty() && self.uris.is_empty()
    }
}

pub(super) fn address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from)).ok()
}

/// Whether `name` is empty, or consists of non-empty labels of visible characters. A trailing dot is invalid.
pub(super) fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic());
    name.is_empty() || name.split('.').all(is_label)
}

/// A URI, such as a SPIFFE id, that is well-formed for Go's `net/url`.
#[derive(Debug)]
pub(super) struct Uri {
    pub(super) text: String,
    /// With the port, unescaped; empty if there is none.
    host: String,
}

impl Uri {
    pub(super) fn parse(text: &str) -> Option<Uri> {
        let host = Url::parse(text).ok()?.decoded_host().into_owned();
        is_domain(&host).then(|| Uri { text: text.to_owned(), host })
    }

    /// The domain that name constraints apply to; `None` if the host is missing, ambiguous or an IP address.
    pub(super) fn domain(&self) -> Option<&str> {
        let domain = match self.host.split_once(':') {
            None if self.host.is_empty() => return None,
            None => &self.host,
            Some((domain, port)) if port.contains(':') || domain.contains(['[', ']']) => return None,
            Some((domain, _)) => domain,
        };
        domain.parse::<Ipv4Addr>().is_err().then_some(domain)
    }
}

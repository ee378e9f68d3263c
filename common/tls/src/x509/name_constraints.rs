//! The names that an authority permits or excludes for all certificates below it.

use super::{
    alt_names::{AltNames, DNS, EMAIL, IP, URI, address, is_domain},
    der::{Reader, ascii, constructed},
    error::NameError,
};
use std::{fmt::Display, net::IpAddr};

/// The extension.
#[derive(Debug)]
pub(super) struct NameConstraints {
    permitted: Subtrees,
    excluded: Subtrees,
}

/// One of its two lists, by kind of name. Domains are in lower case.
#[derive(Debug, Default)]
struct Subtrees {
    is_exclusion: bool,
    dns: Vec<String>,
    uri_domains: Vec<String>,
    email_domains: Vec<String>,
    mailboxes: Vec<Mailbox>,
    addresses: IpRanges,
    has_unknown_kind: bool,
}

impl NameConstraints {
    pub(super) fn parse(mut value: Reader<'_>) -> Option<NameConstraints> {
        let mut fields = value.sequence()?;
        let permitted = fields.optional(constructed(0), Reader::nested)?.unwrap_or_default();
        let excluded = fields.optional(constructed(1), Reader::nested)?.unwrap_or_default();
        if !value.is_empty() || !fields.is_empty() || (permitted.is_empty() && excluded.is_empty()) {
            return None;
        }
        let excluded = Subtrees { is_exclusion: true, ..Subtrees::parse(excluded)? };
        Some(NameConstraints { permitted: Subtrees::parse(permitted)?, excluded })
    }

    /// Whether every constraint is of a kind that [`check`] enforces.
    pub(super) fn are_all_known(&self) -> bool {
        !self.permitted.has_unknown_kind && !self.excluded.has_unknown_kind
    }

    /// Checks that a name is permitted and not excluded. `contain` returns whether a list has the name, or
    /// `None` if the list has no names of that kind.
    fn admit(
        &self,
        kind: &'static str,
        name: impl Display,
        contain: impl Fn(&Subtrees) -> Option<bool>,
    ) -> Result<(), NameError> {
        match (contain(&self.permitted), contain(&self.excluded)) {
            (Some(false), _) => Err(NameError::NotPermitted(kind, name.to_string())),
            (_, Some(true)) => Err(NameError::Excluded(kind, name.to_string())),
            _ => Ok(()),
        }
    }
}

/// Checks a certificate's names against the constraints of those above it. Under any constraint, even one of
/// another kind, a name that cannot be compared is an error.
pub(super) fn check(names: &AltNames, above: &[&NameConstraints]) -> Result<(), NameError> {
    if above.is_empty() {
        return Ok(());
    }
    let unmatchable = |kind, name: &str| NameError::Unmatchable(kind, name.to_owned());
    let uris = names.uris.iter().map(|uri| uri.domain().ok_or_else(|| unmatchable("URI", &uri.text)));
    let uri_domains = uris.collect::<Result<Vec<_>, _>>()?;
    let emails = names
        .emails
        .iter()
        .map(|text| Mailbox::parse(text).ok_or_else(|| unmatchable("email address", text)));
    let mailboxes = emails.collect::<Result<Vec<_>, _>>()?;
    for constraints in above {
        for address in &names.addresses {
            constraints.admit("IP address", address, |list| list.addresses.contain(*address))?;
        }
        for name in &names.dns {
            if !is_domain(name) {
                return Err(unmatchable("DNS name", name));
            }
            constraints.admit("DNS name", name, |list| list.has_domain(&list.dns, name))?;
        }
        for (uri, domain) in names.uris.iter().zip(&uri_domains) {
            if !is_domain(domain) {
                return Err(unmatchable("URI", &uri.text));
            }
            constraints.admit("URI", &uri.text, |list| list.has_domain(&list.uri_domains, domain))?;
        }
        for (text, mailbox) in names.emails.iter().zip(&mailboxes) {
            constraints.admit("email address", text, |list| list.has_mailbox(mailbox))?;
        }
    }
    Ok(())
}

impl Subtrees {
    fn parse(list: Reader<'_>) -> Option<Subtrees> {
        let mut subtrees = Subtrees::default();
        let mut ranges = Vec::new();
        for (kind, base) in list.all(|list| list.sequence()?.any())? {
            match kind {
                DNS => subtrees.dns.push(domain(base)?),
                URI => {
                    subtrees.uri_domains.push(domain(base).filter(|host| host.parse::<IpAddr>().is_err())?)
                }
                EMAIL if base.contains(&b'@') => subtrees.mailboxes.push(Mailbox::parse(ascii(base)?)?),
                EMAIL => subtrees.email_domains.push(domain(base)?),
                IP => ranges.push(IpRange::parse(base)?),
                _ => subtrees.has_unknown_kind = true,
            }
        }
        Some(Subtrees { addresses: IpRanges::new(ranges), ..subtrees })
    }

    fn has_domain(&self, domains: &[String], name: &str) -> Option<bool> {
        let name = name.to_ascii_lowercase();
        // `*.example.org` could stand for an excluded `a.example.org`.
        let wildcard_parent = parent(&name).filter(|_| self.is_exclusion && name.starts_with('*'));
        let matches = |domain: &String| {
            is_within(&name, domain) || (wildcard_parent.is_some() && wildcard_parent == parent(domain))
        };
        (!domains.is_empty()).then(|| domains.iter().any(matches))
    }

    fn has_mailbox(&self, mailbox: &Mailbox) -> Option<bool> {
        let exactly = (!self.mailboxes.is_empty()).then(|| self.mailboxes.contains(mailbox));
        exactly.max(self.has_domain(&self.email_domains, &mailbox.domain))
    }
}

fn domain(base: &[u8]) -> Option<String> {
    let text = ascii(base)?;
    (text != "." && is_domain(text.strip_prefix('.').unwrap_or(text))).then(|| text.to_ascii_lowercase())
}

fn parent(name: &str) -> Option<&str> {
    name.split_once('.').map(|(_, parent)| parent)
}

/// `example.org` holds itself and its subdomains, `.example.org` only the subdomains, and the empty domain
/// everything.
fn is_within(name: &str, domain: &str) -> bool {
    let ends_label = |front: &str| front.is_empty() || front.ends_with('.') || domain.starts_with('.');
    domain.is_empty() || name.strip_suffix(domain).is_some_and(ends_label)
}

// The IP ranges of a name constraint.
//
// Go searches a sorted list and compares one candidate. That is plain containment unless a range has host
// bits set or maps IPv4 into IPv6; for those, only the same search gives the same verdict.

/// An address, which may have host bits set, and the number of those bits.
#[derive(Clone, Copy, Debug)]
pub(super) struct IpRange {
    start: IpAddr,
    host_bits: u32,
}

impl IpRange {
    /// Parses an address followed by its mask.
    pub(super) fn parse(octets: &[u8]) -> Option<IpRange> {
        let (start, mask) = octets.split_at(octets.len() / 2);
        let start = address(start).filter(|_| start.len() == mask.len())?;
        let host_mask = mask.iter().fold(0u128, |bits, byte| bits << 8 | u128::from(!byte));
        let host_bits = host_mask.trailing_ones();
        (host_bits == host_mask.count_ones()).then_some(IpRange { start, host_bits })
    }

    fn contains(&self, address: IpAddr) -> bool {
        let difference = match (self.start.to_canonical(), address.to_canonical()) {
            (IpAddr::V4(start), IpAddr::V4(address)) => u128::from(start.to_bits() ^ address.to_bits()),
            (IpAddr::V6(start), IpAddr::V6(address)) => start.to_bits() ^ address.to_bits(),
            _ => return false,
        };
        difference & !self.host_mask() == 0
    }

    fn host_mask(&self) -> u128 {
        u128::MAX.unbounded_shr(128 - self.host_bits)
    }

    fn end(&self) -> IpAddr {
        match self.start {
            IpAddr::V4(start) => IpAddr::V4((start.to_bits() | self.host_mask() as u32).into()),
            IpAddr::V6(start) => IpAddr::V6((start.to_bits() | self.host_mask()).into()),
        }
    }
}

/// Ranges in order, without those that lie within their predecessor.
#[derive(Debug, Default)]
pub(super) struct IpRanges(Vec<IpRange>);

impl IpRanges {
    pub(super) fn new(mut ranges: Vec<IpRange>) -> IpRanges {
        ranges.sort_by_key(|range| (range.start, std::cmp::Reverse(range.host_bits)));
        ranges.dedup_by(|next, kept| {
            next.start.is_ipv4() == kept.start.is_ipv4()
                && kept.contains(next.start)
                && kept.contains(next.end())
        });
        IpRanges(ranges)
    }

    /// Whether a range contains `address`, by Go's search; `None` if there are no ranges.
    pub(super) fn contain(&self, address: IpAddr) -> Option<bool> {
        let (v4, v6) = self.0.split_at(self.0.partition_point(|range| range.start.is_ipv4()));
        let family = if address.is_ipv4() { v4 } else { v6 };
        let candidate = family.partition_point(|range| range.start <= address).saturating_sub(1);
        (!self.0.is_empty()).then(|| family.get(candidate).is_some_and(|range| range.contains(address)))
    }
}

// E-mail addresses as RFC 2821 writes them, for name constraints.

/// An address in the form in which two are compared.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Mailbox {
    /// Without quotes and backslashes.
    local: String,
    /// In lower case.
    pub(super) domain: String,
}

impl Mailbox {
    pub(super) fn parse(text: &str) -> Option<Mailbox> {
        let (local, domain) = match text.strip_prefix('"') {
            Some(quoted) => {
                let is_text = |character| !matches!(character, '\0' | '\n' | '\r');
                let (local, rest) = until('"', quoted, |character| is_text(character) && character != '\t')?;
                (local.chars().all(is_text).then_some(local)?, rest.strip_prefix('@')?)
            }
            None => {
                let is_atom = |character: char| {
                    character.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~.".contains(character)
                };
                until('@', text, is_atom).filter(|(local, _)| !local.split('.').any(str::is_empty))?
            }
        };
        is_domain(domain).then(|| Mailbox { local, domain: domain.to_ascii_lowercase() })
    }
}

/// Splits at the first `end` that no backslash escapes. Characters before it must be `allowed` or escaped.
fn until(end: char, text: &str, allowed: impl Fn(char) -> bool) -> Option<(String, &str)> {
    let mut plain = String::new();
    let mut characters = text.chars();
    loop {
        match characters.next()? {
            '\\' => plain.push(characters.next()?),
            character if character == end => return Some((plain, characters.as_str())),
            character if allowed(character) => plain.push(character),
            _ => return None,
        }
    }
}

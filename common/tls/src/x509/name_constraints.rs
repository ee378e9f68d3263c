//! The names that an authority permits or excludes for all certificates below it.

use super::{
    alt_names::{AltNames, DNS, EMAIL, IP, URI, is_domain},
    der::{Reader, ascii, constructed},
    error::NameError,
    ip_ranges::{IpRange, IpRanges},
    mailbox::Mailbox,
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

//! The extensions of a certificate.
//!
//! Extensions that Go knows must be well formed, even if nothing depends on them. An unknown extension makes
//! the certificate unusable if it is critical.

use super::{
    ParseError,
    alt_names::{AltNames, URI},
    der::{INTEGER, OCTET_STRING, Reader, constructed, primitive},
    name_constraints::NameConstraints,
    policy::Policies,
};
use std::collections::HashSet;

const SUBJECT_KEY_ID: &[u8] = &[0x55, 0x1d, 14];
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 15];
const ALT_NAMES: &[u8] = &[0x55, 0x1d, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 30];
const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 0x1d, 31];
const POLICIES: &[u8] = &[0x55, 0x1d, 32];
const POLICY_MAPPINGS: &[u8] = &[0x55, 0x1d, 33];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 0x1d, 35];
const POLICY_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 37];
const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 0x1d, 54];
const AUTHORITY_INFO_ACCESS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];

const ANY_USAGE: &[u8] = &[0x55, 0x1d, 37, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// The side of a connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Client,
    Server,
}

/// The parsed extensions; the default is that of a certificate without any.
#[derive(Debug, Default)]
pub(crate) struct Extensions {
    pub(super) is_ca: bool,
    /// Maximum number of intermediates below this certificate.
    pub(super) path_length: Option<usize>,
    pub(super) forbids_cert_sign: bool,
    /// Extended key usages; empty allows all.
    usages: Vec<Vec<u8>>,
    pub(crate) alt_names: AltNames,
    pub(super) name_constraints: Option<NameConstraints>,
    pub(super) policies: Policies,
    pub(super) subject_key_id: Vec<u8>,
    pub(super) authority_key_id: Vec<u8>,
    pub(super) has_unhandled_critical: bool,
}

impl Extensions {
    pub(super) fn parse(list: Reader<'_>) -> Result<Extensions, ParseError> {
        let list = list.all(|list| {
            let mut fields = list.sequence()?;
            Some((fields.oid()?, fields.flag()?, fields.nested(OCTET_STRING)?))
        });
        let mut extensions = Extensions::default();
        let mut seen = HashSet::new();
        for (id, is_critical, value) in list.ok_or(ParseError::Malformed("extension"))? {
            if !seen.insert(id) {
                return Err(ParseError::DuplicateExtension);
            }
            extensions.add(id, is_critical, value)?;
        }
        Ok(extensions)
    }

    pub(crate) fn allow(&self, purpose: Purpose) -> bool {
        let wanted = match purpose {
            Purpose::Client => CLIENT_AUTH,
            Purpose::Server => SERVER_AUTH,
        };
        self.usages.is_empty() || self.usages.iter().any(|usage| usage == wanted || usage == ANY_USAGE)
    }

    fn add(&mut self, id: &[u8], is_critical: bool, value: Reader<'_>) -> Result<(), ParseError> {
        let mut is_handled = true;
        let (name, parsed) = match id {
            BASIC_CONSTRAINTS => ("basic constraints", self.basic_constraints(value)),
            KEY_USAGE => ("key usage", self.key_usage(value)),
            EXTENDED_KEY_USAGE => ("extended key usages", self.extended_key_usage(value)),
            ALT_NAMES => {
                let parsed = AltNames::parse(value).map(|names| self.alt_names = names);
                is_handled = !self.alt_names.is_empty();
                ("subject alternative names", parsed)
            }
            NAME_CONSTRAINTS => {
                self.name_constraints = NameConstraints::parse(value);
                (
                    "name constraints",
                    self.name_constraints.as_ref().map(|all| is_handled = all.are_all_known()),
                )
            }
            POLICIES => ("certificate policies", self.policies.read_asserted(value)),
            POLICY_MAPPINGS => ("policy mappings", self.policies.read_mappings(value)),
            POLICY_CONSTRAINTS => ("policy constraints", self.policies.read_constraints(value)),
            INHIBIT_ANY_POLICY => ("inhibit any policy", self.policies.read_inhibit_any(value)),
            SUBJECT_KEY_ID => ("subject key identifier", self.subject_key_id(value)),
            AUTHORITY_KEY_ID => ("authority key identifier", self.authority_key_id(value)),
            AUTHORITY_INFO_ACCESS => ("authority info access", authority_info_access(value)),
            CRL_DISTRIBUTION_POINTS => ("CRL distribution points", distribution_points(value)),
            _ => {
                self.has_unhandled_critical |= is_critical;
                return Ok(());
            }
        };
        if is_critical && matches!(id, SUBJECT_KEY_ID | AUTHORITY_KEY_ID | AUTHORITY_INFO_ACCESS) {
            return Err(ParseError::MarkedCritical(name));
        }
        self.has_unhandled_critical |= is_critical && !is_handled;
        parsed.ok_or(ParseError::Malformed(name))
    }

    fn basic_constraints(&mut self, mut value: Reader<'_>) -> Option<()> {
        let mut fields = value.sequence()?;
        self.is_ca = fields.flag()?;
        self.path_length = fields.optional(INTEGER, |fields, tag| fields.integer(tag)?.try_into().ok())?;
        Some(())
    }

    /// Only an issuer's key usage counts, and only if one of the nine defined bits is set.
    fn key_usage(&mut self, mut value: Reader<'_>) -> Option<()> {
        const CERT_SIGN: u8 = 0x04;
        self.forbids_cert_sign = match value.bits()?.0 {
            [] | [0] | [0, 0..0x80, ..] => false,
            [first, ..] => first & CERT_SIGN == 0,
        };
        Some(())
    }

    fn extended_key_usage(&mut self, mut value: Reader<'_>) -> Option<()> {
        self.usages = value.sequence()?.all(|list| list.oid().map(<[u8]>::to_vec))?;
        Some(())
    }

    fn subject_key_id(&mut self, mut value: Reader<'_>) -> Option<()> {
        self.subject_key_id = value.content(OCTET_STRING)?.to_vec();
        Some(())
    }

    fn authority_key_id(&mut self, mut value: Reader<'_>) -> Option<()> {
        let id = value.sequence()?.optional(primitive(0), Reader::content)?;
        self.authority_key_id = id.unwrap_or_default().to_vec();
        Some(())
    }
}

fn authority_info_access(mut value: Reader<'_>) -> Option<()> {
    for mut description in value.sequence()?.all(Reader::sequence)? {
        description.oid()?;
        description.optional(URI, Reader::content)?;
    }
    Some(())
}

fn distribution_points(mut value: Reader<'_>) -> Option<()> {
    for mut point in value.sequence()?.all(Reader::sequence)? {
        if let Some(mut name) = point.optional(constructed(0), Reader::nested)? {
            let mut full_name = name.nested(constructed(0))?;
            while full_name.optional(URI, Reader::content)?.is_some() {}
        }
    }
    Some(())
}

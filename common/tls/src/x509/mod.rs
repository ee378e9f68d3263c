//! Certificate parsing and path validation with the same results as Go's `crypto/x509`, which etcd uses.
//!
//! webpki follows the rules for browsers: it refuses version 1 certificates and leaves marked as CAs, which
//! openssl makes by default, and ignores a root's expiry, policies and URI constraints. General-purpose
//! parsers accept encodings that Go refuses, and the other way round. So this module does both, and `judge`
//! compares it with Go on random chains.
//!
//! x509-parser also drops what it cannot parse. One malformed name constraint removes its whole list, and one
//! malformed attribute removes the rest of a subject, whose last common name identifies the user.

mod algorithm;
mod alt_names;
mod certificate;
mod chain;
mod crl;
mod der;
pub(crate) mod end_point;
mod error;
mod extensions;
mod hostname;
mod name_constraints;
mod policy;
mod time;

pub(crate) use certificate::Certificate;
pub(crate) use chain::Verifier;
pub(crate) use crl::revoked_serials;
pub(crate) use error::{HostnameError, ParseError, VerifyError};
pub(crate) use extensions::Purpose;
pub(crate) use hostname::matches;

//! When certificates expire, for monitoring.

use crate::{TlsError, load, x509::Certificate};
use std::path::Path;

/// A certificate's names, and its period of validity.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Expiry {
    /// The subject's common name; empty if there is none.
    pub common_name: String,
    /// The subject, in DER.
    pub subject: Vec<u8>,
    /// The issuer, in DER.
    pub issuer: Vec<u8>,
    /// The start of its validity, in seconds since 1970.
    pub not_before_s: i64,
    /// The end of its validity, in seconds since 1970.
    pub not_after_s: i64,
}

impl Expiry {
    /// Reads all certificates of a PEM file, in order.
    ///
    /// # Errors
    /// When the file cannot be read, has no certificate, or a malformed one.
    pub fn of_file(path: &Path) -> Result<Vec<Expiry>, TlsError> {
        Ok(load::all(load::Source::File(path))?.into_iter().map(Expiry::of).collect())
    }

    pub(crate) fn of(certificate: Certificate) -> Expiry {
        let Certificate { common_name, subject, issuer, validity_s, .. } = certificate;
        Expiry { common_name, subject, issuer, not_before_s: validity_s.start, not_after_s: validity_s.end }
    }
}

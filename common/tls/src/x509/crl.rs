//! Certificate revocation lists (RFC 5280, 5.1), of which only the serial numbers are used.
//!
//! The whole structure is checked, so that a damaged list, or a certificate in its place, is an error and not
//! an empty list.

use super::{
    ParseError,
    der::{INTEGER, Reader, SEQUENCE, constructed},
    time::{GENERALIZED_TIME, UTC_TIME},
};

/// The serial numbers that a DER-encoded CRL revokes, as etcd compares them: without sign and leading zeros.
pub(crate) fn revoked_serials(der: &[u8]) -> Result<Vec<Vec<u8>>, ParseError> {
    let entries = entries(Reader(der)).ok_or(ParseError::Malformed("crl"))?;
    entries.all(serial).ok_or(ParseError::Malformed("crl entry"))
}

/// The content of `revokedCertificates`, which is absent from an empty list.
fn entries(mut input: Reader<'_>) -> Option<Reader<'_>> {
    let mut list = input.sequence()?;
    let mut fields = list.sequence()?;
    let _algorithm = list.sequence()?;
    let _signature = list.bits()?;
    let _version = fields.optional(INTEGER, Reader::content)?;
    let _algorithm = fields.sequence()?;
    let _issuer = fields.sequence()?;
    let has_this_update = skip_time(&mut fields);
    let _has_next_update = skip_time(&mut fields);
    let entries = fields.optional(SEQUENCE, Reader::nested)?.unwrap_or_default();
    let _extensions = fields.optional(constructed(0), Reader::content)?;
    (has_this_update && fields.is_empty()).then_some(entries)
}

fn serial(entries: &mut Reader<'_>) -> Option<Vec<u8>> {
    let mut fields = entries.sequence()?;
    let serial = fields.content(INTEGER).filter(|digits| !digits.is_empty())?;
    let has_date = skip_time(&mut fields);
    let _extensions = fields.optional(SEQUENCE, Reader::content)?;
    (has_date && fields.is_empty()).then(|| magnitude(serial))
}

/// Skips the next element if it is a time, and returns whether it was.
fn skip_time(fields: &mut Reader<'_>) -> bool {
    (fields.is_at(UTC_TIME) || fields.is_at(GENERALIZED_TIME)) && fields.any().is_some()
}

/// The absolute value of a big-endian integer in two's complement, without leading zeros.
fn magnitude(integer: &[u8]) -> Vec<u8> {
    let mut digits = integer.to_vec();
    if matches!(integer, [0x80..=0xff, ..]) {
        let mut carry = true;
        for digit in digits.iter_mut().rev() {
            (*digit, carry) = (!*digit).overflowing_add(carry.into());
        }
    }
    digits.into_iter().skip_while(|digit| *digit == 0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Authority, pem};

    fn der(pem: &str) -> Vec<u8> {
        pem::blocks(pem.as_bytes()).expect("valid PEM").remove(0).der
    }

    #[test]
    fn serials_are_read_and_damage_is_refused() {
        let authority = Authority::new("ca").expect("a CA");
        let list = |serials| der(&authority.revoke(serials).expect("a CRL"));
        assert_eq!(revoked_serials(&list(&[])).expect("an empty CRL"), Vec::<Vec<u8>>::new());
        let whole = list(&[7, 0x80, 0x0100]);
        assert_eq!(revoked_serials(&whole).expect("a CRL"), [vec![7], vec![0x80], vec![1, 0]]);
        assert!((0..whole.len()).all(|length| revoked_serials(&whole[..length]).is_err()));
        for certificate in [&authority.cert(), include_str!("../../testdata/v1.crt")] {
            assert!(revoked_serials(&der(certificate)).is_err());
        }
    }

    /// Made by `openssl ca -gencrl`: version 1, and version 2 with a reason code and a 20-byte serial number.
    #[test]
    fn lists_of_openssl_are_read() {
        let serials = |pem| revoked_serials(&der(pem)).expect("a CRL");
        assert_eq!(serials(include_str!("../../testdata/v1.crl")), [vec![0x0b, 0xad]]);
        assert_eq!(serials(include_str!("../../testdata/v2.crl")), [vec![0x0b, 0xad], vec![0x7f; 20]]);
    }

    #[test]
    fn the_sign_of_a_serial_is_dropped() {
        for number in i16::MIN..=i16::MAX {
            let expected = number.unsigned_abs().to_be_bytes().into_iter().skip_while(|digit| *digit == 0);
            assert_eq!(magnitude(&number.to_be_bytes()), expected.collect::<Vec<_>>(), "{number}");
        }
    }
}

//! A parsed certificate.

use super::{
    ParseError::{self, Malformed},
    algorithm::{self, PublicKey},
    der::{INTEGER, Reader, SET, ascii, constructed, primitive},
    extensions::Extensions,
    time,
};
use rustls::pki_types::AlgorithmIdentifier;
use std::ops::Range;

const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
/// Versions are encoded from zero.
const V1: i64 = 0;
const V3: i64 = 2;

/// The parts of a certificate that decide whether it is trusted, and for whom.
#[derive(Debug)]
pub(crate) struct Certificate {
    /// Without leading zeros.
    pub(crate) serial: Vec<u8>,
    /// The subject's last common name; empty if there is none.
    pub(crate) common_name: String,
    /// Encoded names, which are compared byte by byte.
    pub(crate) subject: Vec<u8>,
    pub(crate) issuer: Vec<u8>,
    /// In seconds since 1970.
    pub(crate) validity_s: Range<i64>,
    pub(crate) key: PublicKey,
    pub(crate) extensions: Extensions,
    pub(super) is_v3: bool,
    /// The encoded `TBSCertificate`.
    pub(super) signed: Vec<u8>,
    /// `None` if it is insecure or unknown.
    pub(super) signature_algorithm: Option<AlgorithmIdentifier>,
    pub(super) signature: Vec<u8>,
}

impl PartialEq for Certificate {
    fn eq(&self, other: &Self) -> bool {
        self.signature == other.signature && self.signed == other.signed
    }
}

impl Certificate {
    /// # Errors
    /// When Go would not parse it.
    pub(crate) fn parse(der: &[u8]) -> Result<Certificate, ParseError> {
        let mut input = Reader(der);
        let mut outer = input.sequence().ok_or(Malformed("certificate"))?;
        let signed = outer.encoded().ok_or(Malformed("tbs certificate"))?;
        let outer_algorithm = outer.encoded().ok_or(Malformed("signature algorithm"))?;
        let signature = outer.bits_as_number().ok_or(Malformed("signature"))?;
        if !input.is_empty() {
            return Err(ParseError::TrailingData);
        }

        let mut fields = Reader(signed).sequence().ok_or(Malformed("tbs certificate"))?;
        let version = version(&mut fields).ok_or(Malformed("version"))?;
        let serial = match fields.big_integer(INTEGER).ok_or(Malformed("serial number"))? {
            [0x80..=0xff, ..] => return Err(ParseError::NegativeSerial),
            [0, digits @ ..] | digits => digits.to_vec(),
        };
        if fields.encoded() != Some(outer_algorithm) {
            return Err(ParseError::AlgorithmMismatch);
        }
        let signature_algorithm =
            algorithm::signature(&mut Reader(outer_algorithm)).ok_or(Malformed("signature algorithm"))?;
        let (issuer, _) = name(&mut fields).ok_or(Malformed("issuer"))?;
        let validity_s = validity(&mut fields).ok_or(Malformed("validity"))?;
        let (subject, common_name) = name(&mut fields).ok_or(Malformed("subject"))?;
        let key = PublicKey::read(&mut fields)?;
        let extensions = Extensions::parse(extensions(fields, version).ok_or(Malformed("extensions"))?)?;
        Ok(Certificate {
            serial,
            common_name,
            subject,
            issuer,
            validity_s,
            key,
            extensions,
            is_v3: version == V3,
            signed: signed.to_vec(),
            signature_algorithm,
            signature,
        })
    }

    /// Whether its key may sign certificates. Versions before 3 have no constraints, and are accepted only as
    /// roots.
    pub(crate) fn may_sign(&self) -> bool {
        !self.is_v3 || (self.extensions.is_ca && !self.extensions.forbids_cert_sign)
    }
}

fn version(fields: &mut Reader<'_>) -> Option<i64> {
    let Some(mut field) = fields.optional(constructed(0), Reader::nested)? else { return Some(V1) };
    field.integer(INTEGER).filter(|version| (V1..=V3).contains(version) && field.is_empty())
}

fn validity(fields: &mut Reader<'_>) -> Option<Range<i64>> {
    let mut times = fields.sequence()?;
    Some(time::read(&mut times)?..time::read(&mut times)?)
}

/// The list of extensions after the key. Only version 3 has one.
fn extensions(mut fields: Reader<'_>, version: i64) -> Option<Reader<'_>> {
    if version > V1 {
        for unique_id in [primitive(1), primitive(2)] {
            fields.optional(unique_id, Reader::content)?;
        }
    }
    match version == V3 && fields.is_at(constructed(3)) {
        true => fields.nested(constructed(3))?.sequence(),
        false => Some(Reader::default()),
    }
}

/// An encoded distinguished name, and its last common name.
fn name(fields: &mut Reader<'_>) -> Option<(Vec<u8>, String)> {
    let encoded = fields.encoded()?;
    let mut common_name = String::new();
    for set in Reader(encoded).sequence()?.all(|sets| sets.nested(SET))? {
        for mut attribute in set.all(Reader::sequence)? {
            let kind = attribute.oid()?;
            let value = string(&mut attribute)?;
            if kind == COMMON_NAME {
                common_name = value;
            }
        }
    }
    Some((encoded.to_vec(), common_name))
}

fn string(reader: &mut Reader<'_>) -> Option<String> {
    const UTF8: u8 = 12;
    const NUMERIC: u8 = 18;
    const PRINTABLE: u8 = 19;
    const TELETEX: u8 = 20;
    const IA5: u8 = 22;
    const BMP: u8 = 30;
    let (tag, bytes) = reader.any()?;
    let is_numeric = |byte: &u8| byte.is_ascii_digit() || *byte == b' ';
    // `*` and `&` are not in the standard's set, but in certificates.
    let is_printable = |byte: &u8| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte);
    match tag {
        UTF8 => String::from_utf8(bytes.to_vec()).ok(),
        NUMERIC if !bytes.iter().all(is_numeric) => None,
        PRINTABLE if !bytes.iter().all(is_printable) => None,
        NUMERIC | PRINTABLE | IA5 => ascii(bytes).map(str::to_owned),
        // Decoded as Latin-1.
        TELETEX => Some(bytes.iter().copied().map(char::from).collect()),
        BMP => bytes.strip_suffix(&[0, 0]).unwrap_or(bytes).chunks(2).map(bmp_character).collect(),
        _ => None,
    }
}

fn bmp_character(pair: &[u8]) -> Option<char> {
    let character = char::from_u32(u16::from_be_bytes(pair.try_into().ok()?).into())?;
    (!matches!(character, '\u{fdd0}'..='\u{fdef}' | '\u{fffe}' | '\u{ffff}')).then_some(character)
}

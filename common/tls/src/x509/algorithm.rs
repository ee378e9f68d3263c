//! Public keys and signature algorithms, reduced to the canonical identifiers by which rustls names its
//! verifiers.

use super::{
    ParseError,
    der::{INTEGER, NULL, Reader, constructed},
};
use rustls::pki_types::{AlgorithmIdentifier, alg_id};
use std::ops::RangeInclusive;

const RSA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const MGF1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x08";
const RSA_PSS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";
const RSA_SHA256: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b";
const RSA_SHA384: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c";
const RSA_SHA512: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d";
const DSA: &[u8] = b"\x2a\x86\x48\xce\x38\x04\x01";
const EC: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const ECDSA_SHA256: &[u8] = b"\x2a\x86\x48\xce\x3d\x04\x03\x02";
const ECDSA_SHA384: &[u8] = b"\x2a\x86\x48\xce\x3d\x04\x03\x03";
const ECDSA_SHA512: &[u8] = b"\x2a\x86\x48\xce\x3d\x04\x03\x04";
const ED25519: &[u8] = b"\x2b\x65\x70";
const P224: &[u8] = b"\x2b\x81\x04\x00\x21";
const P256: &[u8] = b"\x2a\x86\x48\xce\x3d\x03\x01\x07";
const P384: &[u8] = b"\x2b\x81\x04\x00\x22";
const P521: &[u8] = b"\x2b\x81\x04\x00\x23";
const SHA256: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x01";
const SHA384: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x02";
const SHA512: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x03";

const RSA_BITS: RangeInclusive<usize> = 1024..=8192;

/// The OID of an `AlgorithmIdentifier`, and its encoded parameters, which may be empty.
type Algorithm<'a> = (&'a [u8], &'a [u8]);

/// Reads a signature algorithm; `Some(None)` for one that is insecure or unknown.
pub(super) fn signature(reader: &mut Reader<'_>) -> Option<Option<AlgorithmIdentifier>> {
    Some(match identifier(reader)? {
        (RSA_SHA256, _) => Some(alg_id::RSA_PKCS1_SHA256),
        (RSA_SHA384, _) => Some(alg_id::RSA_PKCS1_SHA384),
        (RSA_SHA512, _) => Some(alg_id::RSA_PKCS1_SHA512),
        (RSA_PSS, parameters) => pss(parameters),
        (ECDSA_SHA256, _) => Some(alg_id::ECDSA_SHA256),
        (ECDSA_SHA384, _) => Some(alg_id::ECDSA_SHA384),
        (ECDSA_SHA512, _) => Some(alg_id::ECDSA_SHA512),
        (ED25519, []) => Some(alg_id::ED25519),
        _ => None,
    })
}

fn identifier<'a>(reader: &mut Reader<'a>) -> Option<Algorithm<'a>> {
    let mut fields = reader.sequence()?;
    Some((fields.oid()?, if fields.is_empty() { &[] } else { fields.encoded()? }))
}

/// PSS is accepted only with the same digest for message and mask, and a salt of the digest's length.
fn pss(parameters: &[u8]) -> Option<AlgorithmIdentifier> {
    let digest =
        |mut reader| identifier(&mut reader).filter(|(_, parameters)| matches!(*parameters, [] | NULL));
    let mut fields = Reader(parameters).sequence()?;
    let (message_digest, _) = digest(fields.nested(constructed(0))?)?;
    let (mask, mask_parameters) = identifier(&mut fields.nested(constructed(1))?)?;
    let (mask_digest, _) = digest(Reader(mask_parameters))?;
    let salt_bytes = fields.nested(constructed(2))?.integer(INTEGER)?;
    let trailer = fields.optional(constructed(3), |fields, tag| fields.nested(tag)?.integer(INTEGER))?;
    if mask != MGF1 || mask_digest != message_digest || trailer.is_some_and(|trailer| trailer != 1) {
        return None;
    }
    match (message_digest, salt_bytes) {
        (SHA256, 32) => Some(alg_id::RSA_PSS_SHA256),
        (SHA384, 48) => Some(alg_id::RSA_PSS_SHA384),
        (SHA512, 64) => Some(alg_id::RSA_PSS_SHA512),
        _ => None,
    }
}

/// A subject's public key.
#[derive(Debug)]
pub(crate) struct PublicKey {
    /// The whole `SubjectPublicKeyInfo`.
    pub(crate) encoded: Vec<u8>,
    /// `None` for an unsupported key type or size.
    pub(crate) algorithm: Option<AlgorithmIdentifier>,
    pub(crate) bytes: Vec<u8>,
    /// An RSA key so long that a handshake must not contain it at all.
    pub(crate) is_oversized: bool,
}

impl PublicKey {
    /// # Errors
    /// When a key of a known kind is invalid, or its curve is unknown.
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<PublicKey, ParseError> {
        let malformed = || ParseError::Malformed("public key");
        let encoded = reader.encoded().ok_or_else(malformed)?;
        let mut fields = Reader(encoded).sequence().ok_or_else(malformed)?;
        let (kind, parameters) = identifier(&mut fields).ok_or_else(malformed)?;
        let bytes = fields.bits_as_number().ok_or_else(malformed)?;
        let mut is_oversized = false;
        let algorithm = match kind {
            RSA => {
                let (bits, exponent) = rsa(&bytes).filter(|_| parameters == NULL).ok_or_else(malformed)?;
                is_oversized = bits > *RSA_BITS.end();
                (RSA_BITS.contains(&bits) && exponent <= i32::MAX.into()).then_some(alg_id::RSA_ENCRYPTION)
            }
            EC => curve(parameters, &bytes)?,
            ED25519 if parameters.is_empty() && bytes.len() == 32 => Some(alg_id::ED25519),
            ED25519 => return Err(malformed()),
            DSA if !is_dsa(parameters, &bytes) => return Err(malformed()),
            _ => None,
        };
        Ok(PublicKey { encoded: encoded.to_vec(), algorithm, bytes, is_oversized })
    }
}

/// The size of the modulus in bits, and the exponent.
fn rsa(key: &[u8]) -> Option<(usize, i64)> {
    let mut fields = Reader(key).sequence()?;
    let modulus = fields.positive()?;
    let exponent = fields.integer(INTEGER).filter(|exponent| *exponent > 0)?;
    Some((modulus.len() * 8 - modulus[0].leading_zeros() as usize, exponent))
}

fn curve(parameters: &[u8], point: &[u8]) -> Result<Option<AlgorithmIdentifier>, ParseError> {
    const UNCOMPRESSED: u8 = 4;
    let (algorithm, is_valid) = match Reader(parameters).oid() {
        Some(P224) => (None, point.len() == 57),
        Some(P256) => (Some(alg_id::ECDSA_P256), p256::PublicKey::from_sec1_bytes(point).is_ok()),
        Some(P384) => (Some(alg_id::ECDSA_P384), p384::PublicKey::from_sec1_bytes(point).is_ok()),
        Some(P521) => (Some(alg_id::ECDSA_P521), p521::PublicKey::from_sec1_bytes(point).is_ok()),
        _ => return Err(ParseError::UnsupportedCurve),
    };
    let is_valid = is_valid && point.starts_with(&[UNCOMPRESSED]);
    is_valid.then_some(algorithm).ok_or(ParseError::Malformed("public key"))
}

fn is_dsa(parameters: &[u8], key: &[u8]) -> bool {
    let has_p_q_g = |mut fields: Reader<'_>| (0..3).all(|_| fields.positive().is_some());
    Reader(key).positive().is_some() && Reader(parameters).sequence().is_some_and(has_p_q_g)
}

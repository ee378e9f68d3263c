//! The hash of a certificate for the channel binding `tls-server-end-point` of RFC 5929, as OpenSSL's users
//! compute it.
//!
//! Only the signature's digest matters, also in a certificate that would not pass verification.

use super::der::{Reader, constructed};
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512, Sha512_224, Sha512_256};
use sha3::{Sha3_224, Sha3_256, Sha3_384, Sha3_512};

/// The arcs under which one more arc selects an algorithm.
const PKCS1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01";
const ECDSA: &[u8] = b"\x2a\x86\x48\xce\x3d\x04";
const ECDSA_SHA2: &[u8] = b"\x2a\x86\x48\xce\x3d\x04\x03";
const NIST_DIGESTS: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02";
const NIST_SIGNATURES: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x03";
const OIW: &[u8] = b"\x2b\x0e\x03\x02";
const PSS: u8 = 10;

/// `None` if the signature has no digest, or an unknown one.
pub(crate) fn hash(der: &[u8]) -> Option<Vec<u8>> {
    let mut certificate = Reader(der).sequence()?;
    certificate.encoded()?;
    let mut algorithm = certificate.sequence()?;
    let mut oid = algorithm.oid()?;
    if oid.split_last() == Some((&PSS, PKCS1)) {
        let Some(mut digest) = algorithm.sequence()?.optional(constructed(0), Reader::nested)? else {
            // The default is SHA-1.
            return Some(Sha256::digest(der).to_vec());
        };
        oid = digest.sequence()?.oid()?;
    }
    let (last, family) = oid.split_last()?;
    Some(match (family, last) {
        // SHA-256 stands in for MD5 and SHA-1.
        (PKCS1, 4 | 5 | 11) | (ECDSA, 1) | (ECDSA_SHA2, 2) | (NIST_DIGESTS, 1) | (OIW, 26 | 29) => {
            Sha256::digest(der).to_vec()
        }
        (PKCS1, 12) | (ECDSA_SHA2, 3) | (NIST_DIGESTS, 2) => Sha384::digest(der).to_vec(),
        (PKCS1, 13) | (ECDSA_SHA2, 4) | (NIST_DIGESTS, 3) => Sha512::digest(der).to_vec(),
        (PKCS1, 14) | (ECDSA_SHA2, 1) | (NIST_DIGESTS, 4) => Sha224::digest(der).to_vec(),
        (PKCS1, 15) | (NIST_DIGESTS, 5) => Sha512_224::digest(der).to_vec(),
        (PKCS1, 16) | (NIST_DIGESTS, 6) => Sha512_256::digest(der).to_vec(),
        (NIST_SIGNATURES, 9 | 13) | (NIST_DIGESTS, 7) => Sha3_224::digest(der).to_vec(),
        (NIST_SIGNATURES, 10 | 14) | (NIST_DIGESTS, 8) => Sha3_256::digest(der).to_vec(),
        (NIST_SIGNATURES, 11 | 15) | (NIST_DIGESTS, 9) => Sha3_384::digest(der).to_vec(),
        (NIST_SIGNATURES, 12 | 16) | (NIST_DIGESTS, 10) => Sha3_512::digest(der).to_vec(),
        _ => return None,
    })
}

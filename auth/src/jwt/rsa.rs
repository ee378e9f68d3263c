//! RSA signatures of tokens. ring is faster, but takes few key sizes and one length of PSS salt; RustCrypto
//! does the rest.

use super::options::{Digest, Padding};
use ring::{rand::SystemRandom, signature};
use rsa::{
    BoxedUint, Pkcs1v15Sign, PrivateKey, Pss, PublicKey,
    pkcs1::{self, DecodeRsaPrivateKey, EncodeRsaPrivateKey},
    pkcs8::{DecodePrivateKey, SubjectPublicKeyInfoRef},
    traits::PublicKeyParts,
};
use sha2::{Digest as _, Sha256, Sha384, Sha512};
use std::ops::RangeInclusive;

const BITS: RangeInclusive<usize> = 1024..=16384;
const RING_BITS: RangeInclusive<u32> = 2048..=8192;

/// One padding and digest, in both libraries.
struct Algorithm {
    padding: Padding,
    ring_sign: &'static dyn signature::RsaEncoding,
    ring_verify: &'static signature::RsaParameters,
    sign: fn(&PrivateKey, &[u8]) -> rsa::Result<Vec<u8>>,
    verify: fn(&PublicKey, &[u8], &[u8]) -> rsa::Result<()>,
}

impl Algorithm {
    fn of(padding: Padding, digest: Digest) -> Algorithm {
        macro_rules! algorithm {
            ($sign:ident, $verify:ident, $digest:ident) => {
                Algorithm {
                    padding,
                    ring_sign: &signature::$sign,
                    ring_verify: &signature::$verify,
                    sign: match padding {
                        Padding::Pkcs1 => {
                            |key, text| key.sign(Pkcs1v15Sign::new::<$digest>(), &$digest::digest(text))
                        }
                        Padding::Pss => |key, text| key.sign(Pss::<$digest>::new(), &$digest::digest(text)),
                    },
                    verify: match padding {
                        Padding::Pkcs1 => |key, text, signature| {
                            key.verify(Pkcs1v15Sign::new::<$digest>(), &$digest::digest(text), signature)
                        },
                        // etcd accepts a salt of any length.
                        Padding::Pss => |key, text, signature| {
                            let any_salt = Pss { salt_len: None, ..Pss::<$digest>::new() };
                            key.verify(any_salt, &$digest::digest(text), signature)
                        },
                    },
                }
            };
        }
        match (padding, digest) {
            (Padding::Pkcs1, Digest::Sha256) => {
                algorithm!(RSA_PKCS1_SHA256, RSA_PKCS1_2048_8192_SHA256, Sha256)
            }
            (Padding::Pkcs1, Digest::Sha384) => {
                algorithm!(RSA_PKCS1_SHA384, RSA_PKCS1_2048_8192_SHA384, Sha384)
            }
            (Padding::Pkcs1, Digest::Sha512) => {
                algorithm!(RSA_PKCS1_SHA512, RSA_PKCS1_2048_8192_SHA512, Sha512)
            }
            (Padding::Pss, Digest::Sha256) => algorithm!(RSA_PSS_SHA256, RSA_PSS_2048_8192_SHA256, Sha256),
            (Padding::Pss, Digest::Sha384) => algorithm!(RSA_PSS_SHA384, RSA_PSS_2048_8192_SHA384, Sha384),
            (Padding::Pss, Digest::Sha512) => algorithm!(RSA_PSS_SHA512, RSA_PSS_2048_8192_SHA512, Sha512),
        }
    }
}

/// A private key.
pub(super) struct RsaSigner {
    algorithm: Algorithm,
    key: PrivateKey,
    ring_key: Option<signature::RsaKeyPair>,
}

impl RsaSigner {
    /// Reads PKCS#1 or PKCS#8.
    pub(super) fn read(padding: Padding, digest: Digest, der: &[u8]) -> Option<(RsaSigner, RsaVerifier)> {
        let key = PrivateKey::from_pkcs1_der(der).ok().or_else(|| PrivateKey::from_pkcs8_der(der).ok())?;
        let verifier = RsaVerifier::new(Algorithm::of(padding, digest), &key.n_bytes(), &key.e_bytes())?;
        let ring_key = signature::RsaKeyPair::from_der(key.to_pkcs1_der().ok()?.as_bytes()).ok();
        Some((RsaSigner { algorithm: Algorithm::of(padding, digest), key, ring_key }, verifier))
    }

    pub(super) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let Some(key) = &self.ring_key else { return (self.algorithm.sign)(&self.key, message).ok() };
        let mut signature = vec![0; key.public().modulus_len()];
        key.sign(self.algorithm.ring_sign, &SystemRandom::new(), message, &mut signature).ok()?;
        Some(signature)
    }
}

/// A public key.
pub(super) struct RsaVerifier {
    algorithm: Algorithm,
    key: PublicKey,
    ring_key: Option<signature::RsaPublicKeyComponents<Box<[u8]>>>,
}

impl RsaVerifier {
    /// Reads PKIX or PKCS#1.
    pub(super) fn read(padding: Padding, digest: Digest, der: &[u8]) -> Option<RsaVerifier> {
        let der = match SubjectPublicKeyInfoRef::try_from(der) {
            Ok(info) if info.algorithm.oid == pkcs1::ALGORITHM_OID => info.subject_public_key.as_bytes()?,
            _ => der,
        };
        let key = pkcs1::RsaPublicKeyRef::try_from(der).ok()?;
        RsaVerifier::new(
            Algorithm::of(padding, digest),
            key.modulus.as_bytes(),
            key.public_exponent.as_bytes(),
        )
    }

    fn new(algorithm: Algorithm, modulus: &[u8], exponent: &[u8]) -> Option<RsaVerifier> {
        let [n, e] = [modulus, exponent].map(BoxedUint::from_be_slice_vartime);
        let key = PublicKey::new_with_size_limits(n, e, BITS).ok()?;
        let ring_key = signature::RsaPublicKeyComponents { n: key.n_bytes(), e: key.e_bytes() };
        Some(RsaVerifier {
            algorithm,
            ring_key: RING_BITS.contains(&key.n().bit_width()).then_some(ring_key),
            key,
        })
    }

    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let by_ring = |key: &signature::RsaPublicKeyComponents<_>| {
            key.verify(self.algorithm.ring_verify, message, signature)
        };
        match self.ring_key.as_ref().map(by_ring) {
            Some(Ok(())) => true,
            Some(Err(_)) if self.algorithm.padding == Padding::Pkcs1 => false,
            _ => (self.algorithm.verify)(&self.key, message, signature).is_ok(),
        }
    }
}

//! The crypto provider of rustls: ring where possible, and RustCrypto for the other algorithms that Go
//! accepts.
//!
//! rustls has a provider for ring too, behind its feature `ring`. But Cargo unites the features of all users
//! of a crate, and with the features of two providers, rustls no longer picks a default: an application's own
//! `ClientConfig::builder()` would panic as soon as it depends on us. So these modules connect rustls to ring
//! themselves. They contain no cryptography of their own. The tests exchange data with rustls's provider.

mod cipher_suites;
mod digests;
mod ecdsa;
mod ed25519;
mod hybrid;
mod key_exchange;
mod p521;
mod records;
mod rsa;

pub(crate) use cipher_suites::CIPHER_SUITES;
pub use hybrid::X25519MlKem768;

use ::p521::elliptic_curve::zeroize::Zeroizing;
use key_exchange::{SECP256R1, SECP384R1, X25519};
use ring::rand::{SecureRandom as _, SystemRandom};
use rustls::{
    Error, SignatureScheme,
    crypto::{CryptoProvider, GetRandomFailed, KeyProvider, SecureRandom, WebPkiSupportedAlgorithms},
    pki_types::{PrivateKeyDer, SignatureVerificationAlgorithm},
    sign::SigningKey,
};
use std::sync::{Arc, LazyLock};

/// The rule for keys, as error messages state it.
pub(crate) const KEY_RULE: &str =
    "keys must be RSA of 1024 to 8192 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";
/// The rule for signatures, as error messages state it.
pub(crate) const SIGNATURE_RULE: &str =
    "signatures must use SHA-256, SHA-384 or SHA-512 (RSA-PSS with a salt as long as the digest), or Ed25519";

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// The algorithms of each signature scheme, in the order in which we offer the schemes. TLS 1.3 uses only the
/// first algorithm; in TLS 1.2 a scheme does not fix the curve.
static SCHEMES: &[(SignatureScheme, &[Algorithm])] = &[
    (SignatureScheme::ECDSA_NISTP384_SHA384, ecdsa::WITH_SHA384),
    (SignatureScheme::ECDSA_NISTP256_SHA256, ecdsa::WITH_SHA256),
    (SignatureScheme::ED25519, &[&ed25519::Verifier]),
    (SignatureScheme::RSA_PSS_SHA512, &[&rsa::PSS_SHA512]),
    (SignatureScheme::RSA_PSS_SHA384, &[&rsa::PSS_SHA384]),
    (SignatureScheme::RSA_PSS_SHA256, &[&rsa::PSS_SHA256]),
    (SignatureScheme::RSA_PKCS1_SHA512, &[&rsa::PKCS1_SHA512]),
    (SignatureScheme::RSA_PKCS1_SHA384, &[&rsa::PKCS1_SHA384]),
    (SignatureScheme::RSA_PKCS1_SHA256, &[&rsa::PKCS1_SHA256]),
    (SignatureScheme::ECDSA_NISTP521_SHA512, ecdsa::WITH_SHA512),
];

/// The algorithms for certificate signatures: the same as for handshakes.
static ALL: LazyLock<Vec<Algorithm>> =
    LazyLock::new(|| SCHEMES.iter().flat_map(|(_, algorithms)| *algorithms).copied().collect());

pub(crate) fn provider() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: CIPHER_SUITES.to_vec(),
        // The order in which etcd offers them. As a server, rustls ranks them itself.
        kx_groups: vec![&X25519MlKem768, &X25519, &SECP256R1, &SECP384R1, &p521::KeyExchange],
        signature_verification_algorithms: WebPkiSupportedAlgorithms { all: &ALL, mapping: SCHEMES },
        secure_random: &Random,
        key_provider: &Keys,
    }
}

/// The operating system's random number generator.
#[derive(Debug)]
struct Random;

impl SecureRandom for Random {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        SystemRandom::new().fill(bytes).map_err(|_| GetRandomFailed)
    }
}

#[derive(Debug)]
struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let key = Zeroizing::new(key);
        let loaders = [rsa::load, ecdsa::load, ed25519::load, p521::load];
        loaders.iter().find_map(|load| load(&key)).ok_or_else(|| Error::General(KEY_RULE.to_owned()))
    }
}

/// The error for a key that fails to sign.
fn signing_failed(error: impl std::fmt::Display) -> Error {
    Error::General(format!("signing failed: {error}"))
}

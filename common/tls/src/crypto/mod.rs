//! The crypto provider of rustls: ring where possible, and RustCrypto for the other algorithms that Go
//! accepts.

mod ecdsa;
mod hybrid;
mod p521;
mod rsa;

pub use hybrid::X25519MlKem768;

use rustls::{
    Error, SignatureScheme,
    crypto::{CryptoProvider, KeyProvider, WebPkiSupportedAlgorithms, ring},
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

/// The algorithms of each signature scheme. TLS 1.3 uses only the first; in TLS 1.2 a scheme does not fix the
/// curve.
static SCHEMES: LazyLock<Vec<(SignatureScheme, Vec<Algorithm>)>> = LazyLock::new(|| {
    let of_ring = ring_provider().signature_verification_algorithms.mapping;
    let extended = |scheme, of_ring: &[Algorithm]| match rsa::verifier(scheme) {
        Some(rsa) => (scheme, vec![rsa]),
        None => (scheme, of_ring.iter().copied().chain(ecdsa::verifiers(scheme)).collect()),
    };
    let schemes = of_ring.iter().map(|(scheme, algorithms)| extended(*scheme, algorithms));
    schemes.chain([extended(p521::SCHEME, &[])]).collect()
});

static MAPPING: LazyLock<Vec<(SignatureScheme, &[Algorithm])>> =
    LazyLock::new(|| SCHEMES.iter().map(|(scheme, algorithms)| (*scheme, &algorithms[..])).collect());

/// The algorithms for certificate signatures: the same as for handshakes.
static ALL: LazyLock<Vec<Algorithm>> =
    LazyLock::new(|| SCHEMES.iter().flat_map(|(_, algorithms)| algorithms).copied().collect());

#[expect(deprecated, reason = "it lacks a post-quantum key exchange, which `provider` adds")]
fn ring_provider() -> CryptoProvider {
    ring::default_provider()
}

pub(crate) fn provider() -> CryptoProvider {
    let mut provider = ring_provider();
    provider.signature_verification_algorithms = WebPkiSupportedAlgorithms { all: &ALL, mapping: &MAPPING };
    provider.key_provider = &Keys;
    // The order in which etcd offers them. As a server, rustls ranks them itself.
    use ring::kx_group::{SECP256R1, SECP384R1, X25519};
    provider.kx_groups = vec![&X25519MlKem768, X25519, SECP256R1, SECP384R1, &p521::KeyExchange];
    provider
}

#[derive(Debug)]
struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        ring::sign::any_supported_type(&key)
            .or_else(|error| ring::sign::any_ecdsa_type(&ecdsa::with_public_key(&key).ok_or(error)?))
            .or_else(|error| p521::load(&key).or_else(|| rsa::load(&key)).ok_or(error))
    }
}

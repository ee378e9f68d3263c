//! ECDSA signatures, and private keys on P-256 and P-384. ring does the work, except for verifying signatures
//! with SHA-512 or on P-521, which it lacks.

use super::{Algorithm, signing_failed};
use p521::{
    ecdsa::signature::{self, hazmat::PrehashVerifier},
    pkcs8::EncodePrivateKey,
};
use ring::{
    rand::SystemRandom,
    signature::{
        ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, ECDSA_P256_SHA384_ASN1,
        ECDSA_P384_SHA256_ASN1, ECDSA_P384_SHA384_ASN1, ECDSA_P384_SHA384_ASN1_SIGNING, EcdsaKeyPair,
        EcdsaVerificationAlgorithm, KeyPair as _, UnparsedPublicKey,
    },
};
use rustls::{
    Error, SignatureAlgorithm, SignatureScheme,
    pki_types::{
        AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
        SubjectPublicKeyInfoDer, alg_id,
    },
    sign::{Signer, SigningKey, public_key_to_spki},
};
use sha2::{Digest as _, Sha256, Sha384, Sha512};
use std::sync::Arc;

// The verifiers of each digest. The first has the curve that TLS 1.3 requires with that digest.
pub(super) const WITH_SHA256: &[Algorithm] = &[
    &Ecdsa(Curve::P256, Digest::Sha256),
    &Ecdsa(Curve::P384, Digest::Sha256),
    &Ecdsa(Curve::P521, Digest::Sha256),
];
pub(super) const WITH_SHA384: &[Algorithm] = &[
    &Ecdsa(Curve::P384, Digest::Sha384),
    &Ecdsa(Curve::P256, Digest::Sha384),
    &Ecdsa(Curve::P521, Digest::Sha384),
];
pub(super) const WITH_SHA512: &[Algorithm] = &[
    &Ecdsa(Curve::P521, Digest::Sha512),
    &Ecdsa(Curve::P384, Digest::Sha512),
    &Ecdsa(Curve::P256, Digest::Sha512),
];

#[derive(Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug)]
enum Digest {
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Debug)]
struct Ecdsa(Curve, Digest);

impl Ecdsa {
    fn of_ring(&self) -> Option<&'static EcdsaVerificationAlgorithm> {
        match self {
            Ecdsa(Curve::P256, Digest::Sha256) => Some(&ECDSA_P256_SHA256_ASN1),
            Ecdsa(Curve::P256, Digest::Sha384) => Some(&ECDSA_P256_SHA384_ASN1),
            Ecdsa(Curve::P384, Digest::Sha256) => Some(&ECDSA_P384_SHA256_ASN1),
            Ecdsa(Curve::P384, Digest::Sha384) => Some(&ECDSA_P384_SHA384_ASN1),
            Ecdsa(Curve::P521, _) | Ecdsa(_, Digest::Sha512) => None,
        }
    }
}

impl Curve {
    fn id(&self) -> AlgorithmIdentifier {
        match self {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn verify(&self, key: &[u8], hash: &[u8], signature: &[u8]) -> signature::Result<()> {
        match self {
            Curve::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p256::ecdsa::Signature::from_der(signature)?),
            Curve::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p384::ecdsa::Signature::from_der(signature)?),
            Curve::P521 => p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p521::ecdsa::Signature::from_der(signature)?),
        }
    }
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        if let Some(algorithm) = self.of_ring() {
            let key = UnparsedPublicKey::new(algorithm, key);
            return key.verify(message, signature).map_err(|_| InvalidSignature);
        }
        let verified = match self.1 {
            Digest::Sha256 => self.0.verify(key, &Sha256::digest(message), signature),
            Digest::Sha384 => self.0.verify(key, &Sha384::digest(message), signature),
            Digest::Sha512 => self.0.verify(key, &Sha512::digest(message), signature),
        };
        verified.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self.1 {
            Digest::Sha256 => alg_id::ECDSA_SHA256,
            Digest::Sha384 => alg_id::ECDSA_SHA384,
            Digest::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

/// Loads a P-256 or P-384 key.
///
/// ring takes only PKCS #8 that includes the public key. OpenSSL also writes SEC 1, and Java leaves out the
/// public key, so every key is encoded anew.
pub(super) fn load(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    let (pkcs8, curve, algorithm, scheme) = match p256::SecretKey::from_der(key.secret_der()) {
        Ok(secret) => (
            secret.to_pkcs8_der(),
            Curve::P256,
            &ECDSA_P256_SHA256_ASN1_SIGNING,
            SignatureScheme::ECDSA_NISTP256_SHA256,
        ),
        Err(_) => (
            p384::SecretKey::from_der(key.secret_der()).ok()?.to_pkcs8_der(),
            Curve::P384,
            &ECDSA_P384_SHA384_ASN1_SIGNING,
            SignatureScheme::ECDSA_NISTP384_SHA384,
        ),
    };
    let pair = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.ok()?.as_bytes(), &SystemRandom::new()).ok()?;
    Some(Arc::new(Key { pair: Arc::new(pair), curve: curve.id(), scheme }))
}

#[derive(Clone, Debug)]
struct Key {
    pair: Arc<EcdsaKeyPair>,
    curve: AlgorithmIdentifier,
    scheme: SignatureScheme,
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&self.curve, self.pair.public_key()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        Ok(self.pair.sign(&SystemRandom::new(), message).map_err(signing_failed)?.as_ref().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}

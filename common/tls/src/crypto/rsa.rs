//! RSA keys that ring refuses: it verifies from 2048 bits on, and signs with 2048, 3072 and 4096 bits only.

use super::Algorithm;
use rsa::{
    Pkcs1v15Sign, PrivateKey, Pss, PublicKey,
    pkcs1::{DecodeRsaPrivateKey, DecodeRsaPublicKey},
    pkcs8::{DecodePrivateKey, EncodePublicKey},
    traits::PublicKeyParts,
};
use rustls::{
    Error, SignatureAlgorithm, SignatureScheme,
    pki_types::{
        AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
        SubjectPublicKeyInfoDer, alg_id,
    },
    sign::{Signer, SigningKey},
};
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::{fmt, sync::Arc};

/// Length of an encoded public key of 2048 bits with the usual exponent.
const RING_KEY_BYTES: usize = 270;

#[derive(Debug)]
struct Scheme {
    name: SignatureScheme,
    id: AlgorithmIdentifier,
    sign: fn(&PrivateKey, &[u8]) -> rsa::Result<Vec<u8>>,
    verify: fn(&PublicKey, &[u8], &[u8]) -> rsa::Result<()>,
}

macro_rules! scheme {
    ($name:ident, $digest:ident, $padding:expr) => {
        Scheme {
            name: SignatureScheme::$name,
            id: alg_id::$name,
            sign: |key, message| key.sign($padding, &$digest::digest(message)),
            verify: |key, message, signature| key.verify($padding, &$digest::digest(message), signature),
        }
    };
}

/// In order of preference. PSS with SHA-512 does not fit into 1024 bits.
static SCHEMES: [Scheme; 6] = [
    scheme!(RSA_PSS_SHA256, Sha256, Pss::<Sha256>::new()),
    scheme!(RSA_PSS_SHA384, Sha384, Pss::<Sha384>::new()),
    scheme!(RSA_PSS_SHA512, Sha512, Pss::<Sha512>::new()),
    scheme!(RSA_PKCS1_SHA256, Sha256, Pkcs1v15Sign::new::<Sha256>()),
    scheme!(RSA_PKCS1_SHA384, Sha384, Pkcs1v15Sign::new::<Sha384>()),
    scheme!(RSA_PKCS1_SHA512, Sha512, Pkcs1v15Sign::new::<Sha512>()),
];

/// The verifier of a scheme for keys of all sizes, if the scheme is RSA.
pub(super) fn verifier(name: SignatureScheme) -> Option<Algorithm> {
    SCHEMES.iter().find(|scheme| scheme.name == name).map(|scheme| scheme as Algorithm)
}

impl SignatureVerificationAlgorithm for Scheme {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        if key.len() < RING_KEY_BYTES {
            let key = PublicKey::from_pkcs1_der(key).map_err(|_| InvalidSignature)?;
            return (self.verify)(&key, message, signature).map_err(|_| InvalidSignature);
        }
        let of_ring = super::ring_provider().signature_verification_algorithms.all;
        let same = of_ring.iter().find(|algorithm| algorithm.signature_alg_id() == self.id);
        same.ok_or(InvalidSignature)?.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::RSA_ENCRYPTION
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}

pub(super) fn load(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    let secret = match key {
        PrivateKeyDer::Pkcs1(_) => PrivateKey::from_pkcs1_der(key.secret_der()).ok()?,
        _ => PrivateKey::from_pkcs8_der(key.secret_der()).ok()?,
    };
    if secret.size() * 8 < PublicKey::MIN_SIZE {
        return None;
    }
    Some(Arc::new(Key(Arc::new(secret))))
}

#[derive(Clone)]
struct Key(Arc<PrivateKey>);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").finish_non_exhaustive()
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let scheme = SCHEMES.iter().find(|scheme| offered.contains(&scheme.name))?;
        Some(Box::new(Signing { key: self.clone(), scheme }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.0.to_public_key().to_public_key_der().ok()?.into_vec().into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::RSA
    }
}

#[derive(Debug)]
struct Signing {
    key: Key,
    scheme: &'static Scheme,
}

impl Signer for Signing {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        (self.scheme.sign)(&self.key.0, message).map_err(|error| Error::General(error.to_string()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme.name
    }
}

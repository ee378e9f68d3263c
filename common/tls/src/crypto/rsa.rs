//! RSA signatures. ring verifies from 2048 bits on, and signs with 2048, 3072 and 4096 bits only. The slower
//! crate `rsa` takes the other keys that Go accepts.

use super::signing_failed;
use ring::{
    rand::SystemRandom,
    signature::{self, RsaEncoding, RsaKeyPair, RsaParameters, UnparsedPublicKey},
};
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
    sign::{Signer, SigningKey, public_key_to_spki},
};
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::{fmt, sync::Arc};

/// Length of an encoded public key of 2048 bits with the usual exponent.
const RING_KEY_BYTES: usize = 270;

/// A padding and a digest, as both libraries implement them.
#[derive(Debug)]
pub(super) struct Scheme {
    name: SignatureScheme,
    id: AlgorithmIdentifier,
    ring_encoding: &'static dyn RsaEncoding,
    ring_parameters: &'static RsaParameters,
    sign: fn(&PrivateKey, &[u8]) -> rsa::Result<Vec<u8>>,
    verify: fn(&PublicKey, &[u8], &[u8]) -> rsa::Result<()>,
}

macro_rules! scheme {
    ($name:ident, $ring_parameters:ident, $digest:ident, $padding:expr) => {
        Scheme {
            name: SignatureScheme::$name,
            id: alg_id::$name,
            ring_encoding: &signature::$name,
            ring_parameters: &signature::$ring_parameters,
            sign: |key, message| key.sign($padding, &$digest::digest(message)),
            verify: |key, message, signature| key.verify($padding, &$digest::digest(message), signature),
        }
    };
}

pub(super) static PSS_SHA256: Scheme =
    scheme!(RSA_PSS_SHA256, RSA_PSS_2048_8192_SHA256, Sha256, Pss::<Sha256>::new());
pub(super) static PSS_SHA384: Scheme =
    scheme!(RSA_PSS_SHA384, RSA_PSS_2048_8192_SHA384, Sha384, Pss::<Sha384>::new());
pub(super) static PSS_SHA512: Scheme =
    scheme!(RSA_PSS_SHA512, RSA_PSS_2048_8192_SHA512, Sha512, Pss::<Sha512>::new());
pub(super) static PKCS1_SHA256: Scheme =
    scheme!(RSA_PKCS1_SHA256, RSA_PKCS1_2048_8192_SHA256, Sha256, Pkcs1v15Sign::new::<Sha256>());
pub(super) static PKCS1_SHA384: Scheme =
    scheme!(RSA_PKCS1_SHA384, RSA_PKCS1_2048_8192_SHA384, Sha384, Pkcs1v15Sign::new::<Sha384>());
pub(super) static PKCS1_SHA512: Scheme =
    scheme!(RSA_PKCS1_SHA512, RSA_PKCS1_2048_8192_SHA512, Sha512, Pkcs1v15Sign::new::<Sha512>());

/// In order of preference. PSS with SHA-512 does not fit into 1024 bits.
static SCHEMES: [&Scheme; 6] =
    [&PSS_SHA256, &PSS_SHA384, &PSS_SHA512, &PKCS1_SHA256, &PKCS1_SHA384, &PKCS1_SHA512];

impl SignatureVerificationAlgorithm for Scheme {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        if key.len() < RING_KEY_BYTES {
            let key = PublicKey::from_pkcs1_der(key).map_err(|_| InvalidSignature)?;
            return (self.verify)(&key, message, signature).map_err(|_| InvalidSignature);
        }
        let key = UnparsedPublicKey::new(self.ring_parameters, key);
        key.verify(message, signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::RSA_ENCRYPTION
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}

pub(super) fn load(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    let pair = match key {
        PrivateKeyDer::Pkcs1(_) => RsaKeyPair::from_der(key.secret_der()),
        _ => RsaKeyPair::from_pkcs8(key.secret_der()),
    };
    if let Ok(pair) = pair {
        return Some(Arc::new(Key::Ring(Arc::new(pair))));
    }
    let secret = match key {
        PrivateKeyDer::Pkcs1(_) => PrivateKey::from_pkcs1_der(key.secret_der()).ok()?,
        _ => PrivateKey::from_pkcs8_der(key.secret_der()).ok()?,
    };
    if secret.size() * 8 < PublicKey::MIN_SIZE {
        return None;
    }
    Some(Arc::new(Key::Other(Arc::new(secret))))
}

#[derive(Clone)]
enum Key {
    Ring(Arc<RsaKeyPair>),
    Other(Arc<PrivateKey>),
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key").finish_non_exhaustive()
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let scheme = SCHEMES.into_iter().find(|scheme| offered.contains(&scheme.name))?;
        Some(Box::new(Signing { key: self.clone(), scheme }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(match self {
            Key::Ring(pair) => public_key_to_spki(&alg_id::RSA_ENCRYPTION, pair.public()),
            Key::Other(secret) => secret.to_public_key().to_public_key_der().ok()?.into_vec().into(),
        })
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
        match &self.key {
            Key::Ring(pair) => {
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(self.scheme.ring_encoding, &SystemRandom::new(), message, &mut signature)
                    .map_err(signing_failed)?;
                Ok(signature)
            }
            Key::Other(secret) => (self.scheme.sign)(secret, message).map_err(signing_failed),
        }
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme.name
    }
}

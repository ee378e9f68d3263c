//! The keys of a signing method, and its signatures.

use super::{
    JwtError, JwtOptions, key_files,
    options::{Digest, Scheme},
    rsa::{RsaSigner, RsaVerifier},
};
use p521::{
    ecdsa::signature::{Signer as _, Verifier as _},
    elliptic_curve::sec1::ToSec1Point,
    pkcs8::{DecodePublicKey, ObjectIdentifier, SubjectPublicKeyInfoRef},
};
use ring::{
    hmac,
    rand::SystemRandom,
    signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair, UnparsedPublicKey},
};

const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");

/// The verification key, and the signing key if there is a private key.
pub(super) struct Keys {
    signer: Option<Signer>,
    verifier: Verifier,
}

enum Signer {
    Hmac(hmac::Key),
    Rsa(Box<RsaSigner>),
    Ecdsa(EcdsaKeyPair),
    P521(p521::ecdsa::SigningKey),
    Ed25519(Ed25519KeyPair),
}

enum Verifier {
    Hmac(hmac::Key),
    Rsa(RsaVerifier),
    Ring(UnparsedPublicKey<Vec<u8>>),
    P521(p521::ecdsa::VerifyingKey),
}

impl Keys {
    pub(super) fn read(options: &JwtOptions) -> Result<Keys, JwtError> {
        let [public_file, private_file] = [&options.public_key, &options.private_key]
            .map(|key| key.as_deref().filter(|key| !key.is_empty()));
        let scheme = options.method.scheme;
        if let Scheme::Hmac(digest) = scheme {
            return Ok(Keys::hmac(digest, private_file.ok_or(JwtError::Missing)?));
        }
        let unfit = |half: &str| {
            JwtError::Key(format!(
                "the {half} key does not fit {}, which needs {}",
                options.method.name,
                needs(scheme)
            ))
        };
        let pair =
            private_file.map(|file| pair(scheme, &key_files::der(file)?).ok_or_else(|| unfit("private")));
        let given = public_file
            .map(|file| public(scheme, &key_files::public_der(file)?).ok_or_else(|| unfit("public")));
        let pair = pair.transpose()?;
        let given = given.transpose()?;
        let Some((signer, verifier)) = pair else {
            return Ok(Keys { signer: None, verifier: given.ok_or(JwtError::Missing)? });
        };
        let keys = Keys { signer: Some(signer), verifier: given.unwrap_or(verifier) };
        // A test signature checks that the keys match, and that an RSA key is long enough for the digest.
        keys.verify(b"probe", &keys.sign(b"probe")?).then_some(keys).ok_or(JwtError::Mismatch)
    }

    fn hmac(digest: Digest, secret: &[u8]) -> Keys {
        let algorithm = match digest {
            Digest::Sha256 => hmac::HMAC_SHA256,
            Digest::Sha384 => hmac::HMAC_SHA384,
            Digest::Sha512 => hmac::HMAC_SHA512,
        };
        let key = hmac::Key::new(algorithm, secret);
        Keys { signer: Some(Signer::Hmac(key.clone())), verifier: Verifier::Hmac(key) }
    }

    pub(super) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, JwtError> {
        let signature = match self.signer.as_ref().ok_or(JwtError::VerifyOnly)? {
            Signer::Hmac(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Signer::Rsa(key) => key.sign(message),
            Signer::Ecdsa(key) => {
                key.sign(&SystemRandom::new(), message).ok().map(|made| made.as_ref().to_vec())
            }
            Signer::P521(key) => key.try_sign(message).ok().map(|made: p521::ecdsa::Signature| made.to_vec()),
            Signer::Ed25519(key) => Some(key.sign(message).as_ref().to_vec()),
        };
        signature.ok_or_else(|| JwtError::Key("the private key cannot sign by this method".to_owned()))
    }

    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.verifier {
            Verifier::Hmac(key) => hmac::verify(key, message, signature).is_ok(),
            Verifier::Rsa(key) => key.verify(message, signature),
            Verifier::Ring(key) => key.verify(message, signature).is_ok(),
            Verifier::P521(key) => p521::ecdsa::Signature::from_slice(signature)
                .is_ok_and(|made| key.verify(message, &made).is_ok()),
        }
    }
}

fn needs(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Hmac(_) => "a secret",
        Scheme::Rsa(..) => "an RSA key of 1024 to 16384 bits and two primes",
        Scheme::P256 => "an ECDSA key on P-256",
        Scheme::P384 => "an ECDSA key on P-384",
        Scheme::P521 => "an ECDSA key on P-521",
        Scheme::Ed25519 => "an Ed25519 key",
    }
}

/// Derives the key pair from a private key. RustCrypto parses the EC keys, because ring refuses those that
/// omit the public half.
fn pair(scheme: Scheme, der: &[u8]) -> Option<(Signer, Verifier)> {
    let ecdsa = |signing, verifying, secret: &[u8], point: &[u8]| {
        let pair =
            EcdsaKeyPair::from_private_key_and_public_key(signing, secret, point, &SystemRandom::new());
        Some((Signer::Ecdsa(pair.ok()?), by_ring(verifying, point)))
    };
    match scheme {
        Scheme::Hmac(_) => None,
        Scheme::Rsa(padding, digest) => {
            let (signer, verifier) = RsaSigner::read(padding, digest, der)?;
            Some((Signer::Rsa(Box::new(signer)), Verifier::Rsa(verifier)))
        }
        Scheme::P256 => {
            let key = p256::SecretKey::from_der(der).ok()?;
            let secret = key.to_bytes();
            let point = key.public_key().to_sec1_point(false);
            ecdsa(
                &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
                &signature::ECDSA_P256_SHA256_FIXED,
                &secret,
                point.as_bytes(),
            )
        }
        Scheme::P384 => {
            let key = p384::SecretKey::from_der(der).ok()?;
            let secret = key.to_bytes();
            let point = key.public_key().to_sec1_point(false);
            ecdsa(
                &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
                &signature::ECDSA_P384_SHA384_FIXED,
                &secret,
                point.as_bytes(),
            )
        }
        Scheme::P521 => {
            let key = p521::SecretKey::from_der(der).ok()?;
            Some((Signer::P521((&key).into()), Verifier::P521(key.public_key().into())))
        }
        Scheme::Ed25519 => {
            let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok()?;
            let verifier = by_ring(&signature::ED25519, pair.public_key().as_ref());
            Some((Signer::Ed25519(pair), verifier))
        }
    }
}

fn public(scheme: Scheme, der: &[u8]) -> Option<Verifier> {
    Some(match scheme {
        Scheme::Hmac(_) => return None,
        Scheme::Rsa(padding, digest) => Verifier::Rsa(RsaVerifier::read(padding, digest, der)?),
        Scheme::P256 => {
            let point = p256::PublicKey::from_public_key_der(der).ok()?.to_sec1_point(false);
            by_ring(&signature::ECDSA_P256_SHA256_FIXED, point.as_bytes())
        }
        Scheme::P384 => {
            let point = p384::PublicKey::from_public_key_der(der).ok()?.to_sec1_point(false);
            by_ring(&signature::ECDSA_P384_SHA384_FIXED, point.as_bytes())
        }
        Scheme::P521 => Verifier::P521(p521::PublicKey::from_public_key_der(der).ok()?.into()),
        Scheme::Ed25519 => {
            let info =
                SubjectPublicKeyInfoRef::try_from(der).ok().filter(|info| info.algorithm.oid == ED25519)?;
            by_ring(&signature::ED25519, info.subject_public_key.as_bytes().filter(|key| key.len() == 32)?)
        }
    })
}

fn by_ring(algorithm: &'static dyn signature::VerificationAlgorithm, key: &[u8]) -> Verifier {
    Verifier::Ring(UnparsedPublicKey::new(algorithm, key.to_vec()))
}

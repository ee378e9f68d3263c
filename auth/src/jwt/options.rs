//! The signing methods, and the settings of tokens.

use super::JwtError;
use std::str::FromStr;

/// How tokens are signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JwtMethod {
    /// The `alg` of a token's header.
    pub(super) name: &'static str,
    pub(super) scheme: Scheme,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheme {
    Hmac(Digest),
    Rsa(Padding, Digest),
    P256,
    P384,
    P521,
    Ed25519,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Digest {
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Padding {
    Pkcs1,
    Pss,
}

const METHODS: [(&str, Scheme); 13] = [
    ("HS256", Scheme::Hmac(Digest::Sha256)),
    ("HS384", Scheme::Hmac(Digest::Sha384)),
    ("HS512", Scheme::Hmac(Digest::Sha512)),
    ("RS256", Scheme::Rsa(Padding::Pkcs1, Digest::Sha256)),
    ("RS384", Scheme::Rsa(Padding::Pkcs1, Digest::Sha384)),
    ("RS512", Scheme::Rsa(Padding::Pkcs1, Digest::Sha512)),
    ("PS256", Scheme::Rsa(Padding::Pss, Digest::Sha256)),
    ("PS384", Scheme::Rsa(Padding::Pss, Digest::Sha384)),
    ("PS512", Scheme::Rsa(Padding::Pss, Digest::Sha512)),
    ("ES256", Scheme::P256),
    ("ES384", Scheme::P384),
    ("ES512", Scheme::P521),
    ("EdDSA", Scheme::Ed25519),
];

impl FromStr for JwtMethod {
    type Err = JwtError;

    /// Reads the name of the standard: `RS256`, `PS384`, `ES512`, `EdDSA`, `HS512` and so on.
    fn from_str(name: &str) -> Result<Self, JwtError> {
        let (name, scheme) = METHODS.into_iter().find(|(known, _)| *known == name).ok_or(JwtError::Method)?;
        Ok(JwtMethod { name, scheme })
    }
}

/// The settings of JSON web tokens. An empty key is the same as none.
#[derive(Clone)]
pub struct JwtOptions {
    /// How they are signed.
    pub method: JwtMethod,
    /// Public key as PEM: PKIX, PKCS#1 or a certificate. Optional beside a private key, which it must then
    /// match.
    pub public_key: Option<Vec<u8>>,
    /// Private key as PEM: PKCS#8, PKCS#1 or SEC 1. The secret itself for the HS methods.
    pub private_key: Option<Vec<u8>>,
    /// Seconds for which a token is valid.
    pub ttl_s: u64,
}

impl std::fmt::Debug for JwtOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JwtOptions").finish_non_exhaustive()
    }
}

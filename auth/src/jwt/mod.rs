//! JSON web tokens: the member that handles a login signs the user name and the auth revision, and any member
//! with the key can verify them.
//!
//! Tokens are stateless and cannot be revoked. Instead, their revision makes them invalid for key access as
//! soon as users or roles change.
//!
//! JWT libraries for Rust accept fewer keys than etcd's (no P-521, few RSA sizes), so the three parts of a
//! token are put together here. ring signs and verifies where it can, RustCrypto elsewhere.

mod key_files;
mod keys;
mod options;
mod rsa;
mod verified;

pub use options::{JwtMethod, JwtOptions};

use crate::Caller;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use keys::Keys;
use serde_json::{Value, json};
use verified::{Claims, Verified};

/// Signs and verifies tokens.
pub struct Jwt {
    method: JwtMethod,
    keys: Keys,
    ttl_s: u64,
    verified: Verified,
}

impl std::fmt::Debug for Jwt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Jwt").finish_non_exhaustive()
    }
}

// The keys are immutable, and the cache may lose any entry, so a panic cannot leave it inconsistent.
impl std::panic::UnwindSafe for Jwt {}
impl std::panic::RefUnwindSafe for Jwt {}

impl Jwt {
    /// Reads the keys.
    ///
    /// # Errors
    /// When they are missing, of the wrong type, or do not match.
    pub fn new(options: &JwtOptions) -> Result<Self, JwtError> {
        Ok(Jwt {
            method: options.method,
            keys: Keys::read(options)?,
            ttl_s: options.ttl_s,
            verified: Verified::default(),
        })
    }

    /// The token of a login at `now_s` (seconds since 1970).
    ///
    /// # Errors
    /// When there is only a public key.
    pub fn sign(&self, user: &str, revision: u64, now_s: u64) -> Result<String, JwtError> {
        let header = json!({ "alg": self.method.name, "typ": "JWT" });
        let claims =
            json!({ "username": user, "revision": revision, "exp": now_s.saturating_add(self.ttl_s) });
        let signed = [header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = self.keys.sign(signed.as_bytes())?;
        Ok(format!("{signed}.{}", BASE64.encode(signature)))
    }

    /// The caller that `token` identifies at `now_s`; `None` if it is forged, expired or uses another
    /// algorithm.
    pub fn verify(&self, token: &str, now_s: u64) -> Option<Caller> {
        let Claims { caller, begins_s, expires_s } = self.verified.get_or(token, || self.claims(token))?;
        let now_s = now_s as f64;
        let has_begun = begins_s.is_none_or(|begins_s| begins_s <= now_s);
        let has_expired = expires_s.is_some_and(|expires_s| expires_s <= now_s);
        (has_begun && !has_expired).then_some(caller)
    }

    /// The claims of `token`, if it is well-formed and has our signature.
    fn claims(&self, token: &str) -> Option<Claims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        if !self.keys.verify(signed.as_bytes(), &BASE64.decode(signature).ok()?) {
            return None;
        }
        let json = |part: &str| serde_json::from_slice::<Value>(&BASE64.decode(part).ok()?).ok();
        let header = json(header)?;
        let claims = json(claims)?;
        if header["alg"] != self.method.name {
            return None;
        }
        let caller = Caller::new(claims["username"].as_str()?, claims["revision"].as_f64()? as u64);
        Some(Claims { caller, begins_s: time(&claims, "nbf")?, expires_s: time(&claims, "exp")? })
    }
}

/// A time claim in whole seconds; `None` if it is not a number. As in etcd, zero is the same as no claim.
fn time(claims: &Value, name: &str) -> Option<Option<f64>> {
    let seconds = claims.get(name).map_or(Some(0.0), Value::as_f64)?;
    Some((seconds != 0.0).then(|| seconds.trunc()))
}

/// Why keys or options cannot be used, or a token cannot be made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JwtError {
    /// The signing method is unknown.
    #[error("auth: invalid auth signature method")]
    Method,
    /// Neither key is given.
    #[error("auth: missing key data")]
    Missing,
    /// The public key does not match the private key.
    #[error("auth: public and private keys don't match")]
    Mismatch,
    /// There is only a public key.
    #[error("auth: token signing attempted with verify-only key")]
    VerifyOnly,
    /// A key is invalid or unsuitable for the method.
    #[error("auth: {0}")]
    Key(String),
}

//! Remembers the claims of tokens whose signatures were verified, which costs more than most requests.
//!
//! Only what follows from a token and the keys is remembered. Times and permissions are checked at every use,
//! and new keys begin with an empty cache. Forged tokens are never stored, so they cannot evict any.

use crate::Caller;
use parking_lot::Mutex;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use std::collections::HashMap;

/// The tokens of one generation. Both take less than 2 MiB with ordinary user names.
const GENERATION_TOKENS: usize = 4096;
/// Tokens with a longer user name are verified each time, which bounds the cache's bytes too.
const NAME_BYTES: usize = 256;

/// Tokens are looked up by digest, so the time of a comparison says nothing about a valid one.
type Digest = [u8; SHA256_OUTPUT_LEN];

/// What a token says.
#[derive(Clone, Default)]
pub(super) struct Claims {
    pub(super) caller: Caller,
    pub(super) begins_s: Option<f64>,
    pub(super) expires_s: Option<f64>,
}

/// The recently used tokens of one set of keys.
#[derive(Default)]
pub(super) struct Verified(Mutex<Generations>);

/// A token moves to `young` when it is used. When that is full, it replaces `old`.
#[derive(Default)]
struct Generations {
    young: HashMap<Digest, Claims>,
    old: HashMap<Digest, Claims>,
}

impl Verified {
    /// The remembered claims of `token`, or else those from `verify`, which runs without the lock.
    pub(super) fn get_or(&self, token: &str, verify: impl FnOnce() -> Option<Claims>) -> Option<Claims> {
        let key: Digest = digest(&SHA256, token.as_bytes()).as_ref().try_into().ok()?;
        if let Some(claims) = self.0.lock().get(key) {
            return Some(claims);
        }
        let claims = verify()?;
        if claims.caller.name.len() <= NAME_BYTES {
            self.0.lock().insert(key, claims.clone());
        }
        Some(claims)
    }
}

impl Generations {
    fn get(&mut self, key: Digest) -> Option<Claims> {
        if let Some(claims) = self.young.get(&key) {
            return Some(claims.clone());
        }
        let claims = self.old.remove(&key)?;
        self.insert(key, claims.clone());
        Some(claims)
    }

    fn insert(&mut self, key: Digest, claims: Claims) {
        if self.young.len() >= GENERATION_TOKENS {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key, claims);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_in_use_is_verified_once_and_idle_ones_are_forgotten() {
        let verified = Verified::default();
        let is_remembered = |token| verified.get_or(token, || None).is_some();
        for token in ["busy", "idle"] {
            verified.get_or(token, || Some(Claims::default()));
        }
        for number in 0..2 * GENERATION_TOKENS {
            verified.get_or(&number.to_string(), || Some(Claims::default()));
            assert!(is_remembered("busy") && !is_remembered("forged"));
        }
        assert!(!is_remembered("idle"));
    }
}

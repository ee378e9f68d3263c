//! Simple tokens: random strings that every member knows, because logins go through the log.
//!
//! As in etcd, a token is `<16 letters>.<index of the entry before the login's>`, so official members accept
//! it too. The receiving member generates the letters, and the index is added when the entry is applied,
//! which tells a lagging member how long to wait. Each use resets a token's TTL, on the member where it is
//! used.
//!
//! Expired tokens are swept, and the number of live ones is limited, so no rate of logins can exhaust memory.
//! The users with the most tokens lose their least recently used ones, and log in again.

use parking_lot::Mutex;
use std::{cmp::Reverse, collections::HashMap};

struct Login {
    user: String,
    expires_ms: u64,
}

#[derive(Default)]
struct Logins {
    by_token: HashMap<String, Login>,
    /// Number of tokens that triggers the next sweep.
    sweep_at: usize,
}

/// Fewer tokens than this are not worth a sweep.
const SWEEP_FROM: usize = 1024;
/// Maximum number of tokens. Each takes about 150 bytes.
const MAX_TOKENS: usize = 1 << 17;

impl Logins {
    /// Evicts a quarter of the tokens, if there are at least `most`.
    fn shrink_below(&mut self, most: usize) {
        if self.by_token.len() < most {
            return;
        }
        let mut by_user: HashMap<&str, Vec<(u64, &String)>> = HashMap::new();
        for (token, login) in &self.by_token {
            by_user.entry(&login.user).or_default().push((login.expires_ms, token));
        }
        // A token goes first if many tokens of its user were used after it.
        let mut ranked = Vec::with_capacity(self.by_token.len());
        for mut tokens in by_user.into_values() {
            tokens.sort_unstable_by_key(|(expires_ms, _)| Reverse(*expires_ms));
            ranked.extend(tokens.into_iter().enumerate().map(|(later, token)| (Reverse(later), token)));
        }
        let (first, ..) = ranked.select_nth_unstable(most / 4);
        let evicted: Vec<String> = first.iter().map(|(_, (_, token))| (*token).clone()).collect();
        for token in evicted {
            self.by_token.remove(&token);
        }
    }
}

/// The tokens that are valid on one member.
pub struct SimpleTokens {
    ttl_ms: u64,
    logins: Mutex<Logins>,
}

impl std::fmt::Debug for SimpleTokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimpleTokens").finish_non_exhaustive()
    }
}

impl SimpleTokens {
    /// An empty set. Each token expires `ttl_ms` after its last use.
    pub fn new(ttl_ms: u64) -> Self {
        SimpleTokens { ttl_ms, logins: Mutex::default() }
    }

    /// The token of a login, from its random letters and the index of the entry before its own.
    pub fn token(letters: &str, index: u64) -> String {
        format!("{letters}.{index}")
    }

    /// The log index at the end of `token`, which is valid once the following entry is applied. `None` if it
    /// is not a simple token.
    pub fn index_of(token: &str) -> Option<u64> {
        let (_, index) = token.split_once('.')?;
        // `parse` alone would accept a sign.
        index.bytes().all(|byte| byte.is_ascii_digit()).then(|| index.parse().ok()).flatten()
    }

    /// Registers `token` for `user`.
    pub fn assign(&self, token: String, user: &str, now_ms: u64) {
        let mut logins = self.logins.lock();
        if logins.by_token.len() >= logins.sweep_at.max(SWEEP_FROM) {
            logins.by_token.retain(|_, login| login.expires_ms > now_ms);
            logins.shrink_below(MAX_TOKENS);
            logins.sweep_at = (logins.by_token.len() * 2).min(MAX_TOKENS);
        }
        let login = Login { user: user.to_owned(), expires_ms: now_ms.saturating_add(self.ttl_ms) };
        logins.by_token.insert(token, login);
        debug_assert!(logins.by_token.len() <= MAX_TOKENS, "the number of tokens is bounded");
    }

    /// The user of `token`. Resets its TTL.
    pub fn user(&self, token: &str, now_ms: u64) -> Option<String> {
        let mut logins = self.logins.lock();
        let login = logins.by_token.get_mut(token)?;
        if login.expires_ms <= now_ms {
            logins.by_token.remove(token);
            return None;
        }
        login.expires_ms = now_ms.saturating_add(self.ttl_ms);
        Some(login.user.clone())
    }

    /// Invalidates all tokens of a user.
    pub fn forget(&self, user: &str) {
        self.logins.lock().by_token.retain(|_, login| login.user != user);
    }

    /// Invalidates all tokens.
    pub fn clear(&self) {
        *self.logins.lock() = Logins::default();
    }

    /// Frees the memory of expired tokens.
    pub fn sweep(&self, now_ms: u64) {
        self.logins.lock().by_token.retain(|_, login| login.expires_ms > now_ms);
    }

    /// Tokens kept, expired ones that were not swept included.
    pub fn len(&self) -> usize {
        self.logins.lock().by_token.len()
    }

    /// Whether there are no tokens.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

//! Authentication state that is local to a member, not replicated.

pub(crate) mod passwords;
mod revocations;
mod tokens;

use crate::FatalError;
use oxetcd_auth::{AuthStore, Caller, JwtError, JwtMethod};
use oxetcd_config::{Config, parse_duration};
use oxetcd_machine::AuthChange;
use oxetcd_metrics::QueueMetrics;
use parking_lot::Mutex;
use passwords::Passwords;
use rand::RngExt;
use revocations::Revocations;
use std::{
    collections::{BTreeMap, HashMap},
    path::PathBuf,
    str::FromStr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokens::Tokens;
use tokio::sync::Notify;

/// The alphabet of simple tokens.
const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const LENGTH: usize = 16;
/// bcrypt's valid costs. Any other value selects the default.
const COSTS: std::ops::RangeInclusive<u64> = 4..=31;
const DEFAULT_COST: u32 = 10;

/// Tokens, password verification, and notification of permission changes.
pub(crate) struct Logins {
    tokens: Tokens,
    /// Used with JWTs only. A simple token that is revoked is forgotten instead.
    revocations: Mutex<Revocations>,
    passwords: Passwords,
    certificates: bool,
    /// The auth revision up to which tokens have been invalidated.
    revision: AtomicU64,
    subscribers: Subscribers,
}

impl Logins {
    /// # Errors
    /// If `--auth-token` is invalid or its key files are unusable.
    pub(crate) fn from_config(config: &Config) -> Result<Logins, FatalError> {
        let options: TokenOptions = config.auth.token.parse()?;
        let cost = config.auth.bcrypt_cost;
        let cost = if COSTS.contains(&cost) { cost as u32 } else { DEFAULT_COST };
        let ttl = Some(config.auth.token_ttl).filter(|ttl| !ttl.is_zero());
        Ok(Logins {
            tokens: Tokens::new(&options, ttl.unwrap_or(Duration::from_secs(300)))?,
            revocations: Mutex::default(),
            passwords: Passwords::new(cost),
            certificates: config.security.client.options.client_cert_auth,
            revision: AtomicU64::new(0),
            subscribers: Subscribers::default(),
        })
    }

    /// Whether a client certificate's common name is accepted as the user name.
    pub(crate) fn trusts_certificates(&self) -> bool {
        self.certificates
    }

    pub(crate) fn are_simple(&self) -> bool {
        matches!(self.tokens, Tokens::Simple(_))
    }

    /// Hashes and checks passwords.
    pub(crate) fn passwords(&self) -> &Passwords {
        &self.passwords
    }

    /// The user of a valid token.
    pub(crate) fn caller(&self, token: &str, now_ms: u64) -> Option<Caller> {
        // The auth store's own revision advances before tokens are invalidated, so it could be paired with a
        // stale token. `self.revision` is used instead. It is read before the token is looked up, so a token
        // that is found was still valid at this revision.
        let revision = self.revision.load(Ordering::Acquire);
        self.tokens.caller(token, revision, now_ms)
    }

    /// Whether the JWT that has identified `caller` may be older than that user's password.
    pub(crate) fn is_revoked(&self, caller: &Caller) -> bool {
        !self.are_simple() && self.revocations.lock().is_revoked(&caller.name, caller.revision)
    }

    /// Whether this member has seen the password change after the JWT that has identified `caller`.
    pub(crate) fn is_known_to_be_revoked(&self, caller: &Caller) -> bool {
        !self.are_simple() && self.revocations.lock().is_known_to_be_revoked(&caller.name, caller.revision)
    }

    /// Generates the random part of a simple token; empty for other token types.
    pub(crate) fn letters(&self) -> String {
        if !self.are_simple() {
            return String::new();
        }
        let mut random = rand::rng();
        (0..LENGTH).map(|_| char::from(LETTERS[random.random_range(0..LETTERS.len())])).collect()
    }

    /// Returns the token for an applied login.
    ///
    /// # Errors
    /// When there is no key to sign with.
    pub(crate) fn issue(&self, user: &str, simple: String, revision: u64) -> Result<String, JwtError> {
        self.tokens.issue(user, simple, revision)
    }

    /// Records an applied change, before any client can observe it.
    pub(crate) fn applied(&self, change: AuthChange, revision: u64, now_ms: u64) {
        let simple = match &self.tokens {
            Tokens::Simple(tokens) => Some(tokens),
            _ => None,
        };
        match (change, simple) {
            (AuthChange::Login { user, token }, Some(tokens)) => return tokens.assign(token, &user, now_ms),
            (AuthChange::Login { .. }, None) => return,
            (AuthChange::User(user), Some(tokens)) => tokens.forget(&user),
            (AuthChange::User(user), None) => self.revocations.lock().revoke_user(user, revision),
            (AuthChange::Disabled, Some(tokens)) => tokens.clear(),
            (AuthChange::Disabled, None) => self.revocations.lock().revoke_all(revision),
            _ => {}
        }
        self.revision.store(revision, Ordering::Release);
    }

    /// Publishes the revision of the auth store, after it was changed or replaced.
    pub(crate) fn replaced(&self, revision: u64) {
        // A snapshot does not say whose tokens the changes within it have revoked, so all users must log in
        // again.
        if revision != self.revision.load(Ordering::Acquire) {
            match &self.tokens {
                Tokens::Simple(tokens) => tokens.clear(),
                _ => self.revocations.lock().revoke_all(revision),
            }
        }
        self.revision.store(revision, Ordering::Release);
    }

    /// The watch streams that wait for changes of their users.
    pub(crate) fn subscribers(&self) -> &Subscribers {
        &self.subscribers
    }

    /// Reloads changed JWT keys and drops expired tokens. May block on disk I/O.
    pub(crate) fn tidy(&self, now_ms: u64, metrics: &QueueMetrics) {
        self.tokens.reload(metrics);
        if let Tokens::Simple(tokens) = &self.tokens {
            tokens.sweep(now_ms);
        }
    }
}

// Parses `--auth-token`: the token type, and for JWT the signing method and key files.

/// The token type.
#[derive(Clone, Debug)]
pub(crate) enum TokenOptions {
    /// A random string, replicated to all members.
    Simple,
    /// A signed JSON Web Token.
    Jwt { method: JwtMethod, public_key: Option<PathBuf>, private_key: Option<PathBuf>, ttl: Duration },
    /// No tokens: only client certificates identify callers.
    None,
}

/// The default lifetime of a JWT.
const JWT_TTL: Duration = Duration::from_secs(300);

impl FromStr for TokenOptions {
    type Err = FatalError;

    fn from_str(text: &str) -> Result<Self, FatalError> {
        let mut parts = text.split(',');
        let kind = parts.next().unwrap_or_default();
        let mut options = BTreeMap::new();
        for part in parts {
            let (name, value) = part.split_once('=').ok_or(FatalError::TokenOptions)?;
            if value.contains('=') || options.insert(name, value).is_some() {
                return Err(FatalError::TokenOptions);
            }
        }
        match kind {
            "simple" => Ok(TokenOptions::Simple),
            "" => Ok(TokenOptions::None),
            "jwt" => jwt(&options),
            _ => Err(FatalError::TokenOptions),
        }
    }
}

fn jwt(options: &BTreeMap<&str, &str>) -> Result<TokenOptions, FatalError> {
    let given = |name: &str| options.get(name).copied().filter(|value| !value.is_empty());
    let method = given("sign-method").unwrap_or_default();
    let ttl = given("ttl").map(|ttl| parse_duration(ttl).ok_or(FatalError::TokenOptions)).transpose()?;
    Ok(TokenOptions::Jwt {
        method: method.parse().map_err(|_| FatalError::TokenOptions)?,
        public_key: given("pub-key").map(PathBuf::from),
        private_key: given("priv-key").map(PathBuf::from),
        ttl: ttl.unwrap_or(JWT_TTL),
    })
}

// Tells watch streams about changes of the users whom they serve, and about no others.
//
// A change costs one comparison for each user that has streams, however many streams that user has.

/// The streams of each user. An anonymous stream has no user, and cares only whether auth is enabled.
#[derive(Default)]
pub(crate) struct Subscribers(Mutex<HashMap<Option<String>, Streams>>);

struct Streams {
    known: Standing,
    /// By the address of the `Notify`.
    signals: HashMap<usize, Arc<Notify>>,
}

/// Everything about a user on which a watcher depends.
#[derive(PartialEq)]
struct Standing {
    is_auth_enabled: bool,
    rights_revision: Option<u64>,
    password: Option<Vec<u8>>,
}

impl Standing {
    fn of(auth: &AuthStore, user: Option<&str>) -> Self {
        Standing {
            is_auth_enabled: auth.is_enabled(),
            rights_revision: user.and_then(|user| auth.rights_revision(user)),
            password: user.and_then(|user| auth.password_of(user).ok()).map(|(hash, _)| hash),
        }
    }
}

impl Subscribers {
    /// Notifies `signal` of later changes of `user`, until it is [removed](Subscribers::remove).
    pub(crate) fn add(&self, auth: &AuthStore, user: Option<&str>, signal: &Arc<Notify>) {
        let new = || Streams { known: Standing::of(auth, user), signals: HashMap::new() };
        let mut users = self.0.lock();
        let streams = users.entry(user.map(str::to_owned)).or_insert_with(new);
        streams.signals.insert(Arc::as_ptr(signal).addr(), signal.clone());
    }

    pub(crate) fn remove(&self, user: &Option<String>, signal: &Arc<Notify>) {
        let mut users = self.0.lock();
        let Some(streams) = users.get_mut(user) else { return };
        streams.signals.remove(&Arc::as_ptr(signal).addr());
        if streams.signals.is_empty() {
            users.remove(user);
        }
    }

    /// Call it after each change of `auth`.
    pub(crate) fn notify(&self, auth: &AuthStore) {
        for (user, streams) in &mut *self.0.lock() {
            let now = Standing::of(auth, user.as_deref());
            if now != streams.known {
                streams.known = now;
                for signal in streams.signals.values() {
                    signal.notify_one();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simple_tokens_end_with_their_user_with_auth_and_with_a_snapshot_of_other_users() {
        let config = Config::parse_flags(["--auth-token=simple".to_owned()]).unwrap();
        let survivors = |event: fn(&Logins)| {
            let logins = Logins::from_config(&config).unwrap();
            logins.replaced(1);
            let tokens = [("alice", "a.1"), ("alice", "a.2"), ("bob", "b.3")];
            for (user, token) in tokens {
                logins.applied(AuthChange::Login { user: user.into(), token: token.into() }, 1, 0);
            }
            event(&logins);
            tokens.map(|(_, token)| logins.caller(token, 0).is_some())
        };
        assert_eq!(survivors(|it| it.applied(AuthChange::Rights, 2, 0)), [true; 3]);
        assert_eq!(survivors(|it| it.applied(AuthChange::User("alice".into()), 2, 0)), [false, false, true]);
        assert_eq!(survivors(|it| it.applied(AuthChange::Disabled, 2, 0)), [false; 3]);
        assert_eq!(survivors(|it| it.replaced(1)), [true; 3]);
        assert_eq!(survivors(|it| it.replaced(2)), [false; 3]);
    }
}

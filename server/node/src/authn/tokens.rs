//! Issues and verifies this member's auth tokens: simple tokens or JWTs.
//!
//! Signing keys are reloaded when their files change, which invalidates tokens signed with the old keys.
//! Unusable files (empty or half written, for example) leave the old keys in force, and are logged and
//! counted once per file state.

use super::TokenOptions;
use crate::{FatalError, KeyFileError, SettingError};
use arc_swap::ArcSwap;
use oxetcd_auth::{Caller, Jwt, JwtError, JwtMethod, JwtOptions, SimpleTokens};
use oxetcd_metrics::QueueMetrics;
use std::{
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

pub(crate) enum Tokens {
    Simple(SimpleTokens),
    Jwt(Box<Signed>),
    None,
}

/// The JWT keys and their files.
pub(crate) struct Signed {
    method: JwtMethod,
    public_key: Option<PathBuf>,
    private_key: Option<PathBuf>,
    ttl: Duration,
    jwt: ArcSwap<Jwt>,
    files: parking_lot::Mutex<FileState>,
}

struct FileState {
    /// The contents from which the current keys were loaded.
    loaded: Files,
    /// The result of the last read.
    seen: Result<Files, (PathBuf, std::io::ErrorKind)>,
}

/// Why changed key files are not used.
#[derive(Debug, thiserror::Error)]
enum ReloadError {
    #[error(transparent)]
    Read(#[from] KeyFileError),
    #[error("{} is empty or truncated", .0.display())]
    Incomplete(PathBuf),
    #[error(transparent)]
    Keys(#[from] JwtError),
}

type Files = (Option<Vec<u8>>, Option<Vec<u8>>);

fn read(path: Option<&Path>) -> Result<Option<Vec<u8>>, KeyFileError> {
    let read = |path: &Path| {
        oxetcd_gotext::input::Limit::Settings
            .read_file(path)
            .map_err(|source| KeyFileError { path: path.to_owned(), source })
    };
    path.map(read).transpose()
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

impl Tokens {
    /// # Errors
    /// When keys are missing or cannot be used.
    pub(crate) fn new(options: &TokenOptions, simple_ttl: Duration) -> Result<Tokens, FatalError> {
        match options {
            TokenOptions::None => Ok(Tokens::None),
            TokenOptions::Simple => Ok(Tokens::Simple(SimpleTokens::new(simple_ttl.as_millis() as u64))),
            TokenOptions::Jwt { method, public_key, private_key, ttl } => {
                let files = (
                    read(public_key.as_deref()).map_err(SettingError::from)?,
                    read(private_key.as_deref()).map_err(SettingError::from)?,
                );
                let jwt = make(*method, *ttl, &files)?;
                Ok(Tokens::Jwt(Box::new(Signed {
                    method: *method,
                    public_key: public_key.clone(),
                    private_key: private_key.clone(),
                    ttl: *ttl,
                    jwt: ArcSwap::from_pointee(jwt),
                    files: parking_lot::Mutex::new(FileState { loaded: files.clone(), seen: Ok(files) }),
                })))
            }
        }
    }

    /// The user that `token` identifies. Simple tokens carry no auth revision, so `revision` is used for
    /// them.
    pub(crate) fn caller(&self, token: &str, revision: u64, now_ms: u64) -> Option<Caller> {
        match self {
            Tokens::Simple(tokens) => tokens.user(token, now_ms).map(|user| Caller::new(user, revision)),
            Tokens::Jwt(signed) => signed.jwt.load().verify(token, now_s()),
            Tokens::None => None,
        }
    }

    /// Returns the token for an applied login.
    ///
    /// # Errors
    /// When there is no key to sign with.
    pub(crate) fn issue(&self, user: &str, simple: String, revision: u64) -> Result<String, JwtError> {
        match self {
            Tokens::Simple(_) => Ok(simple),
            Tokens::Jwt(signed) => signed.jwt.load().sign(user, revision, now_s()),
            Tokens::None => Ok(String::new()),
        }
    }

    /// Reloads the key files if they have changed. Blocks on disk I/O.
    pub(crate) fn reload(&self, metrics: &QueueMetrics) {
        if let Tokens::Jwt(signed) = self {
            signed.reload(metrics);
        }
    }
}

impl Signed {
    fn reload(&self, metrics: &QueueMetrics) {
        let mut state = self.files.lock();
        let files = read(self.public_key.as_deref())
            .and_then(|public| Ok((public, read(self.private_key.as_deref())?)));
        let current = files.as_ref().cloned().map_err(|error| (error.path.clone(), error.source.kind()));
        if current == state.seen {
            return;
        }
        match files.map_err(ReloadError::from).and_then(|files| self.load(files, &mut state.loaded)) {
            Ok(()) => {
                metrics.jwt_key_reloads.inc();
                tracing::info!("reloaded the JWT keys");
            }
            Err(error) => {
                metrics.jwt_key_reload_failures.inc();
                tracing::warn!(%error, "failed to reload the JWT keys; keeping the previous keys");
            }
        }
        state.seen = current;
    }

    /// Replaces the keys, which came from the contents `loaded`, by those in `files`.
    fn load(&self, files: Files, loaded: &mut Files) -> Result<(), ReloadError> {
        for (path, old, new) in
            [(&self.public_key, &loaded.0, &files.0), (&self.private_key, &loaded.1, &files.1)]
        {
            if let (Some(path), Some(old), Some(new)) = (path, old, new)
                && is_incomplete(old, new)
            {
                return Err(ReloadError::Incomplete(path.clone()));
            }
        }
        self.jwt.store(make(self.method, self.ttl, &files)?.into());
        *loaded = files;
        Ok(())
    }
}

/// Whether a key file that held `old` is now blank, or holds only the start of `old`.
///
/// Parsing does not detect either: an empty key counts as not configured, and any bytes are a valid HMAC
/// secret. Zero bytes count as blank, because a power cut can leave them in place of the content.
fn is_incomplete(old: &[u8], new: &[u8]) -> bool {
    let content_len = |file: &[u8]| {
        file.iter().rposition(|byte| *byte != 0 && !byte.is_ascii_whitespace()).map_or(0, |last| last + 1)
    };
    let new = &new[..content_len(new)];
    new.len() < content_len(old) && old.starts_with(new)
}

fn make(method: JwtMethod, ttl: Duration, files: &Files) -> Result<Jwt, JwtError> {
    let (public_key, private_key) = files.clone();
    Jwt::new(&JwtOptions { method, public_key, private_key, ttl_s: ttl.as_secs() })
}

//! The crate's errors. Their messages include their causes.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
};

/// Why archiving, or reading an archive, failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages explain the variants and their fields")]
pub enum Error {
    #[error("invalid archive URL: {0}")]
    Url(&'static str),
    #[error("invalid archive URL: {0}")]
    UrlSyntax(#[from] url::ParseError),
    #[error("archive {url}: {}", with_root_cause(source.as_ref()))]
    Store { url: String, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("archive {url}: the store did not answer in time")]
    Timeout { url: String },
    #[error("panicked: {0}")]
    Panicked(String),
    #[error("interrupted")]
    Cancelled,
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{} is not a regular file", .0.display())]
    NotAFile(PathBuf),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Engine(#[from] oxetcd_storage::Error),
    #[error(transparent)]
    Machine(#[from] oxetcd_machine::Failure),
    #[error(transparent)]
    Compaction(#[from] oxetcd_mvcc::Error),
    #[error(transparent)]
    Export(#[from] oxetcd_datadir::ExportFailure),
    #[error("the member no longer holds the log entry at which the base snapshot was taken")]
    BaseOutsideLog,
    #[error(
        "the store accepted {0}, but does not list it; a WebDAV server must list directories to any depth"
    )]
    NotListed(String),
    #[error(
        "the archive is encrypted, so this member adds nothing: set its --archive-recipients, or use another URL"
    )]
    Plaintext,
    #[error(
        "--archive-recipients-file could not be read at the start, so this member uploads nothing until it is restarted"
    )]
    NoRecipients,
    #[error("there is no archive at {0}")]
    Empty(String),
    #[error("the archive at {url} has objects of format {version}, which only a newer release can read")]
    NewerFormat { url: String, version: u32 },
    #[error("the archive has no history {0:?}")]
    UnknownHistory(String),
    #[error("several histories match ({}): choose one with --history", .0.join(", "))]
    Ambiguous(Vec<String>),
    #[error(
        "history {ended} ends before that time, and the oldest state that history {later} still has is after it; to \
         restore the end of the former, however old, pass --history {ended}"
    )]
    BetweenHistories { ended: String, later: String },
    #[error(
        "the newest history, {newest}, began empty or below revision {revision} of history {older}, so it may lack \
         your data: see `etcdutl archive list`, and choose one with --history"
    )]
    Restarted { newest: String, older: String, revision: i64 },
    /// The target is outside the archive, or in a gap. `before` and `after` are the nearest revisions in it.
    #[error("the archive does not hold that state{}", nearest(*before, *after))]
    NotArchived { before: Option<i64>, after: Option<i64> },
    /// The target needs an object that is unusable. `reachable` is the last revision before it that can be
    /// restored.
    #[error("{damage}; {}", reach(*reachable))]
    Unreachable { damage: Damage, reachable: Option<i64> },
    #[error(transparent)]
    Damaged(#[from] Damage),
}

/// An unusable object, by its name below the archive's URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages explain the variants and their fields")]
pub enum Damage {
    /// The name ends with `*` if only its start is known.
    #[error("{0} is missing")]
    Missing(String),
    #[error("{0} is truncated or altered: its checksum does not match")]
    Checksum(String),
    #[error("{0} cannot be decoded")]
    Malformed(String),
    #[error("{name} does not replay as the cluster applied it, at entry {index}")]
    Diverged { name: String, index: u64 },
    #[error("{name} cannot be read: {cause}")]
    Unreadable { name: String, cause: String },
}

impl Damage {
    /// The object's name.
    pub fn name(&self) -> &str {
        let (Damage::Missing(name)
        | Damage::Checksum(name)
        | Damage::Malformed(name)
        | Damage::Diverged { name, .. }
        | Damage::Unreadable { name, .. }) = self;
        name
    }
}

/// Why encryption keys are unusable. The messages never quote a key.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages explain the variants and their fields")]
pub enum KeyError {
    #[error("{place} is not an age recipient (age1...); SSH keys and plugins are not supported")]
    NotARecipient { place: String },
    #[error("{place} is a secret key; members need only its recipient, which `age-keygen -y` prints")]
    SecretAsRecipient { place: String },
    #[error(
        "{place} is not an age identity (AGE-SECRET-KEY-...); SSH keys, plugins and passphrases are not supported"
    )]
    NotAnIdentity { place: String },
    #[error("{place} is a public key; decrypting needs the secret key (AGE-SECRET-KEY-...)")]
    RecipientAsIdentity { place: String },
    #[error("{} holds no key", .0.display())]
    NoKeys(PathBuf),
    #[error("cannot encrypt: {0}")]
    Encrypt(#[from] age::EncryptError),
    #[error("{0} is encrypted: pass the secret key's file with --identity")]
    IdentityNeeded(String),
    #[error("{0} is encrypted to none of the given identities")]
    WrongIdentity(String),
}

fn nearest(before: Option<i64>, after: Option<i64>) -> String {
    let before =
        before.map(|revision| format!("; the last revision that can be reached before it is {revision}"));
    let after = after.map(|revision| format!("; the first revision after it is {revision}"));
    before.into_iter().chain(after).collect()
}

fn reach(revision: Option<i64>) -> String {
    match revision {
        Some(revision) => format!("the last revision that can be reached is {revision}"),
        None => "no earlier revision can be reached".to_owned(),
    }
}

/// Runs `work`, and turns its panic into [`Error::Panicked`].
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let literal = panic.downcast_ref::<&str>().copied();
        let message = literal.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        Error::Panicked(message.unwrap_or("no message").to_owned())
    })
}

/// Formats `error` with its root cause. HTTP clients report "client error (Connect)", and leave "connection
/// refused" to their sources.
pub(crate) fn with_root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let text = error.to_string();
    let root = std::iter::successors(Some(error), |error| error.source()).last().map(ToString::to_string);
    match root.filter(|root| !text.contains(root)) {
        Some(root) => format!("{text}: {root}"),
        None => text,
    }
}

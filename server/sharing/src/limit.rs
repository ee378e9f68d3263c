//! A limit, and the key in which it is stored: `KIND/SUBJECT` below [`LIMITS_PREFIX`], with a decimal value.

use oxetcd_api::internal::limits::LIMITS_PREFIX;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A user with this role is suspended, as by a rate of 0. A role can be granted while the quota refuses puts, and
/// leaves the user's stored limits as they are.
pub const SUSPENDED_ROLE: &str = "oxetcd-suspended";

/// What a limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The bytes of a prefix's records, including its history.
    Bytes,
    /// The live keys of a prefix.
    Keys,
    /// A user's requests per second.
    Requests,
    /// The bytes of a user's writes per second.
    WriteBytes,
    /// The live leases that a user has been granted.
    Leases,
    /// A user's watchers.
    Watchers,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Kind; 6] =
        [Kind::Bytes, Kind::Keys, Kind::Requests, Kind::WriteBytes, Kind::Leases, Kind::Watchers];

    /// The name in keys, flags and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Kind::Bytes => "bytes",
            Kind::Keys => "keys",
            Kind::Requests => "requests",
            Kind::WriteBytes => "write-bytes",
            Kind::Leases => "leases",
            Kind::Watchers => "watchers",
        }
    }

    /// What the subject of such a limit is: `prefix` or `user`.
    pub const fn scope(self) -> &'static str {
        if matches!(self, Kind::Bytes | Kind::Keys) { "prefix" } else { "user" }
    }

    /// Whether the limit applies per second.
    pub const fn is_rate(self) -> bool {
        matches!(self, Kind::Requests | Kind::WriteBytes)
    }

    /// The key that stores this limit of `subject`.
    pub fn key(self, subject: &str) -> String {
        format!("{LIMITS_PREFIX}{}/{subject}", self.name())
    }
}

/// One limit. It displays as the reason for a refusal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// What is counted.
    pub kind: Kind,
    /// The prefix, or the name of the user.
    pub subject: String,
    /// The most that is allowed.
    pub max: u64,
}

/// Why a key below [`LIMITS_PREFIX`] is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The kind is unknown, the user's name is empty, or the key is not UTF-8.
    #[error("the key names no known limit of a prefix or a user")]
    Key,
    /// The value is not a number.
    #[error("the value is not a whole number")]
    Value,
}

impl Limit {
    /// Parses a stored limit.
    ///
    /// # Errors
    /// When the key or the value is malformed.
    pub fn parse(key: &[u8], value: &[u8]) -> Result<Limit, Malformed> {
        let path = str::from_utf8(key).ok().and_then(|key| key.strip_prefix(LIMITS_PREFIX));
        let (name, subject) = path.and_then(|path| path.split_once('/')).ok_or(Malformed::Key)?;
        let kind = Kind::ALL.into_iter().find(|kind| kind.name() == name).ok_or(Malformed::Key)?;
        if subject.is_empty() && kind.scope() == "user" {
            return Err(Malformed::Key);
        }
        let max = str::from_utf8(value).ok().and_then(|text| text.trim().parse().ok());
        Ok(Limit { kind, subject: subject.to_owned(), max: max.ok_or(Malformed::Value)? })
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Limit { kind, subject, max } = self;
        write!(formatter, "limit exceeded: {} {subject:?} has {}={max}", kind.scope(), kind.name())?;
        match (kind.is_rate(), max) {
            (true, 0) => formatter.write_str(", and so is suspended"),
            (true, _) => formatter.write_str(" per second"),
            _ if *kind == Kind::Bytes => {
                formatter.write_str(", which includes its history until a compaction")
            }
            _ => Ok(()),
        }
    }
}

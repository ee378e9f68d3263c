//! What a member reports about its clients and limits, as JSON.
//!
//! Counters begin at the member's startup, or at the opening of their connection. An anonymous client has an
//! empty user name.

use crate::{Kind, Limit};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The route of the report on the client port. It needs the root role.
pub const PATH: &str = "/clients";
/// The query that adds [`Report::largest_prefix`], which costs a pass over the key index.
pub const WITH_LARGEST_PREFIX: &str = "largest-prefix";
/// The route of a report without connections and users. A user other than root gets only the limits that apply
/// to it.
pub const LIMITS_PATH: &str = "/limits";
/// The query of [`LIMITS_PATH`] with which the report includes all acknowledged writes. It needs a quorum.
pub const LINEARIZABLE: &str = "linearizable";
/// The entry of [`Report::settings`] for automatic compaction, and its value if that is disabled.
pub const NO_COMPACTION: (&str, &str) = ("auto-compaction-retention", "0");

/// The report of one member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The member's name.
    pub member: String,
    /// The member's id, in hexadecimal.
    pub member_id: String,
    /// The time since its startup.
    pub uptime_ms: u64,
    /// The open connections.
    pub connections: Vec<Connection>,
    /// The users that have made calls.
    pub users: Vec<User>,
    /// The limits in force.
    pub limits: Vec<LimitUse>,
    /// The keys that are ignored as limits, each with the reason.
    pub malformed: BTreeMap<String, String>,
    /// The prefix that takes the most space, and its bytes. It is present only if the quota is nearly used up.
    pub largest_prefix: Option<(String, u64)>,
    /// The settings that all members should share, by the names of their flags.
    pub settings: BTreeMap<String, String>,
    /// The member's quota, if it has one.
    pub quota_bytes: Option<u64>,
    /// At [`LIMITS_PATH`], the user who has asked.
    pub caller: String,
    /// At [`LIMITS_PATH`], whether authentication is enabled and that user is root, to whom no limit applies.
    pub is_caller_root: bool,
    /// From a gRPC proxy, the prefix that it adds to the caller's keys. The limits name whole keys.
    pub namespace: String,
}

impl Report {
    /// The sum of the limits on bytes, and the quota, if tenants within those limits may fill the quota.
    pub fn overcommitment(&self) -> Option<(u64, u64)> {
        let limits = self.limits.iter().map(|one| &one.limit).filter(|limit| limit.kind == Kind::Bytes);
        let by_prefix: BTreeMap<&str, u64> =
            limits.map(|limit| (limit.subject.as_str(), limit.max)).collect();
        let mut outer: Option<&str> = None;
        let mut sum_bytes = 0u64;
        for (prefix, max_bytes) in by_prefix {
            // A limit within another limited prefix allows nothing more.
            if outer.is_none_or(|outer| !prefix.starts_with(outer)) {
                outer = Some(prefix);
                sum_bytes = sum_bytes.saturating_add(max_bytes);
            }
        }
        let quota_bytes = self.quota_bytes?;
        (sum_bytes > quota_bytes / 2).then_some((sum_bytes, quota_bytes))
    }
}

/// The calls of a connection or a user.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// Unary calls, and messages on streams.
    pub requests: u64,
    /// The calls and watchers that a limit, the quota or the access control has refused.
    pub refusals: u64,
    /// The bytes of the requests.
    pub received_bytes: u64,
    /// The bytes of the responses.
    pub sent_bytes: u64,
}

/// An open connection.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Connection {
    /// The user of its latest call that had one.
    pub user: String,
    /// The client's address, or `@` on a unix socket.
    pub address: String,
    /// Its calls.
    #[serde(flatten)]
    pub traffic: Traffic,
    /// Its watchers.
    pub watchers: u64,
    /// How many revisions its slowest watcher is behind.
    pub lag: u64,
    /// The first key of that watcher's range, if it is behind.
    pub lagging_key: Option<String>,
}

/// The use of a member by one user.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct User {
    /// The user's name.
    pub user: String,
    /// How the user can be restrained.
    pub standing: Standing,
    /// Its calls.
    #[serde(flatten)]
    pub traffic: Traffic,
    /// What its proposals may have added to the store, by the estimate of the quota.
    pub written_bytes: u64,
    /// The live leases that this member has granted to it. Those of anonymous clients are not counted.
    pub leases: u64,
    /// Its watchers.
    pub watchers: u64,
}

/// How a user can be restrained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standing {
    /// Not at all: it is root or anonymous, or has been deleted.
    #[default]
    Exempt,
    /// By limits, but not by a role: only a certificate names it, because authentication is disabled.
    Certificate,
    /// By limits and by roles.
    Account,
}

/// A limit and its use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitUse {
    /// The limit.
    #[serde(flatten)]
    pub limit: Limit,
    /// The current use, in the limit's unit.
    pub used: u64,
    /// The requests that it has refused.
    pub refusals: u64,
}

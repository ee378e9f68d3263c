//! Tells a user which limits apply to it.

use super::{Sharing, monitor::shared_settings};
use oxetcd_api::{KeyRange, authpb::permission::Type};
use oxetcd_auth::AuthStore;
use oxetcd_sharing::{
    Limit,
    report::{Report, Standing},
};

impl Sharing {
    /// All limits, without the connections and the users.
    pub(crate) fn all_limits(&self) -> Report {
        let now_ms = self.clock.now_ms();
        let limits = self.ledger.lock().uses(now_ms);
        Report {
            member: self.member_name.clone(),
            uptime_ms: now_ms,
            limits,
            malformed: self.malformed.lock().clone(),
            settings: shared_settings(&self.request_limits, self.database.policy().auto_compaction),
            ..Report::default()
        }
    }

    /// The limits that can refuse `user`: its own, and those of the prefixes in which it may write a key.
    pub(crate) fn limits_of(&self, user: &str) -> Report {
        let Report { member, uptime_ms, mut limits, .. } = self.all_limits();
        let writable = writable_ranges(self.database.machine().auth(), user);
        let applies = |limit: &Limit| match limit.kind.scope() {
            "user" => limit.subject == user,
            _ => writable.iter().any(|range| has_key_with_prefix(range, limit.subject.as_bytes())),
        };
        limits.retain(|one| applies(&one.limit));
        Report { member, uptime_ms, limits, ..Report::default() }
    }

    pub(super) fn standing_of(&self, user: &str) -> Standing {
        let machine = self.database.machine();
        let auth = machine.auth();
        if user.is_empty() {
            Standing::Exempt
        } else if !auth.is_enabled() {
            Standing::Certificate
        } else if auth.rights_revision(user).is_some() && !auth.has_role(user, "root") {
            Standing::Account
        } else {
            Standing::Exempt
        }
    }
}

fn writable_ranges(auth: &AuthStore, user: &str) -> Vec<KeyRange> {
    let roles = auth.roles_of(user).unwrap_or_default();
    let permissions = roles.iter().flat_map(|role| auth.permissions_of(role).unwrap_or_default());
    permissions
        .filter(|permission| permission.perm_type != Type::Read as i32 && !permission.key.is_empty())
        .map(|permission| KeyRange::new(permission.key, permission.range_end))
        .collect()
}

fn has_key_with_prefix(range: &KeyRange, prefix: &[u8]) -> bool {
    let first = range.start().max(prefix);
    first.starts_with(prefix) && range.contains(first)
}

//! Tracks the JWTs that a password change or the deletion of their user has revoked.
//!
//! A JWT holds the auth revision at which it was issued. Requests on keys refuse every older revision, as in
//! etcd. Administrative requests cannot be as strict, because each of them raises the auth revision, and
//! would invalidate its caller's token. So the member remembers when each user's password has changed. These
//! revisions are kept only in memory. After a restart or a snapshot, the member cannot tell which earlier
//! changes concerned passwords, and treats all earlier tokens as revoked.

use std::collections::HashMap;

/// With more changed users than this, their revisions are merged into one, which bounds the memory.
const MAX_USERS: usize = 4096;

/// The lowest auth revisions that JWTs must have.
#[derive(Default)]
pub(super) struct Revocations {
    for_all: u64,
    by_user: HashMap<String, u64>,
}

impl Revocations {
    /// Revokes the tokens that `user` got before `revision`.
    pub(super) fn revoke_user(&mut self, user: String, revision: u64) {
        self.by_user.insert(user, revision);
        if self.by_user.len() > MAX_USERS {
            self.revoke_all(revision);
        }
    }

    /// Revokes all tokens from before `revision`.
    pub(super) fn revoke_all(&mut self, revision: u64) {
        *self = Revocations { for_all: revision, by_user: HashMap::new() };
    }

    /// Whether that token is revoked by a change of this very user.
    pub(super) fn is_known_to_be_revoked(&self, user: &str, revision: u64) -> bool {
        self.by_user.get(user).is_some_and(|changed| revision < *changed)
    }

    /// Whether the token that `user` got at `revision` is revoked.
    pub(super) fn is_revoked(&self, user: &str, revision: u64) -> bool {
        revision < *self.by_user.get(user).unwrap_or(&self.for_all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forgetting_a_user_revokes_more_tokens_and_never_fewer() {
        let mut revocations = Revocations::default();
        let last = MAX_USERS as u64 + 1;
        for revision in 2..=last {
            revocations.revoke_user(format!("user{revision}"), revision);
        }
        assert!(revocations.is_revoked("user2", 1) && !revocations.is_revoked("user2", 2));
        assert!(!revocations.is_revoked("root", 1));

        revocations.revoke_user("one more".to_owned(), last + 1);
        assert!(revocations.is_revoked("user2", 1) && revocations.is_revoked("root", last));
        assert!(!revocations.is_revoked("root", last + 1));
    }
}

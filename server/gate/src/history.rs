//! Finds out without a hash whether a peer's cluster has lost entries that this member has applied.
//!
//! Three things never go back within one history: the revision, the position in the log, and the fact that
//! this member has served. The last two expose a wiped or restored majority even if it has a higher revision.
//! A peer that lacks any of them may only lag, so that is proof only after the peer has completed a
//! linearizable read.
//!
//! A candidate cannot complete such a read. Two differences prove another history even without one, because
//! no lag can cause them: see [`Own::exceeds_any_lag_of`] and [`has_other_members`].

use crate::{Host, NO_RECORDS, Peer, Position, Wait, host::within};
use futures::future::join;
use std::time::Duration;

/// How long to wait for a peer. Its cluster may be waiting for this member meanwhile.
#[derive(Clone, Copy)]
pub(crate) struct Patience {
    /// For the linearizable read of a peer with a lower revision, which is common when all members start.
    pub(crate) lagging: Duration,
    /// For everything else.
    pub(crate) limit: Duration,
}

pub(crate) enum History {
    /// The peer lacks nothing that can be seen in this way.
    Consistent,
    Other,
    Unknown,
}

/// What a peer must have.
#[derive(Clone, Copy)]
struct Own {
    revision: Option<i64>,
    /// The commit index, read after the revision.
    committed: u64,
    applied: Option<Position>,
    has_served: bool,
}

impl Own {
    /// Whether a peer that had `revision` after it was at `position` lacks more revisions than entries.
    ///
    /// This assumes that an entry raises the revision by at most one, as in every release of etcd. Only a
    /// restore with `--bump-revision` raises it by more, and that begins another history.
    fn exceeds_any_lag_of(&self, revision: i64, position: Option<Position>) -> bool {
        // A newcomer that waits for its first snapshot lacks even the revisions that a restore has brought.
        if revision <= 1 {
            return false;
        }
        let missing_entries = self.committed.saturating_sub(position.map_or(0, |position| position.index));
        self.revision.is_some_and(|own| own > revision.saturating_add_unsigned(missing_entries))
    }

    fn is_ahead_of(&self, position: Position) -> bool {
        self.applied.is_some_and(|own| position.index < own.index || position.term < own.term)
    }
}

/// What a peer lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gap {
    Nothing,
    /// The peer is behind in the log, but the entries that it lacks have not changed the revision.
    Entries,
    Revision,
    /// More revisions than its lag explains.
    Writes,
    /// That this member has served. A peer that has not served itself may still be replaying the log.
    Publication {
        has_served: bool,
    },
}

/// Judges the history of `peer` against this member's, which has reached `revision`; `None` if the peer is known to have that.
pub(crate) async fn of(host: &dyn Host, peer: &Peer, revision: Option<i64>, patience: Patience) -> History {
    // All are read before the peer's linearizable read, which need not see what is committed later.
    let has_served = has_served(&host.members(), host.id()) == Some(true);
    let own = Own { revision, committed: host.committed(), applied: host.applied(), has_served };
    let Some(first) = gap(host, peer, own, patience.limit).await else { return History::Unknown };
    let proven = match first {
        Gap::Nothing | Gap::Writes => Some(first),
        Gap::Publication { has_served: true } => {
            gap_after_read(host, peer, own, patience.limit, patience).await
        }
        _ => gap_after_read(host, peer, own, patience.lagging, patience).await,
    };
    let reason = match proven {
        // Members without a leader usually differ by a few entries. They must still confirm each other's
        // records.
        None if first == Gap::Entries => return History::Consistent,
        None => return History::Unknown,
        Some(Gap::Nothing) => return History::Consistent,
        Some(Gap::Entries) => "its cluster has not reached this member's position in the log",
        Some(Gap::Revision | Gap::Writes) => "its cluster has not reached this member's revision",
        Some(Gap::Publication { .. }) => {
            "its cluster has never seen this member serve, so it was wiped or restored"
        }
    };
    log_other_history(host, peer, reason);
    History::Other
}

/// Whether an unlisted `peer` has never heard of one of this member's `members`.
///
/// In one history, a peer that `members` lack was added after all of them. Once it lists itself, it has
/// applied their additions too, so each is in its list or was removed. That holds however many were replaced
/// meanwhile. The caller must have ruled out that this member has removed `peer`.
pub(crate) async fn has_other_members(
    host: &dyn Host,
    peer: &Peer,
    members: &[Peer],
    limit: Duration,
) -> bool {
    let Some(listed) = host.members_of(peer, limit).await else { return false };
    let is_listed = |id| listed.iter().any(|member| member.id == id);
    if !is_listed(peer.id) {
        return false;
    }
    for member in members.iter().filter(|member| !is_listed(member.id)) {
        if host.has_removed(peer, member.id, limit).await == Some(false) {
            log_other_history(host, peer, "it has never heard of a member of this cluster");
            return true;
        }
    }
    false
}

fn log_other_history(host: &dyn Host, peer: &Peer, reason: &str) {
    tracing::warn!(
        "local-member-revision" = host.revision(),
        "remote-peer-id" = format!("{:x}", peer.id),
        reason,
        "found a peer with another history"
    );
}

/// `None` if the peer completes no linearizable read within `read_limit`, or does not answer.
async fn gap_after_read(
    host: &dyn Host,
    peer: &Peer,
    own: Own,
    read_limit: Duration,
    patience: Patience,
) -> Option<Gap> {
    within(host, read_limit, host.gets_leader(peer)).await.filter(|has_read| *has_read)?;
    gap(host, peer, own, patience.limit).await
}

/// `None` if the peer does not answer.
async fn gap(host: &dyn Host, peer: &Peer, own: Own, limit: Duration) -> Option<Gap> {
    let in_log = async {
        // The position is read first, so the revision includes every entry up to it.
        let position = host.position_of(peer, limit).await;
        if let Some(own_revision) = own.revision {
            let revision = host.hash_of(peer, NO_RECORDS, Wait::Urgent(limit)).await.ok()?.revision;
            if own.exceeds_any_lag_of(revision, position) {
                return Some(Gap::Writes);
            } else if revision < own_revision {
                return Some(Gap::Revision);
            }
        }
        Some(if position.is_some_and(|position| own.is_ahead_of(position)) {
            Gap::Entries
        } else {
            Gap::Nothing
        })
    };
    let (listed, in_log) = join(host.members_of(peer, limit), in_log).await;
    let listed = listed?;
    if in_log != Some(Gap::Writes) && own.has_served && has_served(&listed, host.id()) == Some(false) {
        return Some(Gap::Publication { has_served: has_served(&listed, peer.id) == Some(true) });
    }
    in_log
}

/// `None` if member `id` is not listed.
fn has_served(members: &[Peer], id: u64) -> Option<bool> {
    members.iter().find(|member| member.id == id).map(|member| member.has_served)
}

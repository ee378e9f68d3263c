//! Finds out without a hash whether a peer's cluster has lost entries that this member has applied.
//!
//! Two things never go back within one history: the revision, and the fact that this member has served. The second exposes a wiped
//! or restored majority however much it has written and compacted since. A peer that lacks either may only lag, so it is proof only
//! after the peer has completed a linearizable read.

use crate::{Host, NO_RECORDS, Peer, Wait, host::within};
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
    has_served: bool,
}

/// What a peer lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gap {
    Nothing,
    Revision,
    /// That this member has served. A peer that has not served itself may still be replaying the log.
    Publication {
        has_served: bool,
    },
}

/// Judges the history of `peer` against this member's, which has reached `revision`; `None` if the peer is known to have that.
pub(crate) async fn of(host: &dyn Host, peer: &Peer, revision: Option<i64>, patience: Patience) -> History {
    // Both are read before the peer's linearizable read, which need not see what is committed later.
    let own = Own { revision, has_served: has_served(&host.members(), host.id()) == Some(true) };
    let limit = match gap(host, peer, own, patience.limit).await {
        None => return History::Unknown,
        Some(Gap::Nothing) => return History::Consistent,
        Some(Gap::Publication { has_served: true }) => patience.limit,
        Some(_) => patience.lagging,
    };
    if within(host, limit, host.gets_leader(peer)).await != Some(true) {
        return History::Unknown;
    }
    let reason = match gap(host, peer, own, patience.limit).await {
        None => return History::Unknown,
        Some(Gap::Nothing) => return History::Consistent,
        Some(Gap::Revision) => "its cluster has not reached this member's revision",
        Some(Gap::Publication { .. }) => {
            "its cluster has never seen this member serve, so it was wiped or restored"
        }
    };
    tracing::warn!(
        "local-member-revision" = host.revision(),
        "remote-peer-id" = format!("{:x}", peer.id),
        reason,
        "found a peer with another history"
    );
    History::Other
}

/// `None` if the peer does not answer.
async fn gap(host: &dyn Host, peer: &Peer, own: Own, limit: Duration) -> Option<Gap> {
    let lags = async {
        let Some(revision) = own.revision else { return Some(false) };
        Some(host.hash_of(peer, NO_RECORDS, Wait::Urgent(limit)).await.ok()?.revision < revision)
    };
    let (listed, lags) = join(host.members_of(peer, limit), lags).await;
    let listed = listed?;
    if own.has_served && has_served(&listed, host.id()) == Some(false) {
        return Some(Gap::Publication { has_served: has_served(&listed, peer.id) == Some(true) });
    }
    Some(if lags? { Gap::Revision } else { Gap::Nothing })
}

/// `None` if member `id` is not listed.
fn has_served(members: &[Peer], id: u64) -> Option<bool> {
    members.iter().find(|member| member.id == id).map(|member| member.has_served)
}

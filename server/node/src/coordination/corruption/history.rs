//! Finds out without a hash whether a peer's cluster has lost entries that this member has applied.
//!
//! Two things never go back within one history: the revision, and the fact that this member has published its client URLs. The
//! second exposes a wiped or restored majority however much it has written and compacted since. A peer that lacks either may only
//! lag, so it is proof only after the peer has completed a linearizable read.

use super::peers::{NO_RECORDS, Wait, ask};
use crate::{
    coordination::{
        lists::{ask_for_lists, of_cluster},
        quorum::gets_leader,
    },
    shared::Shared,
};
use oxetcd_machine::Member;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for a peer's linearizable read. Its cluster may be waiting for this member's vote meanwhile.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    /// For a peer with a lower revision, which is common when all members start.
    pub(super) lagging: Duration,
    /// For everything else.
    pub(super) limit: Duration,
}

pub(super) enum History {
    /// The peer lacks nothing that can be seen in this way.
    Consistent,
    Other,
    Unknown,
}

/// What a peer lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gap {
    Nothing,
    Revision,
    Publication,
}

/// Judges the history of `peer` against that of `member`, which has reached `revision`.
pub(super) async fn of(member: &Shared, peer: &Member, revision: i64, patience: Patience) -> History {
    let limit = match gap(member, peer, revision, patience.limit).await {
        None => return History::Unknown,
        Some(Gap::Nothing) => return History::Consistent,
        Some(Gap::Revision) => patience.lagging,
        Some(Gap::Publication) => patience.limit,
    };
    if timeout(limit, gets_leader(&member.peer_client, peer, member.cluster_id)).await != Ok(true) {
        return History::Unknown;
    }
    let reason = match gap(member, peer, revision, patience.limit).await {
        None => return History::Unknown,
        Some(Gap::Nothing) => return History::Consistent,
        Some(Gap::Revision) => "its cluster has not reached this member's revision",
        Some(Gap::Publication) => "its cluster has never seen this member serve, so it was wiped or restored",
    };
    tracing::warn!(
        "local-member-revision" = revision,
        "remote-peer-id" = format!("{:x}", peer.id),
        reason,
        "found a peer with another history"
    );
    History::Other
}

/// `None` if the peer does not answer.
async fn gap(member: &Shared, peer: &Member, revision: i64, limit: Duration) -> Option<Gap> {
    let (lists, asked) = tokio::join!(
        ask_for_lists(&member.peer_client, &peer.peer_urls, limit),
        ask(member, peer, NO_RECORDS, Wait::Urgent(limit))
    );
    let listed = &of_cluster(&lists, member.cluster_id).next()?.members;
    let me = member.member_id;
    // A peer that has not served itself is still replaying the log.
    if has_served(&member.machine().members().list(), me) == Some(true)
        && has_served(listed, me) == Some(false)
        && has_served(listed, peer.id) == Some(true)
    {
        return Some(Gap::Publication);
    }
    Some(if asked.answer.ok()?.revision < revision { Gap::Revision } else { Gap::Nothing })
}

/// Whether member `id` has published its client URLs; `None` if it is not listed.
fn has_served(members: &[Member], id: u64) -> Option<bool> {
    members.iter().find(|member| member.id == id).map(|member| !member.client_urls.is_empty())
}

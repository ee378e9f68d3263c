//! Autopilot's additional conditions for a member's readiness.

use super::{listed, sorted};
use crate::shared::{Pilot, Shared};
use oxetcd_autopilot::Running;
use std::sync::atomic::Ordering;

/// The peers do not reach a member at the URLs that the member list gives it.
#[derive(Debug, thiserror::Error)]
#[error("too few voters reach this member at its listed peer URLs {listed}; it advertises {advertised}")]
#[doc(hidden)]
pub struct Unreached {
    listed: String,
    advertised: String,
}

impl Pilot {
    /// Fails while the peers cannot dial this member at its listed peer URLs. Restarting another member in
    /// that state could disconnect the two permanently.
    pub(crate) fn check_reached(&self, shared: &Shared) -> Result<(), Unreached> {
        let members = shared.machine().members().list().iter().map(listed).collect();
        let (own, id) = (Running { members, ..Running::default() }, shared.member_id);
        let advertised = sorted(&self.config.cluster.advertise_peer);
        // Being dialed is not enough: peers without a leader also dial a moved member at its new, unlisted
        // URLs.
        let is_listed = own.lists_at(id, &advertised) || self.answers_where_listed.load(Ordering::Relaxed);
        let is_alone = own.members.len() == 1;
        if is_alone || is_listed && own.is_reached(id, |peer| shared.peers.is_dialed_by(peer)) {
            return Ok(());
        }
        let listed = own.member(id).map(|own| own.peer_urls.join(",")).unwrap_or_default();
        Err(Unreached { listed, advertised: advertised.join(",") })
    }

    /// Whether this is a learner that the leader's autopilot is going to promote.
    pub(crate) fn awaits_promotion(&self, shared: &Shared) -> bool {
        shared.is_learner() && self.leader_promotes.load(Ordering::Relaxed)
    }
}

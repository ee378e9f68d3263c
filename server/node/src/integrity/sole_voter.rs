//! Settles a difference between a sole voter and its learner.
//!
//! One hash against another does not show which member is damaged, and the CORRUPT alarm would stop the writes
//! of a voter that may be healthy. So both members first verify their own checksums, and one that fails stops
//! itself. The difference raises the alarm only if both pass, because either may then have applied an entry
//! wrongly.

use super::{
    Integrity,
    gate::check_again,
    peers::{self, Purpose},
};
use oxetcd_gate::{CURRENT, Host, Rank, Wait};
use oxetcd_machine::MemberId;

/// Whether the difference between this sole voter and `learner` remains after both have verified their records.
///
/// A learner that runs etcd has no checksum, so it is taken to be the damaged member if this voter passes.
pub(super) async fn remains_unexplained(voter: &Integrity, learner: MemberId) -> bool {
    let Some(learner) = voter.members().into_iter().find(|peer| peer.id == learner.get()) else {
        return false;
    };
    voter.database.verify().await.is_ok()
        && voter.rank(&learner).await == Rank::Ours
        && peers::ask(voter, &learner, CURRENT, Wait::WhileAlive, Purpose::Alarm).await.is_ok()
}

/// Compares this learner's hash with the voters'. A difference from a sole voter raises the alarm, so the
/// learner of such a voter first makes sure that its own records are not damaged.
pub(super) async fn check_learner(learner: &Integrity) {
    let (_, voters) = learner.other_voters();
    if voters > 1 || learner.database.verify().await.is_ok() {
        check_again(learner).await;
    }
}

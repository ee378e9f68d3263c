//! Fails over from a degraded member, which is isolated or stalled.
//!
//! Such a member refuses a call that announces its retries, and never applies it. Any other call waits there.
//! The client announces them once to each member, so when all have refused, the call waits for the cluster's
//! recovery or for its timeout. With one endpoint there is nowhere to go, and it announces nothing.

use crate::{
    Error,
    transport::{Balancer, Excluded, Picked},
};
use tonic::{
    Code,
    metadata::{MetadataMap, MetadataValue},
};

const ANNOUNCEMENT: &str = "oxetcd-retries";
const REFUSAL: &str = "there is no connection available";

/// The refusals of one call, or of a stream since it was last served.
#[derive(Default)]
pub(crate) struct Refusals {
    members: Excluded,
    /// The member of the current attempt, if it may refuse.
    announced_to: Option<Picked>,
}

impl Refusals {
    /// After a refusal, a connected member that is neither `excluded` nor has refused. A dial is not worth
    /// waiting for: it may take longer than the recovery.
    pub(crate) fn alternative(&self, balancer: &Balancer, excluded: &Excluded) -> Option<Picked> {
        if self.members.is_empty() { None } else { balancer.pick_now(&self.members.union(excluded)) }
    }

    /// Begins an attempt at `picked`, and allows it to refuse unless it has already.
    pub(crate) fn announce(&mut self, balancer: &Balancer, picked: &Picked, metadata: &mut MetadataMap) {
        let may_refuse = balancer.len() > 1 && !picked.is_in(&self.members);
        if may_refuse {
            metadata.insert(ANNOUNCEMENT, MetadataValue::from_static("1"));
        }
        self.announced_to = may_refuse.then(|| picked.clone());
    }

    /// Ends an attempt. Returns whether `error` is a refusal, after which the caller must try again.
    pub(crate) fn record(&mut self, error: &Error) -> bool {
        let is_refusal =
            matches!(error, Error::Rpc { code: Code::Unavailable, message } if message == REFUSAL);
        let Some(picked) = self.announced_to.take().filter(|_| is_refusal) else { return false };
        tracing::debug!("a member is isolated or stalled; trying another");
        self.members.add(&picked);
        true
    }

    /// Whether the current attempt has returned to a member that has refused, for lack of another.
    pub(crate) fn is_last_resort(&self) -> bool {
        self.announced_to.is_none() && !self.members.is_empty()
    }

    /// Allows all members to refuse again.
    pub(crate) fn clear(&mut self) {
        self.members = Excluded::default();
    }
}

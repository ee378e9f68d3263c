//! Has the cluster check a plan, before anything is written.
//!
//! A *probe* is a transaction whose condition is never true. The cluster still checks its size, its permissions
//! and the limits.

use super::{
    super::paging::is_too_large,
    batches::Batches,
    decide::{Action, Step, send_again_if_lost},
    error::ReconcileError,
    plan::Plan,
    room,
    write::transaction,
};
use crate::ctl::Session;
use oxetcd_api::{etcdserverpb::AuthStatusRequest, internal::limits::LIMITS_PREFIX};
use oxetcd_client::{Client, Error, ErrorKind};
use prost::Message as _;
use std::slice;

/// A plan above one of these limits is not tried as one transaction. Both are far above etcd's defaults.
const MAX_ATOMIC_KEYS: u64 = 16_384;
const MAX_ATOMIC_BYTES: usize = 16 << 20;

/// Checks plans. In a dry run, the user needs no permission to write.
#[derive(Clone, Copy)]
pub(super) struct Checker<'a> {
    pub(super) session: &'a Session,
    pub(super) client: &'a Client,
    pub(super) is_dry_run: bool,
}

impl Checker<'_> {
    /// Checks `plan`, and returns whether it may fit into one transaction.
    ///
    /// Only a dry run finds that out for certain. Otherwise the transaction itself is the check, because a probe
    /// of its size would use up the rate of written bytes that the transaction needs.
    pub(super) async fn check(self, plan: &mut Plan) -> Result<bool, ReconcileError> {
        let writes = plan.summary.writes();
        if writes == 0 {
            return Ok(true);
        }
        let total_bytes =
            plan.writes()?.map(|step| step.map(|step| size(&step))).sum::<Result<usize, _>>()?;
        if writes <= MAX_ATOMIC_KEYS && total_bytes <= MAX_ATOMIC_BYTES {
            // Leases are granted before the transaction, so its refusal would come too late for them.
            if plan.summary.leased > 0 {
                room::check(self.session, self.client, plan).await?;
            }
            let steps = plan.writes()?.collect::<Result<Vec<_>, _>>()?;
            let probed = match self.is_dry_run {
                true => probe_size(self.client, &steps).await,
                false => probe_permissions(self.client, &steps).await,
            };
            match probed {
                Ok(()) => return Ok(true),
                Err(error) if is_too_large(&error) => {}
                Err(error) if self.is_dry_run && !lacks_room(&error) => return Ok(true),
                // The check in parts finds the key.
                Err(error) if error.kind() == Some(ErrorKind::PermissionDenied) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.check_in_parts(plan).await?;
        Ok(writes == 1)
    }

    /// Checks a plan that takes several transactions.
    pub(super) async fn check_in_parts(self, plan: &mut Plan) -> Result<(), ReconcileError> {
        let Checker { session, client, is_dry_run } = self;
        room::check(session, client, plan).await?;
        if !is_dry_run && may_have_auth(client).await? {
            let mut batches = Batches::new(plan.writes()?);
            while batches
                .next(async |batch: &[Step]| Ok(probe_permissions(client, batch).await?))
                .await?
                .is_some()
            {}
        }
        // A put is preferred, because only a put shows whether the quota is used up.
        let rank = |step: &Step| (step.action() != Action::Delete, size(step));
        let mut largest: Option<Step> = None;
        for step in plan.writes()? {
            let step = step?;
            if largest.as_ref().is_none_or(|largest| rank(largest) < rank(&step)) {
                largest = Some(step);
            }
        }
        let Some(largest) = largest else { return Ok(()) };
        match probe_size(client, slice::from_ref(&largest)).await {
            // The plan's deletions make room for this key.
            Err(error)
                if error.exceeded_limit() == Some("keys") && plan.summary.count(Action::Delete) > 0 =>
            {
                Ok(())
            }
            Err(error) if !is_dry_run || is_too_large(&error) || lacks_room(&error) => {
                Err(ReconcileError::refused(&largest.record, error))
            }
            _ => Ok(()),
        }
    }
}

/// Whether the quota or a limit on size has refused a request.
pub(super) fn lacks_room(error: &Error) -> bool {
    error.kind() == Some(ErrorKind::NoSpace) || error.exceeded_limit().is_some()
}

fn size(step: &Step) -> usize {
    transaction(slice::from_ref(step)).encoded_len()
}

/// Sends `steps` in a probe of their real size. The cluster logs it, so the values are replaced by zeros.
async fn probe_size(client: &Client, steps: &[Step]) -> Result<(), Error> {
    let mut steps = steps.to_vec();
    for step in &mut steps {
        step.record.value = vec![0; step.record.value.len()].into();
    }
    probe(client, steps).await
}

/// Sends the keys of `steps` in a small probe.
async fn probe_permissions(client: &Client, steps: &[Step]) -> Result<(), Error> {
    let mut steps = steps.to_vec();
    for step in &mut steps {
        step.record.value.clear();
        // A deletion needs no room, and the same permission as a put. The exceptions are a put with a lease, which
        // needs permission on the lease's other keys, and the put of a limit.
        if step.record.lease == 0 && !step.record.key.starts_with(LIMITS_PREFIX.as_bytes()) {
            step.set_action(Action::Delete);
        }
    }
    match probe(client, steps).await {
        // A member checks the permissions before the limits.
        Err(error) if error.exceeded_limit().is_some() => Ok(()),
        result => result,
    }
}

async fn probe(client: &Client, mut steps: Vec<Step>) -> Result<(), Error> {
    if let Some(first) = steps.first_mut() {
        first.mod_revision = i64::MAX;
    }
    send_again_if_lost(client, transaction(&steps)).await.map(drop)
}

async fn may_have_auth(client: &Client) -> Result<bool, Error> {
    match client.auth_status(AuthStatusRequest {}).await {
        Ok(auth) => Ok(auth.enabled),
        Err(Error::DeadlineExceeded) => Err(Error::DeadlineExceeded),
        // Assume that auth is enabled: some releases answer only administrators, and old ones lack the call.
        Err(_) => Ok(true),
    }
}

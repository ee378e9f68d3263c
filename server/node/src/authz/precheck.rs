//! Checks the permissions of a write before it is proposed, so that a denied write costs the log nothing.
//!
//! The state machine checks them again, and only its verdict lets a write take effect. Two rules exist only
//! here, because members that run etcd apply the same entries without them: a user must exist to be granted a
//! lease or to propose a transaction, and only root may change limits.

use super::{Authorizer, Context, permissions};
use crate::Error;
use oxetcd_api::{
    etcdserverpb::{InternalRaftRequest, RangeRequest},
    internal::limits::LIMITS_PREFIX,
};
use oxetcd_auth::{AuthError, Caller};
use oxetcd_machine::Machine;
use oxetcd_sharing::Change;

impl Context {
    /// The caller, if it may propose `entry`. This member may lag behind a fresh grant, so it catches up with
    /// the cluster before it denies anything.
    pub(crate) async fn authorize_write(
        &self,
        authorizer: &Authorizer,
        entry: &InternalRaftRequest,
    ) -> Result<Option<Caller>, Error> {
        let caller = self.caller(authorizer).await?;
        // A limit may exist that this member has not applied yet.
        if check(&authorizer.machine(), entry, caller.as_ref(), |_| true).is_ok() {
            return Ok(caller);
        }
        // Boxed to keep the future of every write small.
        Box::pin(async {
            self.read_barrier(authorizer).await?;
            let caller = self.caller(authorizer).await?;
            check(&authorizer.machine(), entry, caller.as_ref(), has_limit_keys)?;
            Ok(caller)
        })
        .await
    }
}

fn check(
    machine: &Machine,
    entry: &InternalRaftRequest,
    caller: Option<&Caller>,
    has_limit_keys: fn(&Machine) -> bool,
) -> Result<(), AuthError> {
    if !machine.auth().is_enabled() {
        return Ok(());
    }
    let permissions = permissions(machine, caller.cloned());
    machine.authorize(entry, &permissions)?;
    // A transaction may name no key, and so need no permission.
    let needs_user = entry.lease_grant.is_some() || entry.txn.is_some();
    if needs_user && machine.auth().rights_revision(permissions.name()).is_none() {
        return Err(AuthError::PermissionDenied);
    }
    let changes = Change::all_of(entry);
    // A user who may delete all keys keeps that permission as long as there are no limits.
    let changes_limit = changes.iter().any(|change| change.is_put && change.names_limit())
        || (changes.iter().any(Change::may_affect_limit) && has_limit_keys(machine));
    if changes_limit || revokes_limit(machine, entry) { permissions.admin() } else { Ok(()) }
}

/// Whether `entry` revokes a lease to which a limit is attached.
fn revokes_limit(machine: &Machine, entry: &InternalRaftRequest) -> bool {
    let prefix = LIMITS_PREFIX.as_bytes();
    let keys = entry.lease_revoke.as_ref().and_then(|revoke| machine.leases().lock().keys_of(revoke.id));
    // The common prefix spares most leases the walk over their keys.
    keys.filter(|keys| prefix.starts_with(keys.common_prefix()) || keys.common_prefix().starts_with(prefix))
        .is_some_and(|keys| keys.iter().any(|key| key.starts_with(prefix)))
}

fn has_limit_keys(machine: &Machine) -> bool {
    let count = RangeRequest { count_only: true, ..RangeRequest::prefix(LIMITS_PREFIX) };
    !machine.store().range(&count).is_ok_and(|found| found.count == 0)
}

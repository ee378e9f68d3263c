//! Permission checks, as in earlier releases.

use super::{Shared, Status, to_status};
use crate::authz::{self, Context};
pub use crate::authz::{AsUser, Credentials, UserSlot, permissions};
use oxetcd_auth::Caller;

pub async fn admit(member: &Shared, path: &str, shown: Option<&Credentials>) -> Result<(), Status> {
    let (Some(credentials), Some(method)) = (shown, path.trim_start_matches('/').split_once('/')) else {
        return Ok(());
    };
    let context = Context::new(credentials.clone());
    let admitted = match method {
        (
            "etcdserverpb.Maintenance",
            "Defragment" | "Snapshot" | "Hash" | "HashKV" | "MoveLeader" | "Downgrade",
        )
        | ("etcdserverpb.Cluster", "MemberAdd" | "MemberRemove" | "MemberUpdate" | "MemberPromote")
        | ("etcdserverpb.KV", "Compact") => context.require_admin(&member.inner.authorizer).await,
        ("etcdserverpb.Maintenance", "Alarm" | "Status")
        | ("etcdserverpb.Cluster", "MemberList")
        | ("etcdserverpb.Lease", "LeaseGrant" | "LeaseRevoke" | "LeaseTimeToLive" | "LeaseLeases") => {
            context.require_user(&member.inner.authorizer).await.map(drop)
        }
        _ => Ok(()),
    };
    admitted.map_err(to_status)
}

pub async fn identify(member: &Shared, shown: Option<&Credentials>) -> Result<Option<Caller>, Status> {
    let Some(credentials) = shown else { return Ok(None) };
    member.inner.authorizer.identify(credentials, crate::health::Retries::Never).await.map_err(to_status)
}

pub async fn caller(member: &Shared, extensions: &http::Extensions) -> Result<Option<Caller>, Status> {
    identify(member, extensions.get()).await
}

pub fn is_unchanged(machine: &oxetcd_machine::Machine, caller: Option<&Caller>) -> Result<(), Status> {
    authz::check_unchanged(machine, caller).map_err(to_status)
}

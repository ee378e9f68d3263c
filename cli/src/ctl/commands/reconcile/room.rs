//! Checks that the result of a plan fits the limits on bytes, keys and leases.
//!
//! A member judges one transaction at a time, so it would stop a larger plan halfway.

use super::{decide::Action, error::ReconcileError, plan::Plan};
use crate::ctl::Session;
use futures::future::select_ok;
use oxetcd_api::{LeaseId, etcdserverpb::LeaseTimeToLiveRequest};
use oxetcd_client::Client;
use oxetcd_client::internal::fetch_report;
use oxetcd_sharing::{
    Kind, PutShape, Size,
    report::{LIMITS_PATH, LINEARIZABLE, LimitUse, Report},
};
use std::collections::{BTreeMap, HashSet};

/// What a plan adds to one prefix.
#[derive(Default)]
struct Growth {
    puts: Size,
    deleted_keys: i64,
}

/// Fails if `plan` would exceed a limit. If no endpoint reports its limits, the plan is assumed to fit: etcd has
/// none.
pub(super) async fn check(session: &Session, client: &Client, plan: &mut Plan) -> Result<(), ReconcileError> {
    let Some(report) = read_limits(session, client).await.filter(|report| !report.is_caller_root) else {
        return Ok(());
    };
    let growths = growth_by_prefix(&report, plan)?;
    for LimitUse { limit, used, .. } in &report.limits {
        // A limit refuses only what adds to it, even if it is exceeded already.
        let added = match (limit.kind, growths.get(limit.subject.as_bytes())) {
            (Kind::Bytes, Some(growth)) if growth.puts.bytes > 0 => growth.puts.bytes,
            (Kind::Keys, Some(growth)) if growth.puts.keys > 0 => growth.puts.keys - growth.deleted_keys,
            (Kind::Leases, _) if limit.subject == report.caller => {
                match missing_leases(client, plan).await? {
                    0 => continue,
                    count => count,
                }
            }
            _ => continue,
        };
        let needed = used.saturating_add_signed(added);
        if needed > limit.max {
            return Err(ReconcileError::NoRoom { limit: limit.clone(), needed });
        }
    }
    Ok(())
}

/// The limits from the endpoint that answers first. A member that is cut off does not answer.
async fn read_limits(session: &Session, client: &Client) -> Option<Report> {
    let route = format!("{LIMITS_PATH}?{LINEARIZABLE}");
    let token = client.token();
    let endpoints = client.responsive_endpoints();
    let fetches = endpoints.iter().map(|url| {
        Box::pin(fetch_report(
            session.config(),
            url.trim(),
            token.as_deref(),
            &route,
            session.deadline(),
            |json| serde_json::from_slice::<oxetcd_sharing::report::Report>(json),
        ))
    });
    select_ok(fetches).await.ok().map(|(report, _)| report)
}

/// What `plan` adds to each prefix that has a limit.
fn growth_by_prefix<'a>(
    report: &'a Report,
    plan: &mut Plan,
) -> Result<BTreeMap<&'a [u8], Growth>, ReconcileError> {
    let limits = report.limits.iter().map(|one| &one.limit).filter(|limit| limit.kind.scope() == "prefix");
    let mut growths: BTreeMap<_, _> =
        limits.map(|limit| (limit.subject.as_bytes(), Growth::default())).collect();
    let lengths: HashSet<usize> = growths.keys().map(|prefix| prefix.len()).collect();
    let last_revision = plan.revision.saturating_add_unsigned(plan.summary.writes());
    for step in plan.writes()? {
        let step = step?;
        let record = &step.record;
        let key = [report.namespace.as_bytes(), &record.key].concat();
        let shape = PutShape {
            key_bytes: key.len(),
            value_bytes: record.value.len(),
            is_new: step.action() == Action::Create,
            has_lease: record.lease != 0,
        };
        for prefix in lengths.iter().filter_map(|length| key.get(..*length)) {
            let Some(growth) = growths.get_mut(prefix) else { continue };
            match step.action() {
                Action::Delete => growth.deleted_keys += 1,
                _ => growth.puts += Size::of_put(shape, last_revision),
            }
        }
    }
    Ok(growths)
}

/// The number of leases that `plan` has to grant.
async fn missing_leases(client: &Client, plan: &mut Plan) -> Result<i64, ReconcileError> {
    let mut leases: HashSet<LeaseId> = HashSet::new();
    for step in plan.writes()? {
        let record = step?.record;
        if record.lease != 0 && record.ttl_s.is_some() {
            leases.insert(record.lease);
        }
    }
    let mut missing = 0;
    for id in leases {
        missing +=
            i64::from(client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?.ttl < 0);
    }
    Ok(missing)
}

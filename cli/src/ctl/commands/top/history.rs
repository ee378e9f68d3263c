//! Notices a database that is mostly history, which the totals of current values do not show.

use super::sums::Sums;
use crate::go::size::human_bytes;
use oxetcd_api::etcdserverpb::StatusRequest;
use oxetcd_client::Client;
use std::time::Duration;

/// A generous estimate of what a record takes beyond its key and value.
const RECORD_OVERHEAD_BYTES: i64 = 200;
/// A smaller excess may be the storage engine's own.
const EXCESS_MIN_BYTES: i64 = 1 << 20;
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// A note for the operator, if the database is far larger than all current keys, whose totals are `sums`.
pub(super) async fn note(client: &Client, sums: &Sums) -> Option<String> {
    let status = tokio::time::timeout(STATUS_TIMEOUT, client.status(StatusRequest::default())).await;
    let in_use_bytes = status.ok()?.ok()?.db_size_in_use;
    let all = sums.iter().fold(sums.rest(), |all, (_, sum)| all.plus(sum));
    // Pages may be only half full.
    let explained_bytes = 2 * (all.bytes + all.keys * RECORD_OVERHEAD_BYTES) + EXCESS_MIN_BYTES;
    (in_use_bytes > explained_bytes).then(|| {
        format!(
            "Note: BYTES counts only current values, but the database has {} in use.\n\
             The rest is probably history: compact it, and find writers with --sort=writes.",
            human_bytes(in_use_bytes.unsigned_abs())
        )
    })
}

//! The second pass: compares the keys with the cluster, and has the cluster check permissions and
//! sizes. This pass changes nothing.

use super::{
    super::paging::is_too_large,
    batches::Batches,
    diff,
    error::ImportError,
    plan::{Action, Planner, Summary},
};
use crate::{
    print::Output,
    progress,
    transfer::{Record, Spool},
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{AuthStatusRequest, Compare, PutRequest, TxnRequest};
use oxetcd_client::{Client, Error};
use prost::Message as _;

/// How many conflicts the error names.
const CONFLICTS_NAMED: usize = 10;

/// Returns what an import would do, and prints the differences to `diff`. In a dry run, conflicts are no
/// error, and the user needs no permission to write.
pub(super) async fn check(
    planner: &Planner<'_>,
    spool: &mut Spool,
    is_dry_run: bool,
    diff: Option<&Output>,
) -> Result<Summary, ImportError> {
    let client = planner.client;
    let checks_permissions = !is_dry_run && may_have_auth(client).await?;
    let mut batches = Batches::new(spool)?;
    let bar = progress::phase("Checking", batches.total);
    let mut summary = Summary::new(is_dry_run);
    let mut conflicts = Vec::new();
    let mut largest = None::<Record>;
    let plan = async |batch: &[Record]| {
        let steps = planner.plan(batch, false).await?;
        if checks_permissions {
            // With their leases: attaching a key needs the permission to write the lease's other keys.
            let written = batch.iter().zip(&steps).filter(|(_, step)| step.writes());
            dry_run_puts(
                client,
                written
                    .map(|(record, step)| {
                        PutRequest::new(record.key.clone(), Bytes::new()).with_lease(step.lease)
                    })
                    .collect(),
            )
            .await?;
        }
        Ok(steps)
    };
    while let Some((batch, steps)) = batches.next(&plan).await? {
        if let Some(out) = diff {
            bar.suspend(|| {
                for (record, step) in batch.iter().zip(&steps) {
                    diff::show(out, record, step);
                }
                out.flush();
            });
        }
        bar.inc(batch.len() as u64);
        for (record, step) in batch.into_iter().zip(steps) {
            summary.add(&record, &step);
            let record = Record { lease: step.lease, ..record };
            if step.action == Action::Conflict && conflicts.len() < CONFLICTS_NAMED {
                conflicts.push(Record {
                    key: record.key.to_vec().into(),
                    line: record.line,
                    ..Record::default()
                });
            } else if step.writes()
                && largest.as_ref().is_none_or(|largest| txn_bytes(largest) < txn_bytes(&record))
            {
                largest = Some(record);
            }
        }
    }
    if summary.conflicts > 0 && !is_dry_run {
        return Err(ImportError::Conflicts { count: summary.conflicts, first: conflicts });
    }
    let Some(record) = largest else { return Ok(summary) };
    let put = PutRequest::new(record.key.clone(), record.value.clone()).with_lease(record.lease);
    match dry_run_puts(client, vec![put]).await {
        Err(error) if is_dry_run && !is_too_large(&error) => Ok(summary),
        Err(source) => Err(ImportError::refused(&record, source)),
        Ok(()) => Ok(summary),
    }
}

/// The bytes that `record` adds to a transaction, which holds its key twice.
fn txn_bytes(record: &Record) -> usize {
    let put = PutRequest::new(record.key.clone(), record.value.clone()).with_lease(record.lease);
    put.encoded_len() + record.key.len()
}

/// Sends `puts` in a transaction whose condition is never true. The cluster still checks its size and
/// permissions.
async fn dry_run_puts(client: &Client, puts: Vec<PutRequest>) -> Result<(), Error> {
    let Some(first) = puts.first() else { return Ok(()) };
    let never = TxnRequest::when([Compare::mod_revision_eq(first.key.clone(), -1)]);
    client.txn(puts.into_iter().fold(never, TxnRequest::and_then)).await.map(drop)
}

async fn may_have_auth(client: &Client) -> Result<bool, Error> {
    match client.auth_status(AuthStatusRequest {}).await {
        Ok(auth) => Ok(auth.enabled),
        Err(Error::DeadlineExceeded) => Err(Error::DeadlineExceeded),
        // Assume that auth is enabled: some releases answer only administrators, and old ones lack the call.
        Err(_) => Ok(true),
    }
}

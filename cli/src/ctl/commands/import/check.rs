//! The second pass: compares the keys with the cluster, and has the cluster check permissions and
//! sizes. This pass changes nothing.

use super::{
    super::paging::is_too_large,
    batches::Batches,
    error::ImportError,
    plan::{Action, Planner, Step, Summary},
};
use crate::{
    go::quote::quote,
    print::{Output, one_line, padded_hex},
    progress,
    transfer::{Record, Spool, as_text},
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{AuthStatusRequest, Compare, PutRequest, TxnRequest};
use oxetcd_client::{Client, Error};
use oxetcd_kube::{Decoded, decode, is_printable};
use prost::Message as _;
use similar::{ChangeTag, TextDiff};
use std::time::Duration;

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
                    show_change(out, record, step);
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

// What `--dry-run` prints for a key.

/// Longer new values are shown by their size.
const PREVIEW_BYTES: usize = 80;
const CONTEXT_LINES: usize = 2;
/// After this, a diff is no longer minimal.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

fn show_change(out: &Output, record: &Record, step: &Step) {
    let key = one_line(&record.key);
    let lease = match step.lease {
        0 if step.drops_lease(record) => " (loses its lease)".to_owned(),
        0 => String::new(),
        id => format!(" (lease {})", padded_hex(id)),
    };
    match (step.action, &step.current) {
        (Action::Create, _) => match as_text(&record.value).filter(|text| text.len() <= PREVIEW_BYTES) {
            Some(text) => out.line(format_args!("+ {key} = {}{lease}", quote(text))),
            None => out.line(format_args!("+ {key} = {} bytes{lease}", record.value.len())),
        },
        (Action::Replace | Action::Conflict, Some(current)) => {
            out.line(format_args!("~ {key}{lease}"));
            if current.value != record.value {
                show_values(out, &current.value, &record.value);
            }
        }
        (Action::SkipExisting | Action::SkipLeased | Action::SkipExpired, _) => {
            out.line(format_args!("! {key} (skipped)"))
        }
        _ => {}
    }
}

fn show_values(out: &Output, old: &[u8], new: &[u8]) {
    let (old, new) = match (readable(old), readable(new)) {
        (Some(old), Some(new)) if old != new => (old, new),
        _ => return out.line(format_args!("    - {} bytes\n    + {} other bytes", old.len(), new.len())),
    };
    let shows_line_ends = old.ends_with('\n') != new.ends_with('\n');
    let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&old, &new);
    for (at, hunk) in diff.grouped_ops(CONTEXT_LINES).iter().enumerate() {
        if at > 0 {
            out.line("    ...");
        }
        for change in hunk.iter().flat_map(|operation| diff.iter_changes(operation)) {
            let (sign, line) = match change.tag() {
                ChangeTag::Delete => ('-', change.value()),
                ChangeTag::Insert => ('+', change.value()),
                ChangeTag::Equal => (' ', change.value()),
            };
            if is_printable(line) && !shows_line_ends {
                out.line(format_args!("    {sign} {}", line.trim_end_matches('\n')));
            } else {
                out.line(format_args!("    {sign} {}", quote(line)));
            }
        }
    }
}

/// A Kubernetes object as YAML, or text as it is.
fn readable(value: &[u8]) -> Option<String> {
    match decode(value) {
        Ok(Decoded::Object(object)) => Some(object.to_yaml()),
        _ => as_text(value).map(str::to_owned),
    }
}

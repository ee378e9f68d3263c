//! Changes of many markers, a batch per transaction. Each takes effect only if its marker was not deleted and
//! created again.

use super::REVOKE;
use crate::{Error, ErrorKind, Namespace};
use oxetcd_api::{
    etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest},
    mvccpb::KeyValue,
};

/// Well below the members' default limit of operations.
const BATCH: usize = 64;

/// Asks the owners to release their keys.
pub(super) async fn revoke(keys: &Namespace, markers: &[&KeyValue]) -> Result<(), Error> {
    let put =
        |marker: &KeyValue| PutRequest { ignore_lease: true, ..PutRequest::new(marker.key.clone(), REVOKE) };
    change(keys, markers, |marker| put(marker).into()).await
}

/// Deletes revoked markers, whose keys must be evicted already.
pub(super) async fn delete(keys: &Namespace, markers: &[&KeyValue]) -> Result<(), Error> {
    change(keys, markers, |marker| DeleteRangeRequest::key(marker.key.clone()).into()).await
}

async fn change(
    keys: &Namespace,
    markers: &[&KeyValue],
    operation: impl Fn(&KeyValue) -> RequestOp,
) -> Result<(), Error> {
    let guarded = |marker: &KeyValue| {
        TxnRequest::when([Compare::create_revision_eq(marker.key.clone(), marker.create_revision)])
            .and_then(operation(marker))
    };
    for batch in markers.chunks(BATCH) {
        let all = batch.iter().fold(TxnRequest::default(), |all, marker| all.and_then(guarded(marker)));
        match keys.txn(all).await {
            // The members have lower limits, or the keys are long.
            Err(error) if is_too_large(&error) => {
                for marker in batch {
                    keys.txn(guarded(marker)).await?;
                }
            }
            done => drop(done?),
        }
    }
    Ok(())
}

fn is_too_large(error: &Error) -> bool {
    [ErrorKind::TooManyOperations, ErrorKind::RequestTooLarge].into_iter().any(|kind| error.is_kind(kind))
        || error.code() == crate::Code::ResourceExhausted
}

//! Applies put and delete requests from the log.
//!
//! Every request is fully validated before its first change, because there is no rollback. Response headers
//! carry only the revision; the server fills in the rest.

use crate::{Error, LeaseBinding, Result, Store, WriteTxn};
use oxetcd_api::{
    EventBatch,
    etcdserverpb::{
        DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest, ResponseHeader,
    },
    mvccpb::KeyValue,
};
use oxetcd_storage::Step;

pub(crate) fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

impl Store {
    /// Applies a put.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`], or [`Error::KeyNotFound`] when `ignore_value` or `ignore_lease` is set and
    /// the key does not exist; nothing is changed then. After [`Error::Storage`] and [`Error::Corrupt`] the
    /// member must stop.
    pub fn apply_put(
        &self,
        step: &Step<'_>,
        request: &PutRequest,
        leases: &mut dyn LeaseBinding,
    ) -> Result<(PutResponse, Option<EventBatch>)> {
        let mut txn = self.begin(step, leases);
        check_put(&txn, request)?;
        let response = put(&mut txn, request)?;
        Ok((response, txn.end()))
    }

    /// Applies a deletion.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]: the member must stop.
    pub fn apply_delete_range(
        &self,
        step: &Step<'_>,
        request: &DeleteRangeRequest,
        leases: &mut dyn LeaseBinding,
    ) -> Result<(DeleteRangeResponse, Option<EventBatch>)> {
        let mut txn = self.begin(step, leases);
        let response = delete_range(&mut txn, request)?;
        Ok((response, txn.end()))
    }
}

/// Checks that [`put`] will succeed.
pub(crate) fn check_put(txn: &WriteTxn<'_>, request: &PutRequest) -> Result<()> {
    if request.lease != 0 && !txn.lease_exists(request.lease) {
        return Err(Error::LeaseNotFound);
    }
    let needs_old = request.ignore_value || request.ignore_lease;
    if needs_old && txn.view().shared.index.get(&request.key, txn.revision()).is_none() {
        return Err(Error::KeyNotFound);
    }
    Ok(())
}

pub(crate) fn put(txn: &mut WriteTxn<'_>, request: &PutRequest) -> Result<PutResponse> {
    let wants_old = request.prev_kv || request.ignore_value || request.ignore_lease;
    let old = if wants_old { txn.get(&request.key)? } else { None };
    // A transaction can delete the key and then put it with `ignore_value`. The value is then empty, on every
    // member.
    let gone = KeyValue::default();
    let kept = old.as_ref().unwrap_or(&gone);
    let value = if request.ignore_value { &kept.value } else { &request.value };
    let lease = if request.ignore_lease { kept.lease } else { request.lease };
    txn.put(&request.key, value, lease)?;
    Ok(PutResponse { header: header(txn.revision()), prev_kv: old.filter(|_| request.prev_kv) })
}

pub(crate) fn delete_range(
    txn: &mut WriteTxn<'_>,
    request: &DeleteRangeRequest,
) -> Result<DeleteRangeResponse> {
    let mut prev_kvs = Vec::new();
    if request.prev_kv {
        let key = request.key.clone();
        let range_end = request.range_end.clone();
        let range = RangeRequest { key, range_end, ..RangeRequest::default() };
        prev_kvs = txn.range(&range)?.kvs.decode()?;
    }
    let deleted = txn.delete_range(&request.key, &request.range_end)?;
    Ok(DeleteRangeResponse { header: header(txn.revision()), deleted, prev_kvs })
}

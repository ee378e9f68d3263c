//! Permission checks, made when a request is applied.
//!
//! A request carries its user's name and the auth revision at which the user was authenticated, so every
//! member decides the same. A transaction is checked as a whole before it runs: its comparisons, both
//! branches and all nested transactions, whichever would execute.

use bytes::Bytes;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        DeleteRangeRequest, PutRequest, RangeRequest, RequestHeader, RequestOp, TxnRequest,
        request_op::Request,
    },
};
use oxetcd_auth::{AuthError, AuthStore, Caller};
use oxetcd_lease::LeaseKeys;

pub(crate) type Verdict = Result<(), AuthError>;
/// Takes a snapshot of a lease's keys, so that the lease book is not locked while they are checked.
pub(crate) type KeysOf<'a> = &'a dyn Fn(LeaseId) -> Option<LeaseKeys>;

/// The permissions of one caller on keys and leases.
pub struct Permissions<'a> {
    store: &'a AuthStore,
    caller: Caller,
}

impl<'a> Permissions<'a> {
    /// The permissions of `caller`; `None` is an anonymous caller.
    pub fn new(store: &'a AuthStore, caller: Option<Caller>) -> Self {
        Permissions { store, caller: caller.unwrap_or_default() }
    }

    /// The permissions of the user in an entry's header.
    pub(crate) fn of_entry(store: &'a AuthStore, header: Option<&RequestHeader>) -> Self {
        let caller = header.map(|header| Caller::new(header.username.clone(), header.auth_revision));
        Self::new(store, caller)
    }

    /// Name of the caller.
    pub fn name(&self) -> &str {
        &self.caller.name
    }

    /// Checks that the caller has the root role.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn admin(&self) -> Verdict {
        self.store.may_administer(&self.caller)
    }

    /// Checks a range request.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn range(&self, range: &RangeRequest) -> Verdict {
        self.read(&range.key, &range.range_end)
    }

    /// Checks read access to a range of keys.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn read(&self, key: &[u8], range_end: &[u8]) -> Verdict {
        self.store.may_read(&self.caller, key, range_end)
    }

    /// Checks a put. Attaching a key to a lease requires write access to the lease's other keys, as revoking
    /// it does.
    pub(crate) fn put_with(&self, put: &PutRequest, keys_of: KeysOf<'_>) -> Verdict {
        self.store.may_write(&self.caller, &put.key, &[])?;
        self.revoke(put.lease, keys_of)?;
        if put.prev_kv { self.read(&put.key, &[]) } else { Ok(()) }
    }

    /// Checks a deletion.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn delete_range(&self, delete: &DeleteRangeRequest) -> Verdict {
        self.store.may_write(&self.caller, &delete.key, &delete.range_end)?;
        if delete.prev_kv { self.read(&delete.key, &delete.range_end) } else { Ok(()) }
    }

    /// Checks a transaction, including nested ones.
    pub(crate) fn txn_with(&self, txn: &TxnRequest, keys_of: KeysOf<'_>) -> Verdict {
        txn.compare.iter().try_for_each(|compare| self.read(&compare.key, &compare.range_end))?;
        txn.success.iter().chain(&txn.failure).try_for_each(|operation| self.operation(operation, keys_of))
    }

    /// Checks a read-only transaction.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn reading_txn(&self, txn: &TxnRequest) -> Verdict {
        txn.compare.iter().try_for_each(|compare| self.read(&compare.key, &compare.range_end))?;
        txn.success.iter().chain(&txn.failure).try_for_each(|operation| match &operation.request {
            Some(Request::RequestRange(range)) => self.range(range),
            None => Ok(()),
            // The caller has checked that the transaction has only range requests.
            Some(_) => Err(AuthError::PermissionDenied),
        })
    }

    fn operation(&self, operation: &RequestOp, keys_of: KeysOf<'_>) -> Verdict {
        match &operation.request {
            Some(Request::RequestRange(range)) => self.range(range),
            Some(Request::RequestPut(put)) => self.put_with(put, keys_of),
            Some(Request::RequestDeleteRange(delete)) => self.delete_range(delete),
            Some(Request::RequestTxn(txn)) => self.txn_with(txn, keys_of),
            None => Ok(()),
        }
    }

    /// Checks a lease's revocation, which deletes its keys and so needs write access to all of them. An
    /// unknown lease passes, so that the request fails with "lease not found" instead.
    pub(crate) fn revoke(&self, id: LeaseId, keys_of: KeysOf<'_>) -> Verdict {
        if id == 0 || self.admin().is_ok() {
            return Ok(());
        }
        keys_of(id).map_or(Ok(()), |keys| self.write_checks(&keys).collect())
    }

    /// Lazily checks write access to each key of a lease. The iterator is empty if the caller may write the
    /// keys' common prefix.
    pub fn write_checks(&self, keys: &LeaseKeys) -> impl Iterator<Item = Result<(), AuthError>> {
        checks(keys, |key, range_end| self.store.may_write(&self.caller, key, range_end))
    }

    /// As [`Permissions::write_checks`], for read access.
    pub fn read_checks(&self, keys: &LeaseKeys) -> impl Iterator<Item = Result<(), AuthError>> {
        checks(keys, |key, range_end| self.read(key, range_end))
    }
}

/// Runs the check `may` on each key. One check of the keys' common prefix comes first: it usually passes,
/// which saves visiting the keys of a large lease.
fn checks(keys: &LeaseKeys, may: impl Fn(&[u8], &[u8]) -> Verdict) -> impl Iterator<Item = Verdict> {
    let all = RangeRequest::prefix(Bytes::copy_from_slice(keys.common_prefix()));
    let unchecked = may(&all.key, &all.range_end).is_err().then(|| keys.iter());
    unchecked.into_iter().flatten().map(move |key| may(key, &[]))
}

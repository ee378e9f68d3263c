//! Functions that are kept for programs written against earlier releases.

use crate::{Permissions, V2Records, permissions::Verdict};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{PutRequest, TxnRequest},
};
use oxetcd_lease::LeaseBook;
use oxetcd_v2::Tree;

impl V2Records {
    #[deprecated(note = "use `to_tree`")]
    #[doc(hidden)]
    pub fn open(&self) -> Result<Tree, String> {
        self.to_tree().map_err(|error| error.to_string())
    }
}

impl Permissions<'_> {
    #[deprecated(note = "`Turn::apply` checks it")]
    #[doc(hidden)]
    pub fn put(&self, put: &PutRequest, leases: &LeaseBook) -> Verdict {
        self.put_with(put, &|id| leases.keys_of(id))
    }

    #[deprecated(note = "`Turn::apply` checks it")]
    #[doc(hidden)]
    pub fn txn(&self, txn: &TxnRequest, leases: &LeaseBook) -> Verdict {
        self.txn_with(txn, &|id| leases.keys_of(id))
    }

    #[deprecated(note = "use `write_checks`")]
    #[doc(hidden)]
    pub fn end_lease(&self, id: LeaseId, leases: &LeaseBook) -> Verdict {
        self.revoke(id, &|id| leases.keys_of(id))
    }

    #[deprecated(note = "use `read_checks`")]
    #[doc(hidden)]
    pub fn see_lease(&self, id: LeaseId, leases: &LeaseBook) -> Verdict {
        let keys = leases.keys_of(id).filter(|_| self.admin().is_err());
        keys.map_or(Ok(()), |keys| self.read_checks(&keys).collect())
    }
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    #[test]
    fn empty_records_open_as_unused_tree() {
        assert!(crate::V2Records::default().open().is_ok_and(|tree| !tree.is_in_use()));
    }
}

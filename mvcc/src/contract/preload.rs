//! Writes that precede a sequence, to reach sizes that single steps never do. A report shows each kind as one
//! step.

use oxetcd_api::{
    etcdserverpb::{PutRequest, TxnRequest},
    testing::strategy,
};
use std::fmt;

#[derive(Clone, Copy)]
pub(super) enum Preload {
    /// Enough keys for several leaves of an index, or pages of a read.
    Keys,
    /// Takes the revision and a key's version just beyond one byte.
    Revisions,
}

impl Preload {
    pub(super) fn txns(self) -> Vec<TxnRequest> {
        let (puts, per_txn): (Vec<_>, _) = match self {
            Preload::Keys => (strategy::rare_keys().map(|key| PutRequest::new(key, "v")).collect(), 100),
            Preload::Revisions => (vec![PutRequest::new("a", "v"); 256], 1),
        };
        let txn =
            |puts: &[PutRequest]| puts.iter().cloned().fold(TxnRequest::default(), TxnRequest::and_then);
        puts.chunks(per_txn).map(txn).collect()
    }
}

impl fmt::Debug for Preload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Preload::Keys => "put 400 keys",
            Preload::Revisions => "put \"a\" 256 times",
        })
    }
}

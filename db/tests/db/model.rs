//! Requests against the reference model of `oxetcd-mvcc`, and bad input.

use oxetcd_db::{
    Db, Error, LeaseId, Memory, RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest,
};
use oxetcd_mvcc::contract::{Refusal, Subject};

struct Tested(Db);

fn refusal(error: Error) -> Refusal {
    match error {
        Error::Compacted => Refusal::Compacted,
        Error::FutureRevision => Refusal::FutureRevision,
        Error::KeyNotFound => Refusal::KeyNotFound,
        Error::LeaseNotFound => Refusal::LeaseNotFound,
        other => panic!("{other}"),
    }
}

impl Subject for Tested {
    fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse, Refusal> {
        self.0.txn(request).map_err(refusal)
    }

    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
        self.0.range(request).map_err(refusal)
    }

    fn compact(&mut self, revision: i64) -> Result<(), Refusal> {
        self.0.compact(revision).map_err(refusal)
    }

    fn grant(&mut self) -> Option<LeaseId> {
        Some(self.0.grant(3600).unwrap())
    }
}

oxetcd_mvcc::model_suite!(|| Tested(Db::open(Memory::new()).unwrap()));

#[test]
fn bad_input_changes_nothing() -> Result<(), Error> {
    let db = Db::open(Memory::new())?;
    assert!(matches!(db.put("", "value"), Err(Error::Invalid(_))));
    assert!(matches!(db.get(""), Err(Error::Invalid(_))));
    assert!(matches!(db.put("key", vec![0; 10_000_000]), Err(Error::TooLarge(_))));
    assert!(matches!(db.put_with_lease("key", "value", 5), Err(Error::LeaseNotFound)));
    for ttl_s in [-1, 0, i64::MAX] {
        assert!(matches!(db.grant(ttl_s), Err(Error::InvalidTtl(_))));
    }
    let backwards = WatchCreateRequest { range_end: "a".into(), ..WatchCreateRequest::key("b") };
    assert!(matches!(db.watch(backwards), Err(Error::InvalidWatch)));
    assert_eq!(
        (db.revision(), db.delete("key")?, db.put("key", "value")?, db.delete("key")?),
        (1, false, 2, true)
    );
    Ok(())
}

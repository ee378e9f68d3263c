//! The book on the write buffer against the model, and the exported suite against broken stores.

use oxetcd_lease::{
    LeaseBook, LeaseConfig, LeaseStore, StoredLease,
    contract::{Subject, check_store},
};
use oxetcd_storage::{Buffer, Durability, Memory};
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    KeepsRevoked,
    LosesCheckpoints,
    RoundsIds,
    CutsIds,
    DropsSigns,
}

struct Buffered(Buffer, Option<Fault>);

fn buffered(fault: Option<Fault>) -> Buffered {
    Buffered(Buffer::new(Arc::new(Memory::new())), fault)
}

impl LeaseStore for Buffered {
    fn save(&mut self, mut lease: StoredLease) {
        lease.id = match self.1 {
            Some(Fault::RoundsIds) => lease.id as f64 as i64,
            Some(Fault::CutsIds) => (lease.id as i32).into(),
            Some(Fault::DropsSigns) => lease.id.saturating_abs(),
            _ => lease.id,
        };
        if self.1 != Some(Fault::LosesCheckpoints) || lease.remaining_s == 0 {
            (&self.0.begin()).save(lease);
        }
    }

    fn remove(&mut self, id: i64) {
        if self.1 != Some(Fault::KeepsRevoked) {
            (&self.0.begin()).remove(id);
        }
    }
}

impl Subject for Buffered {
    fn reopen(&mut self, config: LeaseConfig) -> LeaseBook {
        self.0.commit(Durability::Buffered).unwrap();
        self.0 = Buffer::new(self.0.engine().clone());
        LeaseBook::open(&self.0, config).unwrap()
    }
}

oxetcd_lease::store_suite!(|| buffered(None));

#[test]
fn suite_catches_broken_stores() {
    for (fault, most_steps) in [
        (Fault::KeepsRevoked, 2),
        (Fault::LosesCheckpoints, 10),
        (Fault::RoundsIds, 1),
        (Fault::CutsIds, 1),
        (Fault::DropsSigns, 1),
    ] {
        let failure = check_store(|| buffered(Some(fault))).expect_err("the suite must find the fault");
        println!("{failure}");
        assert!((1..=most_steps).contains(&failure.steps.len()), "{fault:?}: {failure}");
    }
}

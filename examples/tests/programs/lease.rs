//! Leases alone: login sessions with the program's own clock and storage.

use crate::Outcome;
use oxetcd_lease::{LeaseBook, LeaseConfig, LeaseStore, StoredLease, contract::Subject};
use std::collections::BTreeMap;

/// Stands for a table of your database.
#[derive(Default)]
struct Table(BTreeMap<i64, StoredLease>);

impl LeaseStore for Table {
    fn save(&mut self, lease: StoredLease) {
        self.0.insert(lease.id, lease);
    }

    fn remove(&mut self, id: i64) {
        self.0.remove(&id);
    }
}

impl Subject for Table {
    fn reopen(&mut self, config: LeaseConfig) -> LeaseBook {
        LeaseBook::restore(config, self.0.values().copied())
    }
}

oxetcd_lease::store_suite!(Table::default);

#[test]
fn a_session_keeps_its_remaining_time_across_a_restart() -> Outcome {
    let mut table = Table::default();
    let mut book = LeaseBook::new(LeaseConfig::default());
    book.promote(0, 0);
    book.grant_in(&mut table, 0, 1, 60)?;
    for checkpoint in book.checkpoint_all(45_000) {
        book.apply_checkpoint_in(&mut table, checkpoint.id, checkpoint.remaining_ttl);
    }

    // The next process, with a clock of its own.
    let mut book = table.reopen(LeaseConfig::default());
    book.attach(1, b"ada")?;
    book.promote(0, 0);
    assert!(book.expired(14_999, 10).is_empty());
    assert_eq!(book.expired(15_000, 10), [1]);
    assert_eq!(*book.revoke_in(&mut table, 1)?[0], *b"ada");
    assert!(table.0.is_empty());
    Ok(())
}

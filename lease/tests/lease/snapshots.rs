//! Snapshots keep what the book held when they were taken.

use oxetcd_lease::{LeaseBook, LeaseConfig};
use oxetcd_storage::{Buffer, Memory};
use proptest::{collection::vec, prelude::*};
use std::{cell::Cell, collections::BTreeMap, sync::Arc};

fn book_of(leases: i64) -> (Buffer, LeaseBook) {
    let buffer = Buffer::new(Arc::new(Memory::new()));
    let mut book = LeaseBook::open(&buffer, LeaseConfig::default()).unwrap();
    book.promote(0, 0);
    for id in 1..=leases {
        book.grant(&buffer.begin(), 0, id, 60).unwrap();
    }
    (buffer, book)
}

/// Keys that tie in several digits of the sort, end inside one, and have zeros where it pads.
fn key() -> impl Strategy<Value = Vec<u8>> {
    (1..24usize, vec(0..2u8, 0..9)).prop_map(|(shared, rest)| [vec![1; shared], rest].concat())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn later_changes_do_not_reach_a_snapshot_of_keys(changes in vec((key(), 0..3i64), 1..1500)) {
        let (buffer, mut book) = book_of(2);
let mut model = BTreeMap::new();
let mut taken = Vec::new();
        for (step, (key, lease)) in changes.into_iter().enumerate() {
            if lease == 0 {
                book.detach(&key);
            } else {
                book.attach(lease, &key).unwrap();
            }
            model.insert(key, lease);
            if step % 50 == 0 {
                let keys = model.iter().filter(|(_, lease)| **lease == 1).map(|(key, _)| key.clone());
                taken.push((book.keys_of(1).unwrap(), keys.collect::<Vec<_>>()));
            }
        }
        while book.detach_some(1, 7) {}
        prop_assert!(book.revoke(&buffer.begin(), 1).unwrap().is_empty());
        prop_assert_eq!(book.attached_len(), model.values().filter(|lease| **lease == 2).count());
        for (snapshot, keys) in taken {
            prop_assert_eq!(snapshot.len(), keys.len());
            prop_assert!(keys.iter().all(|key| key.starts_with(snapshot.common_prefix())));
            prop_assert_eq!(snapshot.sorted(&|| {}), keys);
        }
    }
}

#[test]
fn the_book_serves_renewals_while_a_snapshot_is_listed() {
    const LEASES: i64 = 20_000;
    let (buffer, book) = book_of(LEASES);
    let snapshot = book.snapshot();
    let book = std::cell::RefCell::new(book);
    let pauses = Cell::new(0);
    let ids = snapshot.ids(&|| {
        pauses.set(pauses.get() + 1);
        let mut book = book.borrow_mut();
        book.renew(1000, 1).unwrap();
        book.revoke(&buffer.begin(), 1 + pauses.get()).unwrap();
    });
    assert!(ids.into_iter().eq(1..=LEASES));
    assert!(pauses.get() >= LEASES / 1000, "{pauses:?}");
    assert_eq!(book.borrow().list().last(), Some(&1), "the renewed lease expires last");
}

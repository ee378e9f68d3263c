//! Trees with different indexes agree after a write that carries an index.

use crate::{NEVER, kept::Kept};
use oxetcd_api::etcdserverpb::Request;
use oxetcd_v2::{Change, Tree, V2Error, carry_index};
use std::collections::BTreeMap;

fn put(path: &str, index: Option<u64>) -> Request {
    let mut request = Request { method: Some("PUT".into()), path: Some(path.into()), ..Request::default() };
    if let Some(index) = index {
        carry_index(&mut request, index);
    }
    request
}

/// A tree at index 2 that a client has written to, and emptied again.
fn emptied() -> Result<Tree, V2Error> {
    let mut tree = Tree::default();
    tree.set("/1/old", Some(""), NEVER, 0)?;
    tree.delete("/1/old", false, false, 0)?;
    Ok(tree)
}

#[test]
fn empty_trees_adopt_the_index_and_their_watchers_get_the_write() -> Result<(), V2Error> {
    for mut tree in [Tree::untouched(3), Tree::untouched(9), Tree::untouched(20), emptied()?] {
        let watcher = Kept::new(1);
        tree.watch("/1/k", false, false, 0, Box::new(watcher.clone()))?;
        tree.apply(&put("/1/k", Some(9)))?;
        let late_watcher = Kept::new(1);
        tree.watch("/1/k", false, false, 5, Box::new(late_watcher.clone()))?;
        assert_eq!((tree.index(), watcher.indexes(), late_watcher.indexes()), (10, vec![10], vec![10]));
    }
    Ok(())
}

#[test]
fn an_overtaken_write_does_not_lower_the_index() -> Result<(), V2Error> {
    let mut tree = emptied()?;
    tree.apply(&put("/1/k", Some(0)))?;
    assert_eq!(tree.index(), 3);
    Ok(())
}

#[test]
fn a_clients_wait_index_in_an_old_entry_is_not_adopted() -> Result<(), V2Error> {
    let mut tree = Tree::untouched(3);
    tree.apply(&Request { method: Some("QGET".into()), ..put("/1", Some(9)) })?;
    tree.apply(&Request { since: Some(9), wait: Some(false), ..put("/1/k", None) })?;
    assert_eq!(tree.index(), 4);
    Ok(())
}

#[test]
fn the_stored_history_has_no_gap_after_a_large_raise() -> Result<(), V2Error> {
    for index in [999, 1500, 2002, 5500, 1 << 40] {
        let mut tree = emptied()?;
        let mut changes = tree.take_changes();
        tree.apply(&put("/1/k", Some(index)))?;
        changes.extend(tree.take_changes());
        let records: BTreeMap<_, _> = changes.into_iter().map(|Change { key, value }| (key, value)).collect();
        let records = records.iter().filter_map(|(key, value)| Some((&key[..], value.as_deref()?)));
        let stored = Tree::from_records(records).expect("its own records");
        assert_eq!(stored.index(), index + 1);
        assert!(stored.records() == tree.records(), "{index}");
    }
    Ok(())
}

#[test]
fn the_hash_differs_if_a_swap_succeeded_on_only_one_member() -> Result<(), V2Error> {
    let mut trees = [Tree::untouched(3), Tree::untouched(4)];
    for tree in &mut trees {
        tree.apply(&put("/1/k", None))?;
        let _ = tree.apply(&Request { prev_index: Some(4), ..put("/1/k", None) });
    }
    assert_eq!(trees[0].index(), trees[1].index());
    assert_ne!(trees[0].hash(), trees[1].hash());
    Ok(())
}

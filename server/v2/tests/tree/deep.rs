//! Directories nested up to the limit, and beyond it as older versions allowed, do not overflow the stack.

use super::{NEVER, NOW};
use oxetcd_api::internal::limits;
use oxetcd_v2::{Action, Code, Event, HISTORY_CAPACITY, NodeView, Tree, V2Error};
use proptest::prelude::*;

fn path(levels: usize) -> String {
    format!("/1{}", "/a".repeat(levels))
}

/// Through its records, as a restart takes it, and through a snapshot file.
fn copies(tree: &Tree) -> [Tree; 2] {
    let records = tree.records();
    let records = records.iter().filter_map(|change| Some((&*change.key, change.value.as_deref()?)));
    let saved = tree.to_snapshot(None).expect("a tree can be saved");
    [
        Tree::from_records(records).expect("its own records"),
        Tree::from_snapshot(saved.as_bytes()).expect("its own JSON"),
    ]
}

#[test]
fn a_large_listing_is_recognized_before_it_is_built() -> Result<(), V2Error> {
    let mut tree = Tree::default();
    for number in 0..100 {
        tree.set(&format!("/1/dir/{number}"), Some(&"v".repeat(100)), NEVER, NOW)?;
    }
    for (path, recursive) in [("/1", false), ("/1", true), ("/1/dir", false), ("/1/dir/7", true)] {
        let size_bytes = tree.get(path, recursive, NOW)?.to_json().len();
        assert_eq!(tree.get_exceeds(path, recursive, 10_000), size_bytes > 10_000, "{path} {recursive}");
    }
    Ok(())
}

#[test]
fn maximum_depth_path_is_stored_listed_and_deleted() -> Result<(), V2Error> {
    let levels = limits::V2_LEVELS - 1;
    let mut tree = Tree::default();
    tree.set(&path(levels), Some("v"), NEVER, NOW)?;
    for mut copy in copies(&tree) {
        assert_eq!((copy.index(), copy.bytes()), (1, tree.bytes()));
        let all = copy.get("/", true, NOW)?.without_prefix("/1");
        let json = all.to_json();
        assert_eq!(json.matches("\"nodes\":[").count(), levels + 1, "root and namespace are two more");
        assert!(json.contains(r#""value":"v""#));
        let gone = copy.delete("/1/a", true, true, NOW)?;
        assert_eq!((gone.action, copy.bytes()), (Action::Delete, 0));
    }
    Ok(())
}

#[test]
fn overdeep_tree_is_kept_but_listed_only_in_parts() -> Result<(), V2Error> {
    let levels = limits::V2_LEVELS + 100;
    let mut tree = Tree::default();
    tree.set(&path(levels), Some("v"), NEVER, NOW)?;
    for mut copy in copies(&tree) {
        assert_eq!(copy.get("/1", true, NOW).map_err(|error| error.code), Err(Code::InvalidField));
        assert!(copy.get(&path(200), true, NOW).is_ok() && copy.get("/1", false, NOW).is_ok());
        assert_eq!(copy.files("/1").len(), 1);
        copy.delete("/1/a", true, true, NOW)?;
    }
    Ok(())
}

#[test]
fn large_changes_do_not_pile_up() -> Result<(), V2Error> {
    let mut tree = Tree::default();
    let large = "v".repeat(limits::V2_HISTORY_BYTES / 8);
    tree.set("/1/small", Some("v"), NEVER, NOW)?;
    let mut records = std::collections::BTreeMap::new();
    for _ in 0..8 {
        tree.set("/1/large", Some(&large), NEVER, NOW)?;
        for change in tree.take_changes() {
            records.insert(change.key, change.value);
        }
    }
    let kept: usize = records.values().flatten().map(Vec::len).sum();
    assert!(kept < limits::V2_HISTORY_BYTES * 5 / 4, "{kept} bytes are stored");
    let records = records.iter().filter_map(|(key, value)| Some((&**key, value.as_deref()?)));
    let again = Tree::from_records(records).expect("its own records");
    assert_eq!(
        again.to_snapshot(None).expect("JSON"),
        tree.to_snapshot(None).expect("JSON"),
        "it forgets the same"
    );
    assert!(tree.index() < HISTORY_CAPACITY as u64);
    Ok(())
}

fn node() -> impl Strategy<Value = NodeView> {
    let alone = (".{0,3}", prop::option::of(".{0,3}"), any::<bool>(), 0..2i64, 0..2u64, 0..2u64).prop_map(
        |(key, value, dir, ttl, modified_index, created_index)| NodeView {
            key,
            value,
            dir,
            ttl,
            modified_index,
            created_index,
            ..NodeView::default()
        },
    );
    alone.prop_recursive(4, 20, 4, |below| {
        (below.clone(), prop::collection::vec(below, 0..4))
            .prop_map(|(node, nodes)| NodeView { nodes, ..node })
    })
}

proptest! {
    #[test]
    fn event_json_matches_serde(node in node(), prev in prop::option::of(node())) {
        let event = Event { node: Some(node), prev_node: prev, ..Event::default() };
        prop_assert_eq!(event.to_json(), oxetcd_v2::to_json(&event));
        prop_assert_eq!(&event.clone(), &event);
    }
}

//! The storage version in memory is the stored one.

use oxetcd_machine::{Members, meta};
use oxetcd_storage::{Buffer, Memory};
use std::sync::Arc;

#[test]
fn the_storage_version_follows_upgrades_downgrades_and_restarts() {
    let buffer = Buffer::new(Arc::new(Memory::new()));
    assert_eq!(Members::open(&buffer).unwrap().storage_version(), None);
    // A restored backup has a storage version before its cluster has a version.
    meta::set_storage_version(&buffer.begin(), "3.6.0");
    let members = Members::open(&buffer).unwrap();
    assert_eq!(members.storage_version().as_deref(), Some("3.6.0"));
    for (cluster, storage) in [("3.0.0", "3.5.0"), ("3.7.0", "3.7.0"), ("3.6.0", "3.6.0"), ("3.5.0", "3.5.0")]
    {
        members.set_versions(&buffer.begin(), cluster.to_owned());
        assert_eq!(members.storage_version().as_deref(), Some(storage));
        assert_eq!(Members::open(&buffer).unwrap().storage_version().as_deref(), Some(storage));
    }
}

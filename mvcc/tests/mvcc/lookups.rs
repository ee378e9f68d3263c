//! Lists and watchers hand the engine many keys per call, so that it can wait for their records together.

use crate::work::Filled;
use oxetcd_api::{KeyRange, etcdserverpb::RangeRequest};
use oxetcd_mvcc::{HistoryLimit, Result};

const POD_BYTES: usize = 15_000;

fn keys_per_lookup(filled: &Filled) -> Vec<usize> {
    filled.lookups().iter().map(Vec::len).collect()
}

#[test]
fn a_page_of_long_scattered_records_takes_full_lookups() -> Result<()> {
    let filled = Filled::new(1000, POD_BYTES)?;
    let page = RangeRequest { limit: 500, ..RangeRequest::prefix("k/") };
    filled.store.range(&page)?;
    assert_eq!(keys_per_lookup(&filled), [256, 244]);
    let mut reader = filled.store.open_range(&page, &|| {})?;
    while reader.next_part(&|| {})?.is_some() {}
    assert_eq!(keys_per_lookup(&filled), [256, 244]);
    Ok(())
}

#[test]
fn the_history_of_a_narrow_range_takes_full_lookups_and_none_beyond_its_limit() -> Result<()> {
    let filled = Filled::new(600, POD_BYTES)?;
    let range = KeyRange::prefix("k/".into());
    for (revisions, bytes, expected) in [
        (usize::MAX, usize::MAX, &[256, 256, 88][..]),
        (256, usize::MAX, &[256]),
        (257, usize::MAX, &[256, 1]),
        (usize::MAX, 70 * POD_BYTES, &[70]),
        (usize::MAX, 0, &[1]),
    ] {
        let limit = HistoryLimit { revisions, bytes };
        let (batches, next) = filled.store.indexed_events(&range, 2, limit)?.expect("a narrow range");
        assert_eq!(keys_per_lookup(&filled), expected, "{limit:?}");
        assert_eq!((batches, next), filled.store.events(&range, 2, limit)?);
    }
    Ok(())
}

//! Sorts records by value without keeping the values.
//!
//! A pass reads a group of records and compares each value with a pivot. It keeps only the value's [`Place`]:
//! the length of the prefix shared with the pivot, and the next few bytes. Sorting by place orders all
//! records except ties, which form the next groups. Random values and equal values take one pass. In the
//! worst case a pass only splits its group at the pivot, as quicksort does.

use crate::{
    Result,
    record::{
        self,
        fetch::{self, Location},
    },
    store::Shared,
    work::Work,
};
use std::{
    cmp::{Ordering, Reverse},
    hash::{DefaultHasher, Hash, Hasher},
};

/// The bytes of a value that a pass keeps.
const EXCERPT_BYTES: usize = 22;
/// The memory for each record: its item, and its location before or after the sort.
pub(crate) const RECORD_BYTES: usize = size_of::<Item>() + size_of::<Location>();

struct Item {
    location: Location,
    /// Its position in key order.
    number: usize,
    place: Place,
}

/// A value relative to the pivot, with the length of their common prefix: the longer that is, the closer they
/// are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Below(u32, Excerpt),
    Equal,
    Above(Reverse<u32>, Excerpt),
}

/// The bytes of a value after the common prefix, padded with zeros.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Excerpt {
    bytes: [u8; EXCERPT_BYTES],
    len: u8,
}

impl Place {
    fn of(value: &[u8], pivot: &[u8]) -> Self {
        let common = common_len(value, pivot);
        let len = (value.len() - common).min(EXCERPT_BYTES);
        let mut excerpt = Excerpt { bytes: [0; EXCERPT_BYTES], len: len as u8 };
        excerpt.bytes[..len].copy_from_slice(&value[common..common + len]);
        match value.get(common).cmp(&pivot.get(common)) {
            Ordering::Less => Place::Below(common as u32, excerpt),
            Ordering::Equal => Place::Equal,
            Ordering::Greater => Place::Above(Reverse(common as u32), excerpt),
        }
    }

    /// Whether different values can have this place.
    fn is_ambiguous(self) -> bool {
        matches!(self, Place::Below(_, excerpt) | Place::Above(_, excerpt) if usize::from(excerpt.len) == EXCERPT_BYTES)
    }
}

fn common_len(a: &[u8], b: &[u8]) -> usize {
    const BLOCK_BYTES: usize = 256;
    let blocks = a.chunks(BLOCK_BYTES).zip(b.chunks(BLOCK_BYTES)).take_while(|(a, b)| a == b);
    let len: usize = blocks.map(|(block, _)| block.len()).sum();
    len + a[len..].iter().zip(&b[len..]).take_while(|(a, b)| a == b).count()
}

/// The first `limit` of `locations` in order of value. Ties keep their order.
pub(crate) fn sort(
    shared: &Shared,
    locations: Vec<Location>,
    descending: bool,
    limit: usize,
    work: &Work<'_>,
) -> Result<Vec<Location>> {
    let item = |(number, location)| Item { location, number, place: Place::Equal };
    let mut items: Vec<Item> = locations.into_iter().enumerate().map(item).collect();
    let mut groups = Vec::from_iter((items.len() > 1).then_some(0..items.len()));
    while let Some(group) = groups.pop() {
        let mut start = group.start;
        let group = &mut items[group];
        place_all(shared, group, work)?;
        work.sort(group, |a, b| {
            let order = a.place.cmp(&b.place);
            if descending { order.reverse() } else { order }.then(a.number.cmp(&b.number))
        });
        for tied in group.chunk_by(|a, b| a.place == b.place) {
            if tied.len() > 1 && tied[0].place.is_ambiguous() && start < limit {
                groups.push(start..start + tied.len());
            }
            start += tied.len();
        }
    }
    Ok(items.iter().take(limit).map(|item| item.location).collect())
}

/// Picks a pivot from `group`, which must not be empty, and reads every record of the group to set its place.
fn place_all(shared: &Shared, group: &mut [Item], work: &Work<'_>) -> Result<()> {
    // The pivot is pseudo-random. With the first record as the pivot, values that are prefixes of one another
    // would take a pass each.
    let mut hasher = DefaultHasher::new();
    (group[0].number, group.len()).hash(&mut hasher);
    let chosen = group[hasher.finish() as usize % group.len()].location;
    let mut pivot = Vec::new();
    fetch::visit(&shared.buffer, vec![(chosen, ())], work, |(), record| {
        pivot = record::fields(record)?.value.to_vec();
        Ok(())
    })?;
    for some in group.chunks_mut(fetch::records_max(shared.part_bytes())) {
        let wanted = some.iter().enumerate().map(|(at, item)| (item.location, at)).collect();
        fetch::visit(&shared.buffer, wanted, work, |at, record| {
            some[at].place = Place::of(record::fields(record)?.value, &pivot);
            Ok(())
        })?;
    }
    Ok(())
}

//! A set of key intervals with logarithmic lookup: a transaction may have thousands of puts to check against
//! thousands of deletions.

use std::{collections::BTreeMap, ops::Bound};

/// Where an interval ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End<'a> {
    /// Right before this key.
    Before(&'a [u8]),
    /// Right after this key.
    After(&'a [u8]),
}

impl End<'_> {
    /// Whether `key` lies before this end.
    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            End::Before(end) => key < *end,
            End::After(last) => key <= *last,
        }
    }

    fn max(self, other: Self) -> Self {
        let (End::Before(key) | End::After(key)) = other;
        if self.is_after(key) { self } else { other }
    }
}

/// Disjoint intervals by their start.
#[derive(Debug, Default)]
pub(crate) struct Intervals<'a>(BTreeMap<&'a [u8], End<'a>>);

impl<'a> Intervals<'a> {
    /// Adds an interval, merged with those that it overlaps.
    pub(crate) fn insert(&mut self, mut start: &'a [u8], mut end: End<'a>) {
        if !end.is_after(start) {
            return;
        }
        while let Some((other_start, other_end)) = self.before(end) {
            if !other_end.is_after(start) {
                break;
            }
            self.0.remove(other_start);
            start = start.min(other_start);
            end = end.max(other_end);
        }
        self.0.insert(start, end);
    }

    /// The disjoint intervals, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&'a [u8], End<'a>)> {
        self.0.iter().map(|(start, end)| (*start, *end))
    }

    /// The last interval that begins before `end`.
    fn before(&self, end: End<'a>) -> Option<(&'a [u8], End<'a>)> {
        let found = match end {
            End::Before(key) => self.0.range(..key).next_back(),
            End::After(key) => self.0.range(..=key).next_back(),
        };
        found.map(|(start, end)| (*start, *end))
    }

    /// Whether any interval contains `key`.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        let candidate = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        candidate.is_some_and(|(_, end)| end.is_after(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn key() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop::sample::select(vec![0, b'a', b'b']), 1..4)
    }

    proptest! {
            #[test]
            fn contains_the_union_of_its_intervals(
                intervals in prop::collection::vec((key(), key(), any::<bool>()), 0..12),
                probes in prop::collection::vec(key(), 20),
            ) {
                let ends = intervals.iter().map(|(start, end, before)| {
                    (&start[..], if *before { End::Before(end) } else { End::After(end) })
                });
                let mut set = Intervals::default();
                for (start, end) in ends.clone() {
    set.insert(start, end);
    }
                for probe in &probes {
                    let expected = ends.clone().any(|(start, end)| start <= &probe[..] && end.is_after(probe));
                    prop_assert_eq!(set.contains(probe), expected);
                }
                let all: Vec<_> = set.iter().collect();
                prop_assert!(all.windows(2).all(|pair| !pair[0].1.is_after(pair[1].0)));
            }
        }
}

//! A set of page ids, as a sparse bitmap.
//!
//! A damaged meta page may claim any number of pages, so memory is allocated only for pages actually found.

use std::collections::HashMap;

const BLOCK_WORDS: usize = 64;
const BLOCK_BITS: u64 = BLOCK_WORDS as u64 * 64;

#[derive(Debug, Default)]
pub(crate) struct PageSet {
    blocks: HashMap<u64, Box<[u64; BLOCK_WORDS]>>,
    count: u64,
}

impl PageSet {
    /// Adds `page`; `false` when it was there already.
    pub(crate) fn insert(&mut self, page: u64) -> bool {
        let block = self.blocks.entry(page / BLOCK_BITS).or_insert_with(|| Box::new([0; BLOCK_WORDS]));
        let word = &mut block[(page % BLOCK_BITS / 64) as usize];
        let bit = 1 << (page % 64);
        let is_new = *word & bit == 0;
        *word |= bit;
        self.count += u64::from(is_new);
        is_new
    }

    /// Calls `visit` with the first page and the length of each run of `range` that is not in the set.
    pub(crate) fn missing(&self, range: std::ops::Range<u64>, mut visit: impl FnMut(u64, u64)) {
        let mut run = 0;
        for page in range.clone() {
            let block = self.blocks.get(&(page / BLOCK_BITS));
            let is_visited =
                block.is_some_and(|block| block[(page % BLOCK_BITS / 64) as usize] & 1 << (page % 64) != 0);
            if !is_visited {
                run += 1;
            } else if run > 0 {
                visit(page - run, run);
                run = 0;
            }
        }
        if run > 0 {
            visit(range.end - run, run);
        }
    }

    /// Number of pages in the set.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn page_set_matches_btree_set() {
        let mut model = BTreeSet::new();
        let mut set = PageSet::default();
        for page in [0, 1, 63, 64, 4095, 4096, 1, 1 << 40, u64::MAX, 64, u64::MAX - 1, 1 << 40] {
            assert_eq!(set.insert(page), model.insert(page), "{page}");
            assert_eq!(set.count(), model.len() as u64);
        }
    }
}

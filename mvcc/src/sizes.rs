//! The space that keys take with their history, summed from the lengths in the index.

use crate::{Result, Store, index::history::History};

impl Store {
    /// Passes each key with `prefix` to `visit`, in order, with its bytes as of `revision` and whether it is live
    /// then. The bytes are those of the records that the last compaction keeps, whether or not it has finished.
    /// A tombstone counts as the length of its key, and each record or tombstone as `overhead_bytes` more. Reads
    /// only the index, which is locked during `visit`.
    ///
    /// # Errors
    /// If `revision` is compacted, or in the future.
    #[doc(hidden)]
    pub fn visit_sizes(
        &self,
        prefix: &[u8],
        revision: i64,
        overhead_bytes: u64,
        visit: &mut dyn FnMut(&[u8], u64, bool),
    ) -> Result<()> {
        let _pin = self.pin(revision)?;
        let compacted = self.compacted().min(revision);
        let mut next = Some(prefix.to_vec());
        while let Some(from) = next.filter(|from| from.starts_with(prefix)) {
            next = self.shared.index.histories(&from, i64::MIN, |key, history| {
                let key = key.to_vec();
                if key.starts_with(prefix) {
                    visit(
                        &key,
                        bytes_of(history, key.len(), overhead_bytes, compacted, revision),
                        history.at(revision).is_some(),
                    );
                }
            });
        }
        Ok(())
    }
}

fn bytes_of(history: &History, key_len: usize, overhead_bytes: u64, compacted: i64, revision: i64) -> u64 {
    // The tombstone that a compaction keeps at its own revision is left out, so that a prefix can reach zero.
    let kept = history.kept(compacted).filter(|entry| !entry.is_tombstone());
    let later = history.after(compacted).map(|(_, entry)| entry).take_while(|entry| entry.main <= revision);
    let entries = kept.into_iter().chain(later);
    let lengths =
        entries.map(|entry| if entry.is_tombstone() { key_len as u64 } else { entry.record.len().into() });
    lengths.map(|bytes| bytes + overhead_bytes).sum()
}

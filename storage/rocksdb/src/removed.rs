//! How well the removed records compressed. Until RocksDB drops them, its files do not tell them from the live ones.

use crate::open::BLOCK_BYTES;

/// One block in this many bytes is compressed. The number is prime, so that a pattern of equal blocks is sampled evenly.
const SAMPLE_STRIDE_BYTES: u64 = 131_071;

/// A sample of the records that were deleted or replaced since the open, in blocks as RocksDB makes them.
#[derive(Default)]
pub(crate) struct Removed {
    block: Vec<u8>,
    unsampled_bytes: u64,
    /// The uncompressed bytes that the sample stands for.
    record_bytes: f64,
    /// What those take in a file.
    stored_bytes: f64,
}

impl Removed {
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.block.extend_from_slice(key);
        self.block.extend_from_slice(value);
        if self.block.len() < BLOCK_BYTES {
            return;
        }
        self.unsampled_bytes += self.block.len() as u64;
        // A block stands for the strides that end in it, so large and small records count by their bytes.
        let weight_bytes = self.unsampled_bytes - self.unsampled_bytes % SAMPLE_STRIDE_BYTES;
        if weight_bytes > 0 {
            let share = lz4_flex::block::compress(&self.block).len() as f64 / self.block.len() as f64;
            self.unsampled_bytes -= weight_bytes;
            self.record_bytes += weight_bytes as f64;
            self.stored_bytes += weight_bytes as f64 * share;
        }
        self.block.clear();
        self.block.shrink_to(4 * BLOCK_BYTES);
    }

    /// Forgets what exceeds `record_bytes`, because RocksDB has dropped it.
    pub(crate) fn limit_to(&mut self, record_bytes: u64) {
        if self.record_bytes > record_bytes as f64 {
            self.stored_bytes *= record_bytes as f64 / self.record_bytes;
            self.record_bytes = record_bytes as f64;
        }
    }

    /// How many bytes less the removed records take than if they compressed to `average_share` of their size.
    pub(crate) fn bytes_below(&self, average_share: f64) -> u64 {
        (self.record_bytes * average_share - self.stored_bytes).max(0.0) as u64
    }
}

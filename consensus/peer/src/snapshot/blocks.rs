//! The form in which a database travels between oxetcd members: in blocks, which are compressed if the link is slow.
//!
//! A block is its length on the wire and its length in the database, each as a big-endian `u32`, and then its bytes. If
//! the two lengths are equal, these are the database's own bytes, which neither side copies. Otherwise they are one
//! zstd frame.

use super::input::Input;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use http_body::Body;
use std::{
    fmt, io,
    time::{Duration, Instant},
};
use tokio::task::spawn_blocking;

const HEADER_BYTES: usize = 8;
/// The most that one block holds of the database. It bounds the receiver's memory.
const BLOCK_BYTES: usize = 4 << 20;
/// One core compresses several hundred MB/s at this level, and passes over incompressible data faster still.
const LEVEL: i32 = 1;
/// A link that takes more than this would soon have to wait for the compressor.
const FAST_BYTES_PER_SECOND: f64 = 200e6;
/// How much of the past [`Pace`] remembers, in seconds. A receiver that pauses for less, to sync, still counts as fast.
const MEMORY_SECONDS: f64 = 0.5;

/// Decides whether compression pays, by how long the sender has waited for the link.
#[derive(Debug, Default)]
struct Pace {
    /// How much longer it has waited than a fast link would have taken for the same part of the database.
    delay_seconds: f64,
}

impl Pace {
    fn sent(&mut self, database_bytes: usize, waited: Duration) {
        let delay = waited.as_secs_f64() - database_bytes as f64 / FAST_BYTES_PER_SECOND;
        self.delay_seconds = (self.delay_seconds + delay).clamp(-MEMORY_SECONDS, MEMORY_SECONDS);
    }

    fn is_slow(&self) -> bool {
        self.delay_seconds > 0.0
    }
}

struct Encoder<S> {
    database: S,
    /// The part of the last chunk that is in no block yet.
    rest: Bytes,
    pace: Pace,
    /// The last block's length in the database, and when it was given to the link.
    offered: Option<(usize, Instant)>,
}

/// Turns the chunks of a database into blocks.
pub(super) fn encode(
    database: impl Stream<Item = io::Result<Bytes>> + Unpin,
) -> impl Stream<Item = io::Result<Bytes>> {
    let encoder = Encoder { database, rest: Bytes::new(), pace: Pace::default(), offered: None };
    let blocks = stream::try_unfold(encoder, |mut encoder| async move {
        io::Result::Ok(encoder.next_block().await?.map(|block| (stream::iter(block).map(Ok), encoder)))
    });
    blocks.try_flatten()
}

impl<S: Stream<Item = io::Result<Bytes>> + Unpin> Encoder<S> {
    /// The header and the bytes of the next block. The link asks for it when it has taken the previous one.
    async fn next_block(&mut self) -> io::Result<Option<[Bytes; 2]>> {
        if let Some((bytes, at)) = self.offered {
            self.pace.sent(bytes, at.elapsed());
        }
        while self.rest.is_empty() {
            let Some(chunk) = self.database.try_next().await? else { return Ok(None) };
            self.rest = chunk;
        }
        let mut block = self.rest.split_to(self.rest.len().min(BLOCK_BYTES));
        let database_bytes = block.len();
        if self.pace.is_slow() {
            let plain = block.clone();
            let compressed = spawn_blocking(move || zstd::bulk::compress(&plain, LEVEL)).await??;
            if compressed.len() < database_bytes {
                block = compressed.into();
            }
        }
        let mut header = BytesMut::with_capacity(HEADER_BYTES);
        header.put_u32(block.len() as u32);
        header.put_u32(database_bytes as u32);
        self.offered = Some((database_bytes, Instant::now()));
        Ok(Some([header.freeze(), block]))
    }
}

/// Turns blocks back into the database.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    /// What remains of an uncompressed block.
    plain_bytes: usize,
}

impl Decoder {
    /// The next part of the database; `None` at its end.
    pub(super) async fn next<B>(&mut self, input: &mut Input<B>) -> io::Result<Option<Bytes>>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: fmt::Display,
    {
        let invalid = |text| io::Error::new(io::ErrorKind::InvalidData, text);
        if self.plain_bytes == 0 {
            if input.has_ended().await? {
                return Ok(None);
            }
            let mut header = input.exactly(HEADER_BYTES).await?;
            let (wire_bytes, database_bytes) = (header.get_u32() as usize, header.get_u32() as usize);
            if wire_bytes == 0 || wire_bytes > database_bytes || database_bytes > BLOCK_BYTES {
                return Err(invalid("a block has an invalid length"));
            }
            if wire_bytes < database_bytes {
                let compressed = input.exactly(wire_bytes).await?;
                let plain =
                    spawn_blocking(move || zstd::bulk::decompress(&compressed, database_bytes)).await??;
                if plain.len() != database_bytes {
                    return Err(invalid("a block is shorter than announced"));
                }
                return Ok(Some(plain.into()));
            }
            self.plain_bytes = database_bytes;
        }
        let part = input.up_to(self.plain_bytes).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        self.plain_bytes -= part.len();
        Ok(Some(part))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of 2,000 blocks of 1 MB, which compress fivefold, that are compressed for a link whose wait for each
    /// block is given by its number and its length.
    fn compressed_share(wait: impl Fn(usize, f64) -> f64) -> f64 {
        let mut pace = Pace::default();
        let mut compressed = 0.0;
        for number in 0..2_000 {
            let wire_bytes = if pace.is_slow() { 0.2e6 } else { 1e6 };
            compressed += f64::from(pace.is_slow());
            pace.sent(1_000_000, Duration::from_secs_f64(wait(number, wire_bytes)));
        }
        compressed / 2_000.0
    }

    #[test]
    fn the_slower_the_link_the_more_is_compressed() {
        let share = |bits_per_second: f64| compressed_share(|_, bytes| 8.0 * bytes / bits_per_second);
        assert!(share(100e6) > 0.99);
        assert!((0.3..0.7).contains(&share(1e9)));
        assert_eq!(share(10e9), 0.0);
    }

    #[test]
    fn a_fast_receiver_may_pause() {
        assert_eq!(compressed_share(|number, _| if number % 200 == 199 { 0.3 } else { 0.001 }), 0.0);
    }
}

//! A response that is too large to hold in memory: its beginning is kept, the rest is read part by part at a
//! pinned revision.
//!
//! gRPC needs a message's length first, which the index knows. [`sender`](super::sender) reads the rest as
//! the client takes it.

use super::{ReadPath, event_reader, read, segments::Segment};
use crate::{Error, overload::Client};
use bytes::Bytes;
use oxetcd_limits::{CodePath, Limit};
use oxetcd_machine::Machine;
use oxetcd_mvcc::Error as StoreError;
use oxetcd_storage::internal;
use std::{
    collections::VecDeque,
    io::{self, Read, Write},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// A response that fits into this many small parts is read in one go.
const WHOLE_PARTS: usize = 4;
/// Long records raise the size of a small part up to this.
const MAX_PART_BYTES: usize = 1 << 20;

/// Records of a range that have been measured, but not yet read for sending.
pub struct RangeRemainder(pub(crate) Box<Cursor>);

pub(crate) struct Cursor {
    reads: Arc<ReadPath>,
    client: Client,
    source: Source,
    /// The size of a small part.
    pub(super) part_bytes: usize,
    /// The size of a part while there is spare memory.
    pub(super) large_part_bytes: usize,
    pub(super) charge: Option<oxetcd_transport::server::Charge>,
    pub(super) is_of_write: bool,
}

enum Source {
    /// The remaining segments, and the state machine whose store they read.
    Store(Arc<Machine>, VecDeque<Segment>),
    Spool(Spool),
}

/// Reads the beginning of `segments` from the store of `machine`, and blocks meanwhile. Returns the encoded
/// beginning, and the remainder if there is one.
pub(super) fn begin(
    reads: &Arc<ReadPath>,
    client: Client,
    machine: Arc<Machine>,
    segments: Vec<Segment>,
    pause: &dyn Fn(),
) -> Result<(Vec<Bytes>, Option<RangeRemainder>), StoreError> {
    let part_bytes = small_part_bytes(reads, &segments);
    let is_whole = segments.iter().map(Segment::len).sum::<usize>() <= WHOLE_PARTS * part_bytes;
    let mut segments = segments.into();
    let bytes = if is_whole { usize::MAX } else { part_bytes };
    let buffers = read_segments(&mut segments, bytes, bytes, pause)?;
    let remainder =
        (!segments.is_empty()).then(|| RangeRemainder::new(reads, client, machine, segments.into()));
    Ok((buffers, remainder))
}

/// The most bytes that [`begin`] reads if no record is longer than `longest_len`.
pub(super) fn beginning_bytes(reads: &ReadPath, longest_len: usize) -> usize {
    WHOLE_PARTS * longest_len.min(MAX_PART_BYTES).max(reads.admission().memory.min_part_bytes())
}

fn small_part_bytes(reads: &ReadPath, segments: &[Segment]) -> usize {
    let longest = segments.iter().map(|segment| segment.longest_len().min(MAX_PART_BYTES));
    longest.fold(reads.admission().memory.min_part_bytes(), usize::max)
}

/// Reads at least `wanted_bytes` from the front, in parts of up to `max_bytes`.
fn read_segments(
    segments: &mut VecDeque<Segment>,
    wanted_bytes: usize,
    max_bytes: usize,
    pause: &dyn Fn(),
) -> Result<Vec<Bytes>, StoreError> {
    let mut buffers = Vec::new();
    let mut bytes = 0;
    while bytes < wanted_bytes
        && let Some(segment) = segments.pop_front()
    {
        match segment {
            Segment::Encoded(encoded) => buffers.push(encoded),
            Segment::Events(mut reader) => {
                let before_len = reader.remaining_len;
                buffers.extend(reader.next_part(max_bytes, pause)?);
                bytes += before_len - reader.remaining_len;
                if reader.remaining_len > 0 {
                    segments.push_front(Segment::Events(reader));
                }
            }
            Segment::Records(mut reader, as_field) => {
                let part = reader.next_part_within(max_bytes, pause)?.unwrap_or_default();
                bytes += part.encoded_len();
                buffers.extend(as_field(part));
                if reader.remaining_len() > 0 {
                    segments.push_front(Segment::Records(reader, as_field));
                }
            }
        }
    }
    Ok(buffers)
}

impl RangeRemainder {
    /// Creates a remainder that covers all of `segments`, which read from `machine`'s store.
    pub(super) fn new(
        reads: &Arc<ReadPath>,
        client: Client,
        machine: Arc<Machine>,
        segments: Vec<Segment>,
    ) -> Self {
        let (part_bytes, large_part_bytes) = match &segments[..] {
            [Segment::Events(reader)] => (event_reader::SMALL_PART_BYTES, reader.large_part_bytes()),
            _ => (small_part_bytes(reads, &segments), reads.admission().memory.part_bytes()),
        };
        CodePath::ResponseInParts.taken();
        let source = Source::Store(machine, segments.into());
        RangeRemainder(Box::new(Cursor {
            reads: reads.clone(),
            client,
            source,
            part_bytes,
            large_part_bytes: Limit::ResponsePartBytes.cap(large_part_bytes),
            charge: None,
            is_of_write: false,
        }))
    }

    /// The size of the remaining records, in bytes.
    pub fn encoded_len(&self) -> usize {
        match &self.0.source {
            Source::Store(_, segments) => segments.iter().map(Segment::len).sum(),
            Source::Spool(spool) => spool.remaining_len(),
        }
    }

    /// The memory that this reader holds for the remaining records, in bytes.
    pub fn working_bytes(&self) -> usize {
        match &self.0.source {
            Source::Store(_, segments) => segments.iter().map(Segment::buffered_len).sum(),
            Source::Spool(_) => 0,
        }
    }

    /// Marks the response as that of a write, which cannot be requested again.
    pub(super) fn of_write(mut self) -> Self {
        self.0.is_of_write = true;
        self
    }

    /// Whether a compaction, or the removal of a replaced engine, waits for this reader.
    pub(super) fn holds_back_cleanup(&self) -> bool {
        let Source::Store(machine, segments) = &self.0.source else { return false };
        segments.iter().any(Segment::holds_back_compaction) || !Arc::ptr_eq(&self.0.reads.machine(), machine)
    }

    /// Reads at least `wanted_bytes`, in parts of up to `max_bytes`. Returns them, and what remains.
    pub(super) async fn read(
        self,
        wanted_bytes: usize,
        max_bytes: usize,
    ) -> Result<(Vec<Bytes>, Self), Error> {
        self.in_background(move |cursor, pause| match &mut cursor.source {
            Source::Store(_, segments) => read_segments(segments, wanted_bytes, max_bytes, pause)
                .map_err(|error| cursor.reads.read_failed(error)),
            Source::Spool(spool) => Ok(vec![spool.read(wanted_bytes).map_err(spool_failed)?]),
        })
        .await
    }

    /// Writes the remaining records to a spool file, which unpins their revision. Nothing changes if the disk
    /// has no room.
    pub(super) async fn spool(self) -> Result<Self, Error> {
        let len = self.encoded_len();
        let spooled = self.in_background(move |cursor, pause| {
            let Cursor { reads, part_bytes, source: Source::Store(_, segments), .. } = cursor else { return Ok(()) };
            let dir = reads.spool_dir();
            let mut spool = match Spool::create(&dir, len, &reads.admission().spooled_bytes) {
                Ok(spool) => spool,
                Err(error) => {
                    tracing::warn!(%error, bytes = len, "cannot spool a response; compactions wait for its client");
                    return Ok(());
                }
            };
            while !segments.is_empty() {
                let part = read_segments(segments, *part_bytes, WHOLE_PARTS * MAX_PART_BYTES, pause);
                spool.write(&part.map_err(|error| reads.read_failed(error))?).map_err(spool_failed)?;
            }
            CodePath::ResponseSpooled.taken();
            cursor.source = Source::Spool(spool);
            Ok(())
        });
        Ok(spooled.await?.1)
    }

    async fn in_background<T: Send + 'static>(
        mut self,
        work: impl FnOnce(&mut Cursor, &dyn Fn()) -> Result<T, Error> + Send + 'static,
    ) -> Result<(T, Self), Error> {
        let reads = self.0.reads.clone();
        let client = self.0.client.clone();
        let work = move |_: &_, pause: &dyn Fn()| Ok(work(&mut self.0, pause).map(|done| (done, self)));
        read::in_background(&reads, &client, work).await?
    }
}

fn spool_failed(error: std::io::Error) -> Error {
    tracing::warn!(%error, "the spool file of a response failed");
    Error::Timeout
}

// A file without a name that holds the rest of a response, so that a slow client delays no compaction.

/// A spool file, written completely before it is read.
pub(super) struct Spool {
    file: internal::Spool,
    len: usize,
    all_bytes: Arc<AtomicU64>,
}

impl Spool {
    /// A spool for `len` bytes in `dir`. `all_bytes` counts all spools, which take at most half of the free
    /// space.
    ///
    /// # Errors
    /// When there is no room for it, or it cannot be created.
    pub(super) fn create(dir: &Path, len: usize, all_bytes: &Arc<AtomicU64>) -> io::Result<Self> {
        let file = internal::Spool::create_in(dir)?;
        let others_bytes = all_bytes.fetch_add(len as u64, Ordering::Relaxed);
        let spool = Spool { file, len, all_bytes: all_bytes.clone() };
        spool.file.check_room(others_bytes + 2 * len as u64)?;
        Ok(spool)
    }

    pub(super) fn write(&mut self, buffers: &[Bytes]) -> io::Result<()> {
        buffers.iter().try_for_each(|buffer| self.file.write_all(buffer))
    }

    pub(super) fn remaining_len(&self) -> usize {
        self.file.unread_bytes() as usize
    }

    pub(super) fn read(&mut self, max_len: usize) -> io::Result<Bytes> {
        let mut part = vec![0; self.remaining_len().min(max_len)];
        self.file.read_exact(&mut part)?;
        Ok(part.into())
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        self.all_bytes.fetch_sub(self.len as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spools_leave_half_of_the_free_space() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let all_bytes = Arc::default();
        let free_bytes = oxetcd_fs::free_bytes(dir.path()).expect("a file system with a size");
        let third = usize::try_from(free_bytes / 3).unwrap_or(usize::MAX);
        let create = |len| Spool::create(dir.path(), len, &all_bytes);
        assert!(create(2 * third).is_err_and(|error| error.kind() == io::ErrorKind::StorageFull));
        let mut spool = create(5)?;
        spool.write(&["ab".into(), "cde".into()])?;
        assert_eq!([spool.read(3)?, spool.read(3)?], ["abc", "de"]);
        assert_eq!(std::fs::read_dir(dir.path())?.count(), 0);
        drop(spool);
        assert_eq!(all_bytes.load(Ordering::Relaxed), 0);
        Ok(())
    }
}

//! [`Encoded`], the response to a unary call, from its first byte to its last.
//!
//! Records are stored in wire format, so they reach the socket without being decoded. A short response is
//! complete when its handle returns. A large one is never in memory as a whole:
//!
//! 1. It is laid out as [`Segment`]s: the encoded fields, and between them readers of records at a pinned
//!    revision. gRPC needs a message's length first, which the readers know from the index.
//! 2. [`Encoded::begin`] reads the beginning. The other segments are the [`Remainder`].
//! 3. [`Remainder::send`] reads those part by part, as fast as the client takes them. Each part waits for its
//!    memory.
//! 4. If a compaction waits for the pin of a slow client, the rest is moved to a [`Spool`] file.

use super::{
    ReadPath,
    event_reader::{self, EventReader},
    read,
};
use crate::{Error, overload::Client, tasks};
use bytes::{BufMut, Bytes};
use futures::future::BoxFuture;
use oxetcd_admission::Reservation;
use oxetcd_api::etcdserverpb::{
    RangeResponse, ResponseHeader, ResponseOp, TxnResponse, response_op::Response,
};
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_machine::Machine;
use oxetcd_mvcc::{EncodedKvs, Error as StoreError, PageEnd, RangeReader, RangeResult};
use oxetcd_storage::internal;
use oxetcd_transport::server::{
    Charge,
    unary::{self, PREFIX_BYTES, Reply},
};
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len},
};
use std::{
    collections::VecDeque,
    io::{self, Read, Write},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::mpsc::{self, Sender},
    time::{Instant, timeout},
};

/// The lower bound of the size limit of a part of records.
const MIN_PART_BYTES: usize = 64 << 10;

/// A response up to this size is copied into one buffer, which costs less than another frame.
const SMALL_BYTES: usize = 16 << 10;
/// A response that fits into this many small parts is read in one go.
const WHOLE_PARTS: usize = 4;
/// Long records raise the size of a small part up to this.
const MAX_PART_BYTES: usize = 1 << 20;

/// A response that is not read for this long ends.
pub(super) const UNREAD_TIMEOUT: Duration = Duration::from_secs(600);
/// The shorter timeout for an unread response that holds back a compaction, because the disk has no room for
/// its spool file.
const UNSPOOLED_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a wait for the client is interrupted to check for a compaction.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Field number of `TxnResponse.responses`.
const RESPONSES: u32 = 3;
/// Field numbers in `ResponseOp`.
const RESPONSE_RANGE: u32 = 1;
const RESPONSE_DELETE_RANGE: u32 = 3;
const RESPONSE_TXN: u32 = 4;
/// Field number of `DeleteRangeResponse.prev_kvs`.
const PREV_KVS: u32 = 3;

/// The response to a unary call, as a gRPC message.
pub struct Encoded {
    /// The buffers that are in memory.
    pub reply: Reply,
    /// What follows them, if the response is too large to hold in memory.
    pub remainder: Option<Box<Remainder>>,
    /// For a write with deferred reads: the bytes that it holds without their records, and a future that
    /// builds the response again. A response that must wait for memory can therefore be dropped meanwhile.
    /// Compactions wait while the future exists.
    pub again: Option<(usize, BoxFuture<'static, Result<Encoded, Error>>)>,
}

impl Encoded {
    /// Encodes a message.
    pub fn of(message: &impl Message) -> Self {
        Encoded { reply: Reply::of(message), remainder: None, again: None }
    }

    /// The response to a range that was read as a whole.
    pub(super) fn of_range(
        reads: &ReadPath,
        RangeResult { revision, count, more, kvs }: RangeResult,
    ) -> Self {
        let head = RangeResponse { header: reads.header_at(revision), ..Default::default() };
        Encoded::frame(&head, kvs.into_chunks(), None, &RangeResponse { more, count, ..Default::default() })
    }

    /// The response that consists of `head` and `segments`, which read from the store of `machine`. Blocks
    /// while it reads their beginning.
    pub(super) fn begin(
        reads: &Arc<ReadPath>,
        client: Client,
        machine: Arc<Machine>,
        head: &impl Message,
        segments: Vec<Segment>,
        pause: &dyn Fn(),
    ) -> Result<Self, StoreError> {
        let part_bytes = small_part_bytes(reads, &segments);
        let is_whole = segments.iter().map(Segment::len).sum::<usize>() <= WHOLE_PARTS * part_bytes;
        let mut segments = segments.into();
        let bytes = if is_whole { usize::MAX } else { part_bytes };
        let buffers = read_segments(&mut segments, bytes, bytes, pause)?;
        let remainder =
            (!segments.is_empty()).then(|| Remainder::new(reads, client, machine, segments.into()));
        Ok(Encoded::frame(head, buffers, remainder, &()))
    }

    /// Concatenates its arguments behind gRPC's prefix. `tail` must be empty if there is a `remainder`.
    fn frame(
        head: &impl Message,
        buffers: Vec<Bytes>,
        remainder: Option<Box<Remainder>>,
        tail: &impl Message,
    ) -> Self {
        let head_len = head.encoded_len();
        let unread_len = remainder.as_deref().map_or(0, Remainder::encoded_len);
        let len = head_len + buffers.iter().map(Bytes::len).sum::<usize>() + unread_len + tail.encoded_len();
        let is_small = len <= SMALL_BYTES;
        let mut first = unary::begin(len, if is_small { len } else { head_len });
        let mut rest = VecDeque::new();
        // Encoding into a growable buffer cannot fail.
        let _ = head.encode(&mut first);
        if is_small {
            for buffer in &buffers {
                first.extend_from_slice(buffer);
            }
            let _ = tail.encode(&mut first);
        } else {
            rest = buffers.into();
            rest.extend(Some(Bytes::from(tail.encode_to_vec())).filter(|tail| !tail.is_empty()));
        }
        Encoded { reply: Reply { first: first.freeze(), rest, later: None }, remainder, again: None }
    }

    /// The length of the whole message, in bytes. It may exceed what gRPC's prefix can express.
    pub fn message_len(&self) -> usize {
        self.reply.buffered_bytes() - PREFIX_BYTES
            + self.remainder.as_deref().map_or(0, Remainder::encoded_len)
    }

    /// The memory that it holds now, in bytes.
    pub fn held_bytes(&self) -> usize {
        self.reply.buffered_bytes() + self.remainder.as_deref().map_or(0, Remainder::working_bytes)
    }

    /// Reads all of the response into a message, for a caller within the member.
    pub(super) async fn decode<M: Message + Default>(self, reads: &ReadPath) -> Result<M, Error> {
        let Reply { first, mut rest, .. } = self.reply;
        rest.push_front(first.slice(PREFIX_BYTES..));
        if let Some(remainder) = self.remainder {
            rest.extend(remainder.read(usize::MAX, usize::MAX).await?.0);
        }
        let message = M::decode(Bytes::from(rest.make_contiguous().concat()));
        message.map_err(|error| reads.read_failed(StoreError::Corrupt(error.to_string())))
    }
}

/// A section of an encoded response.
pub(super) enum Segment {
    Encoded(Bytes),
    /// Unread records, and the function that encodes each part of them as a repeated field.
    Records(Box<RangeReader>, fn(EncodedKvs) -> Vec<Bytes>),
    Events(Box<EventReader>),
}

impl Segment {
    fn len(&self) -> usize {
        match self {
            Segment::Encoded(bytes) => bytes.len(),
            Segment::Records(reader, _) => reader.remaining_len(),
            Segment::Events(reader) => reader.remaining_len,
        }
    }

    /// The memory that it holds, in bytes. The watch hub accounts for events.
    fn buffered_len(&self) -> usize {
        match self {
            Segment::Encoded(bytes) => bytes.len(),
            Segment::Records(reader, _) => reader.buffered_len(),
            Segment::Events(_) => 0,
        }
    }

    /// The most by which a part can exceed its limit, in bytes.
    fn longest_len(&self) -> usize {
        match self {
            Segment::Encoded(_) | Segment::Events(_) => 0,
            Segment::Records(reader, _) => reader.longest_len(),
        }
    }

    fn holds_back_compaction(&self) -> bool {
        match self {
            Segment::Encoded(_) => false,
            Segment::Records(reader, _) => reader.holds_back_compaction(),
            Segment::Events(reader) => reader.previous.holds_back_compaction(),
        }
    }
}

/// The fields of a range's response after its header.
pub(super) fn of_records(reader: RangeReader) -> Vec<Segment> {
    let PageEnd { count, more, .. } = reader.totals();
    let tail = RangeResponse { more, count, ..Default::default() };
    let records = Segment::Records(Box::new(reader), EncodedKvs::into_chunks);
    vec![records, Segment::Encoded(tail.encode_to_vec().into())]
}

/// The field `prev_kvs` of a deletion.
pub(super) fn of_previous(reader: RangeReader) -> Segment {
    Segment::Records(Box::new(reader), |part| {
        let mut records = part.records();
        let retag = |chunk: &Bytes| {
            let mut field = Vec::with_capacity(chunk.len());
            while field.len() < chunk.len()
                && let Some(record) = records.next()
            {
                begin_field(PREV_KVS, record.len(), &mut field);
                field.put(record);
            }
            field.into()
        };
        part.chunks().iter().map(retag).collect()
    })
}

/// One element of `TxnResponse.responses`.
pub(super) fn of_range(reader: RangeReader) -> Vec<Segment> {
    let header = Some(ResponseHeader { revision: reader.totals().revision, ..Default::default() });
    operation(RESPONSE_RANGE, &RangeResponse { header, ..Default::default() }, of_records(reader))
}

/// The field `TxnResponse.responses`. `readers` are those of
/// [`DeferredRanges::open`](oxetcd_mvcc::DeferredRanges::open).
pub(super) fn of_operations(
    operations: Vec<ResponseOp>,
    readers: &mut impl Iterator<Item = Option<RangeReader>>,
) -> Vec<Segment> {
    let segments = |done: ResponseOp| match (done.response, readers.next().flatten()) {
        (Some(Response::ResponseRange(_)), Some(reader)) => of_range(reader),
        (Some(Response::ResponseDeleteRange(delete)), Some(reader)) => {
            operation(RESPONSE_DELETE_RANGE, &delete, vec![of_previous(reader)])
        }
        (Some(Response::ResponseTxn(mut nested)), _) => {
            let rest = of_operations(std::mem::take(&mut nested.responses), readers);
            operation(RESPONSE_TXN, &nested, rest)
        }
        (response, _) => {
            let field = TxnResponse { responses: vec![ResponseOp { response }], ..Default::default() };
            vec![Segment::Encoded(field.encode_to_vec().into())]
        }
    };
    operations.into_iter().flat_map(segments).collect()
}

/// An operation whose response, in `field`, consists of `head` and `rest`.
fn operation(field: u32, head: &impl Message, mut rest: Vec<Segment>) -> Vec<Segment> {
    let len = head.encoded_len() + rest.iter().map(Segment::len).sum::<usize>();
    let mut first = Vec::new();
    begin_field(RESPONSES, key_len(field) + encoded_len_varint(len as u64) + len, &mut first);
    begin_field(field, len, &mut first);
    first.extend(head.encode_to_vec());
    rest.insert(0, Segment::Encoded(first.into()));
    rest
}

fn begin_field(field: u32, len: usize, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(len as u64, out);
}

/// The most bytes that [`Encoded::begin`] reads if no record is longer than `longest_len`.
pub(super) fn beginning_bytes(reads: &ReadPath, longest_len: usize) -> usize {
    WHOLE_PARTS * longest_len.min(MAX_PART_BYTES).max(reads.admission().memory.min_part_bytes())
}

fn small_part_bytes(reads: &ReadPath, segments: &[Segment]) -> usize {
    let longest = segments.iter().map(|segment| segment.longest_len().min(MAX_PART_BYTES));
    longest.fold(reads.admission().memory.min_part_bytes(), usize::max)
}

/// Reads at least `wanted_bytes` from the front, in parts of up to `max_bytes`, and the encoded fields that follow.
fn read_segments(
    segments: &mut VecDeque<Segment>,
    wanted_bytes: usize,
    max_bytes: usize,
    pause: &dyn Fn(),
) -> Result<Vec<Bytes>, StoreError> {
    let mut buffers = Vec::new();
    let mut bytes = 0;
    while let Some(segment) =
        segments.pop_front_if(|next| bytes < wanted_bytes || matches!(next, Segment::Encoded(_)))
    {
        match segment {
            Segment::Encoded(encoded) => buffers.extend((!encoded.is_empty()).then_some(encoded)),
            Segment::Events(mut reader) => {
                let before_len = reader.remaining_len;
                buffers.extend(reader.next_part(max_bytes, pause)?);
                bytes += before_len - reader.remaining_len;
                if reader.remaining_len > 0 {
                    segments.push_front(Segment::Events(reader));
                }
            }
            Segment::Records(mut reader, as_field) => {
                let max_bytes = max_bytes.max(Limit::ResponsePartBytes.cap(MIN_PART_BYTES));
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

/// The part of a response that has been measured, but not yet read.
pub struct Remainder {
    reads: Arc<ReadPath>,
    client: Client,
    source: Source,
    /// The size of a small part.
    part_bytes: usize,
    /// The size of a part while there is spare memory.
    large_part_bytes: usize,
}

enum Source {
    /// The remaining segments, and the state machine whose store they read.
    Store(Arc<Machine>, VecDeque<Segment>),
    Spool(Spool),
}

impl Remainder {
    /// Creates a remainder that covers all of `segments`, which read from `machine`'s store.
    pub(super) fn new(
        reads: &Arc<ReadPath>,
        client: Client,
        machine: Arc<Machine>,
        segments: Vec<Segment>,
    ) -> Box<Self> {
        let (part_bytes, large_part_bytes) = match &segments[..] {
            [Segment::Events(reader)] => (event_reader::SMALL_PART_BYTES, reader.large_part_bytes()),
            _ => (small_part_bytes(reads, &segments), reads.admission().memory.part_bytes()),
        };
        CodePath::ResponseInParts.taken();
        let large_part_bytes = Limit::ResponsePartBytes.cap(large_part_bytes);
        let source = Source::Store(machine, segments.into());
        Box::new(Remainder { reads: reads.clone(), client, source, part_bytes, large_part_bytes })
    }

    /// Reads the records as fast as the receiver takes them. An error ends the channel. Records count against
    /// `charge` from when they are read until they are sent. The response of a write cannot be requested
    /// again, so it is never ended for the sake of a compaction.
    pub fn send<E: Send + 'static>(
        self: Box<Self>,
        charge: Option<Charge>,
        is_of_write: bool,
        convert: fn(Error) -> E,
    ) -> mpsc::Receiver<Result<Vec<Bytes>, E>> {
        let (sender, receiver) = mpsc::channel(1);
        // Fills the channel, so that nothing more is read before the beginning has been sent.
        let _ = sender.try_send(Ok(Vec::new()));
        let held = charge.as_ref().map(|charge| charge.lock().account().charge(self.working_bytes()));
        let sending = Sending {
            sender: sender.clone(),
            ready: VecDeque::new(),
            charge,
            held,
            is_of_write,
            may_spool: true,
        };
        let failed = sender.clone();
        let work = async move {
            tokio::select! {
                () = sender.closed() => {}
                sent = sending.run(self) => drop(sender.send(sent.map_err(convert)).await),
            }
        };
        // A panic must send an error. Otherwise the receiver would take the closed channel for a complete
        // response.
        tasks::job("range", work, async move { drop(failed.send(Err(convert(Error::Panicked))).await) });
        receiver
    }

    /// The size of the remaining records, in bytes.
    fn encoded_len(&self) -> usize {
        match &self.source {
            Source::Store(_, segments) => segments.iter().map(Segment::len).sum(),
            Source::Spool(spool) => spool.remaining_len(),
        }
    }

    /// The memory that this reader holds for the remaining records, in bytes.
    fn working_bytes(&self) -> usize {
        match &self.source {
            Source::Store(_, segments) => segments.iter().map(Segment::buffered_len).sum(),
            Source::Spool(_) => 0,
        }
    }

    /// Whether a compaction, or the removal of a replaced engine, waits for this reader.
    fn holds_back_cleanup(&self) -> bool {
        let Source::Store(machine, segments) = &self.source else { return false };
        segments.iter().any(Segment::holds_back_compaction) || !Arc::ptr_eq(&self.reads.machine(), machine)
    }

    /// Reads at least `wanted_bytes`, in parts of up to `max_bytes`. Returns them, and what remains.
    async fn read(
        self: Box<Self>,
        wanted_bytes: usize,
        max_bytes: usize,
    ) -> Result<(Vec<Bytes>, Box<Self>), Error> {
        self.in_background(move |remainder, pause| match &mut remainder.source {
            Source::Store(_, segments) => read_segments(segments, wanted_bytes, max_bytes, pause)
                .map_err(|error| remainder.reads.read_failed(error)),
            Source::Spool(spool) => Ok(vec![spool.read(wanted_bytes).map_err(spool_failed)?]),
        })
        .await
    }

    /// Writes the remaining records to a spool file, which unpins their revision. Nothing changes if the disk
    /// has no room.
    async fn spool(self: Box<Self>) -> Result<Box<Self>, Error> {
        let len = self.encoded_len();
        let spooled = self.in_background(move |remainder, pause| {
            let Remainder { reads, part_bytes, source, .. } = remainder;
            let Source::Store(_, segments) = source else { return Ok(()) };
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
            *source = Source::Spool(spool);
            Ok(())
        });
        Ok(spooled.await?.1)
    }

    async fn in_background<T: Send + 'static>(
        mut self: Box<Self>,
        work: impl FnOnce(&mut Remainder, &dyn Fn()) -> Result<T, Error> + Send + 'static,
    ) -> Result<(T, Box<Self>), Error> {
        let reads = self.reads.clone();
        let client = self.client.clone();
        let work = move |_: &_, pause: &dyn Fn()| Ok(work(&mut self, pause).map(|done| (done, self)));
        read::in_background(&reads, &client, work).await?
    }
}

struct Sending<E> {
    sender: Sender<Result<Vec<Bytes>, E>>,
    /// Records that were read but not yet sent. They count against `charge`.
    ready: VecDeque<Bytes>,
    charge: Option<Charge>,
    /// The reservation for the remainder's working memory, such as the order of a sort.
    held: Option<Reservation>,
    is_of_write: bool,
    may_spool: bool,
}

impl<E> Sending<E> {
    /// Sends the remainder part by part. Returns the last buffers, for the caller to send.
    async fn run(mut self, mut remainder: Box<Remainder>) -> Result<Vec<Bytes>, Error> {
        while remainder.encoded_len() > 0 {
            remainder = self.wait_for_client(remainder).await?;
            if self.ready.is_empty() {
                remainder = self.read_part(remainder).await?;
            }
            let mut bytes = 0;
            let fits = |buffer: &&Bytes| {
                let had_room = bytes < remainder.part_bytes;
                bytes += buffer.len();
                had_room
            };
            let count = self.ready.iter().take_while(fits).count();
            // Sending fails only if the client has disconnected.
            let _ = self.sender.try_send(Ok(self.ready.drain(..count).collect()));
        }
        Ok(self.ready.into())
    }

    /// Waits until the channel has room.
    async fn wait_for_client(&mut self, mut remainder: Box<Remainder>) -> Result<Box<Remainder>, Error> {
        let began = Instant::now();
        while timeout(CHECK_INTERVAL, self.sender.reserve()).await.is_err() {
            if self.may_spool && remainder.holds_back_cleanup() {
                self.may_spool = false;
                remainder = remainder.spool().await?;
                if let Some(held) = &mut self.held {
                    held.resize(remainder.working_bytes());
                }
            }
            let is_in_the_way = !self.is_of_write && !self.may_spool && remainder.holds_back_cleanup();
            if began.elapsed() > if is_in_the_way { UNSPOOLED_TIMEOUT } else { UNREAD_TIMEOUT } {
                tracing::warn!(unread = ?began.elapsed(), "ended a response that its client did not read");
                return Err(Error::Timeout);
            }
        }
        Ok(remainder)
    }

    /// Reads a small part, or a larger one into spare memory: scattered records then take fewer passes over
    /// the engine.
    async fn read_part(&mut self, remainder: Box<Remainder>) -> Result<Box<Remainder>, Error> {
        let part_bytes = remainder.part_bytes;
        let mut max_bytes = remainder.large_part_bytes.min(remainder.encoded_len());
        let mut reserved = None;
        if let Some(held) = &mut self.held {
            let account = held.account().clone();
            let held_bytes = held.bytes();
            max_bytes = max_bytes.min(account.spare_bytes()).max(part_bytes);
            // A call must not wait for memory while it holds some that its client cannot free by reading. So
            // a small reservation is released before the wait, and a call with a large one overdraws the
            // budget instead of waiting.
            reserved = Some(if held_bytes < part_bytes {
                held.resize(0);
                account.wait(max_bytes, held_bytes).await
            } else {
                account.charge(max_bytes)
            });
        }
        let (buffers, remainder) = remainder.read(part_bytes, max_bytes).await?;
        if let Some(mut charge) = self.charge.as_ref().map(Charge::lock) {
            let bytes = charge.bytes() + buffers.iter().map(Bytes::len).sum::<usize>();
            charge.resize(bytes);
        }
        if let Some(held) = &mut self.held {
            held.resize(remainder.working_bytes());
        }
        drop(reserved);
        self.ready.extend(buffers);
        Ok(remainder)
    }
}

fn spool_failed(error: std::io::Error) -> Error {
    tracing::warn!(%error, "the spool file of a response failed");
    Error::Timeout
}

/// A file without a name that holds the rest of a response, so that a slow client delays no compaction. It is
/// written completely before it is read.
struct Spool {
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
    fn create(dir: &Path, len: usize, all_bytes: &Arc<AtomicU64>) -> io::Result<Self> {
        let file = internal::Spool::create_in(dir)?;
        let others_bytes = all_bytes.fetch_add(len as u64, Ordering::Relaxed);
        let spool = Spool { file, len, all_bytes: all_bytes.clone() };
        spool.file.check_room(others_bytes + 2 * len as u64)?;
        Ok(spool)
    }

    fn write(&mut self, buffers: &[Bytes]) -> io::Result<()> {
        buffers.iter().try_for_each(|buffer| self.file.write_all(buffer))
    }

    fn remaining_len(&self) -> usize {
        self.file.unread_bytes() as usize
    }

    fn read(&mut self, max_len: usize) -> io::Result<Bytes> {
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

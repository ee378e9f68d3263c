//! The queue of a client's responses, bounded in bytes, and their encoding.

use bytes::{BufMut, Bytes, BytesMut};
use futures::{StreamExt, stream::BoxStream};
use oxetcd_api::{etcdserverpb::WatchResponse, mvccpb::Event};
use oxetcd_transport::server::streaming::Outgoing;
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint},
};
use std::{
    sync::Arc,
    task::{Context, Poll},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

/// The capacity of the queue, in bytes. A larger response is queued alone.
const QUEUE_BYTES: usize = 128 << 10;
/// The memory overhead of a queued response, beyond its encoding.
const OVERHEAD_BYTES: usize = 512;
/// Values from this size on are not copied.
const LARGE_BYTES: usize = 16 << 10;

/// Field numbers of `WatchResponse`, `Event` and `KeyValue`.
mod field {
    pub(super) const EVENTS: u32 = 11;
    pub(super) const KV: u32 = 2;
    pub(super) const PREV_KV: u32 = 3;
    pub(super) const VALUE: u32 = 5;
}

/// The sending half of the queue.
#[derive(Clone)]
pub(super) struct Responses {
    queue: mpsc::UnboundedSender<Result<Box<Queued>, Status>>,
    room: Arc<Semaphore>,
}

impl Responses {
    pub(super) fn new() -> (Self, BoxStream<'static, Result<Queued, Status>>) {
        let (queue, queued) = mpsc::unbounded_channel();
        let responses = Responses { queue, room: Arc::new(Semaphore::new(QUEUE_BYTES)) };
        (responses, UnboundedReceiverStream::new(queued).map(|queued| queued.map(|boxed| *boxed)).boxed())
    }

    /// Waits for room. `false` when the client has disconnected, which also frees the queue.
    pub(super) async fn send(&self, mut response: WatchResponse) -> bool {
        if response.canceled {
            // The Go client of 3.5 panics on a refusal without a header.
            response.header.get_or_insert_default();
        }
        let Some(room) = self.reserve(response.encoded_len()).await else { return false };
        self.send_into(room, response)
    }

    /// Waits for room for a response of `length` bytes.
    pub(super) async fn reserve(&self, length: usize) -> Option<OwnedSemaphorePermit> {
        let cost = (length + OVERHEAD_BYTES).min(QUEUE_BYTES) as u32;
        self.room.clone().acquire_many_owned(cost).await.ok()
    }

    /// Queues a response at once. `false` when the client has disconnected.
    pub(super) fn send_into(&self, room: OwnedSemaphorePermit, response: WatchResponse) -> bool {
        let length = response.encoded_len();
        self.queue.send(Ok(Box::new(Queued { response, length, step: 0, _room: room }))).is_ok()
    }

    /// Waits until the queue is not full.
    pub(super) async fn has_room(&self) {
        drop(self.room.acquire().await);
    }

    /// Ends the stream after the queued responses.
    pub(super) fn fail(&self, status: Status) {
        // An error means that the client has disconnected.
        let _ = self.queue.send(Err(status));
    }

    /// Waits until the client has disconnected.
    pub(super) async fn closed(&self) {
        self.queue.closed().await;
    }
}

/// A response that is queued or being written.
pub(super) struct Queued {
    response: WatchResponse,
    length: usize,
    /// 0 for the fields before the events, and then two steps per event: its record, and its previous record.
    step: usize,
    _room: OwnedSemaphorePermit,
}

impl Outgoing for Queued {
    fn encoded_len(&self) -> usize {
        self.length
    }

    fn write_next(&mut self, out: &mut BytesMut) -> Option<Bytes> {
        self.step += 1;
        let Some(step) = self.step.checked_sub(2) else {
            let events = std::mem::take(&mut self.response.events);
            self.response.encode_raw(out);
            self.response.events = events;
            return None;
        };
        let event = self.response.events.get_mut(step / 2)?;
        let (number, mut record) = if step % 2 == 0 {
            put_length(field::EVENTS, event.encoded_len(), out);
            Event { r#type: event.r#type, ..Event::default() }.encode_raw(out);
            (field::KV, event.kv.take()?)
        } else {
            (field::PREV_KV, event.prev_kv.take()?)
        };
        put_length(number, record.encoded_len(), out);
        // Protobuf allows any order of fields, so a large value can come last.
        let large = (record.value.len() >= LARGE_BYTES).then(|| std::mem::take(&mut record.value));
        record.encode_raw(out);
        large.inspect(|value| put_length(field::VALUE, value.len(), out))
    }

    fn is_done(&self) -> bool {
        self.step > 2 * self.response.events.len()
    }

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }
}

fn put_length(number: u32, length: usize, out: &mut impl BufMut) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use oxetcd_api::mvccpb::KeyValue;

    #[tokio::test]
    async fn large_values_are_not_copied_and_fill_the_queue() {
        let record = |bytes| {
            Some(KeyValue { key: "k".into(), value: vec![7; bytes].into(), lease: 9, ..Default::default() })
        };
        let events = vec![
            Event { r#type: 0, kv: record(1 << 20), prev_kv: record(3) },
            Event { r#type: 1, kv: record(0), prev_kv: record(1 << 20) },
            Event::default(),
        ];
        let response = WatchResponse { watch_id: 4, events, ..Default::default() };
        let (responses, mut queue) = Responses::new();
        assert!(responses.send(response.clone()).await);
        assert_eq!(responses.send(WatchResponse::default()).now_or_never(), None);
        let mut queued = queue.next().await.expect("open").expect("a response");
        let mut out = BytesMut::new();
        let mut shared_bytes = 0;
        while !queued.is_done() {
            let shared = queued.write_next(&mut out).unwrap_or_default();
            shared_bytes += shared.len();
            out.put(shared);
        }
        assert_eq!((out.len(), shared_bytes), (queued.encoded_len(), 2 << 20));
        assert!(WatchResponse::decode(out.freeze()) == Ok(response));
        drop(queued);
        assert!(responses.send(WatchResponse::default()).await);
    }
}

//! The queue between calls and the writer: bounded in records and in bytes, and only the writer waits on it.
//!
//! A call does not wake the writer, which would cost more than all the rest; the writer polls. The queue
//! copies what a line needs from the request, because a reference would keep the connection's buffer from
//! being reused.

use super::{fields, http_call::HttpDetails};
use oxetcd_node::UserSlot;
use oxetcd_transport::server::Remote;
use parking_lot::{Condvar, Mutex};
use std::{
    borrow::Cow,
    ops::Range,
    time::{Duration, Instant, SystemTime},
};
use tonic::Code;

/// Queue capacity, in records and in bytes of their requests.
const RECORDS_MAX: usize = 1 << 16;
const BYTES_MAX: usize = 64 << 20;
/// Buffer capacity that is retained between batches.
const SPARE_BYTES_MAX: usize = 4 << 20;
/// The writer's polling interval.
const INTERVAL: Duration = Duration::from_millis(100);

/// A call that has ended.
pub(crate) struct Record {
    /// When the call ended.
    pub(crate) ended: SystemTime,
    /// The client's address.
    pub(crate) remote: Remote,
    /// The user, if the caller was identified.
    pub(crate) user: Option<UserSlot>,
    /// Path of the method.
    pub(crate) path: Cow<'static, str>,
    /// The status code.
    pub(crate) code: Code,
    /// How long it took.
    pub(crate) took: Duration,
    pub(crate) outcome: Outcome,
    pub(crate) http: Option<HttpDetails>,
}

/// The sizes of a call, and what its response says.
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) request_bytes: usize,
    pub(crate) response_bytes: usize,
    /// The revision in the response's header, or 0.
    pub(super) revision: i64,
    /// For a transaction, whether its comparisons held.
    pub(super) succeeded: Option<bool>,
}

impl Outcome {
    /// Reads the response of the method at `path`. Its `first` buffer holds all but its records.
    pub(crate) fn read_response(&mut self, path: &str, first: &[u8]) {
        const HEADER: u32 = 1;
        const REVISION: u32 = 3;
        const SUCCEEDED: u32 = 2;
        let response = first.get(oxetcd_transport::server::unary::PREFIX_BYTES..).unwrap_or_default();
        let header = fields::of(response).next().filter(|field| field.tag == HEADER);
        self.revision = header.map_or(0, |header| fields::number(header.bytes, REVISION).cast_signed());
        self.succeeded = path.ends_with("/Txn").then(|| fields::number(response, SUCCEEDED) != 0);
    }
}

/// The queue; see the module's header.
#[derive(Default)]
pub(super) struct Queue {
    waiting: Mutex<Waiting>,
    closed: Condvar,
}

#[derive(Default)]
struct Waiting {
    records: Records,
    is_closed: bool,
}

/// Records with their requests.
#[derive(Default)]
pub(super) struct Records {
    /// Each record, with its request's range in `requests`.
    records: Vec<(Record, Range<usize>)>,
    requests: Vec<u8>,
    /// The size of the paths and names of HTTP requests.
    http_bytes: usize,
}

impl Records {
    /// The number of records.
    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    /// Each record with its request.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Record, &[u8])> {
        self.records.iter().map(|(record, place)| (record, &self.requests[place.clone()]))
    }

    fn push(&mut self, record: Record, request: &[u8]) {
        if let Some(http) = &record.http {
            self.http_bytes +=
                record.path.len() + http.names.0.lock().iter().map(|(_, name)| name.len()).sum::<usize>();
        }
        let begin = self.requests.len();
        if record.path == "/etcdserverpb.KV/Put" {
            /// The field of a put's value, which is never logged.
            const VALUE: u32 = 2;
            let others = fields::of(request).filter(|field| field.tag != VALUE);
            for field in others {
                self.requests.extend_from_slice(field.whole);
            }
        } else {
            self.requests.extend_from_slice(request);
        }
        self.records.push((record, begin..self.requests.len()));
    }

    fn clear(&mut self) {
        self.http_bytes = 0;
        self.records.clear();
        self.requests.clear();
        self.requests.shrink_to(SPARE_BYTES_MAX);
    }
}

impl Queue {
    /// Adds a record with its encoded request, as far as it was kept. `false` if the queue is full.
    pub(super) fn push(&self, record: Record, request: &[u8]) -> bool {
        let records = &mut self.waiting.lock().records;
        let fits = records.len() < RECORDS_MAX
            && records.requests.len() + records.http_bytes + request.len() <= BYTES_MAX;
        if fits {
            records.push(record, request);
        }
        fits
    }

    /// Waits one interval, then swaps the queued records with `done`. `false` once the queue is closed and
    /// empty.
    pub(super) fn take(&self, done: &mut Records) -> bool {
        done.clear();
        let until = Instant::now() + INTERVAL;
        let mut waiting = self.waiting.lock();
        while !waiting.is_closed && !self.closed.wait_until(&mut waiting, until).timed_out() {}
        std::mem::swap(&mut waiting.records, done);
        done.len() > 0 || !waiting.is_closed
    }

    /// Makes the writer exit once everything is written.
    pub(super) fn close(&self) {
        self.waiting.lock().is_closed = true;
        self.closed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> Record {
        Record {
            ended: SystemTime::UNIX_EPOCH,
            remote: Remote::Unix,
            user: None,
            path: "/etcdserverpb.KV/Range".into(),
            code: Code::Ok,
            took: Duration::ZERO,
            outcome: Default::default(),
            http: None,
        }
    }

    #[test]
    fn full_queue_rejects_without_blocking() {
        let queue = Queue::default();
        let mut taken = Records::default();
        let large = vec![0; 1 << 20];
        assert!((0..64).all(|_| queue.push(record(), &large)));
        assert!(!queue.push(record(), &[0]), "64 MiB are all that may wait");
        assert!(queue.push(record(), &[]));
        queue.close();
        assert!(queue.take(&mut taken) && taken.len() == 65);
        assert!(!queue.take(&mut taken));
        assert_eq!((0..RECORDS_MAX + 5).filter(|_| queue.push(record(), &[])).count(), RECORDS_MAX);
    }

    #[test]
    fn queue_keeps_requests_but_strips_put_values() {
        let queue = Queue::default();
        let mut taken = Records::default();
        // Fields 1 and 2 of two bytes each.
        let request = [0x0a, 2, b'k', b'1', 0x12, 2, b'v', b'1'];
        queue.push(record(), &request);
        queue.push(Record { path: "/etcdserverpb.KV/Put".into(), ..record() }, &request);
        queue.close();
        assert!(queue.take(&mut taken));
        let requests: Vec<&[u8]> = taken.iter().map(|(_, request)| request).collect();
        assert_eq!(requests, [&request[..], &request[..4]]);
    }
}

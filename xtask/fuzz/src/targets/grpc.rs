//! The body of a gRPC call: framing, gzip, the request messages and their validation.
//!
//! The input is also read as a bare message, where a mutation need not keep the frame's length.

use crate::MemoryBound;
use crate::body::{finish, in_pieces};
use bytes::Bytes;
use oxetcd_api::{etcdserverpb as pb, internal::limits};
use oxetcd_mvcc::check;
use oxetcd_transport::server::unary;
use prost::Message;

/// The heap limit, for unframing by the size of the input and for decoding by that of the decompressed
/// message.
pub const MEMORY: MemoryBound = MemoryBound { factor: 512, constant_kib: 1024 };

const LIMIT_BYTES: usize = 64 << 10;

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    let message = MEMORY.check(input, unframe);
    MEMORY.check(message.as_deref().unwrap_or(input), requests)
}

fn unframe(input: &[u8]) -> Option<Bytes> {
    let read = |body| finish(unary::read(body, LIMIT_BYTES, None)).ok().map(|(message, _)| message);
    let plain = read(in_pieces(input, usize::MAX));
    assert_eq!(plain, read(in_pieces(input, 3)));
    let request = http::Request::new(in_pieces(input, 7));
    let inflated = read(oxetcd_transport::server::inflated(request, LIMIT_BYTES).into_body());
    assert!(plain.is_none() || plain == inflated);
    assert!(inflated.as_ref().is_none_or(|message| message.len() <= LIMIT_BYTES));
    inflated
}

fn requests(message: &[u8]) -> bool {
    // A log entry has a field for nearly every kind of request.
    decode::<pb::InternalRaftRequest>(message);
    decode::<pb::WatchRequest>(message);
    decode::<pb::MemberAddRequest>(message);
    let range =
        decode(message).is_some_and(|range| check::range(&range).and(check::range_stream(&range)).is_ok());
    let put = decode(message).is_some_and(|put| check::put(&put).is_ok());
    let delete = decode(message).is_some_and(|delete| check::delete_range(&delete).is_ok());
    let txn = decode(message).is_some_and(|txn| {
        let _ = (check::is_read_only(&txn), check::is_serializable(&txn));
        check::txn(&txn, 2 * limits::TXN_LEVELS).is_ok()
    });
    range || put || delete || txn
}

fn decode<T: Message + Default + PartialEq>(message: &[u8]) -> Option<T> {
    let request: T = unary::decode(Bytes::copy_from_slice(message)).ok()?;
    assert!(unary::decode::<T>(request.encode_to_vec().into()).is_ok_and(|again| again == request));
    Some(request)
}

//! Frames the responses of `Range`, `Txn` and `DeleteRange`: prefix, header, the records as they are stored,
//! then `more` and `count`. Nothing is decoded, and a large response is never copied.

use crate::{call::Encoded, status};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::RangeResponse;
use oxetcd_node::{EncodedRange, RangeRemainder};
use oxetcd_transport::server::unary::{self, Reply};
use prost::Message;
use std::collections::VecDeque;
use tonic::Status;

/// A response up to this size is copied into one buffer, which costs less than another frame.
const SMALL_BYTES: usize = 16 << 10;

/// Frames a range response. Fails if it exceeds gRPC's limit of 4 GiB.
pub(crate) fn encode_range(range: EncodedRange) -> Result<Encoded, Status> {
    let EncodedRange { header, kvs, remainder, more, count, .. } = range;
    let head = RangeResponse { header: Some(header), ..Default::default() };
    let tail = RangeResponse { more, count, ..Default::default() };
    frame(&head, kvs, remainder, &tail)
}

/// As [`encode_range`].
pub(crate) fn encode_parts<M: Message + 'static>(parts: oxetcd_node::Encoded<M>) -> Result<Encoded, Status> {
    let oxetcd_node::Encoded { head, rest, remainder, reread, .. } = parts;
    let mut encoded = frame(&head, rest, remainder, &())?;
    if let Some(reread) = reread {
        let held_bytes = reread.held_bytes();
        let again = async move {
            let (rest, remainder) = reread.run().await.map_err(status::of)?;
            frame(&head, rest, remainder, &())
        };
        encoded.again = Some((held_bytes, Box::pin(again)));
    }
    Ok(encoded)
}

fn frame(
    head: &impl Message,
    kvs: Vec<Bytes>,
    remainder: Option<RangeRemainder>,
    tail: &impl Message,
) -> Result<Encoded, Status> {
    let head_length = head.encoded_len();
    let tail_length = tail.encoded_len();
    let kvs_length =
        kvs.iter().map(Bytes::len).sum::<usize>() + remainder.as_ref().map_or(0, RangeRemainder::encoded_len);
    let length = head_length + kvs_length + tail_length;
    if u32::try_from(length).is_err() {
        return Err(Status::resource_exhausted(format!("grpc: message too large ({length} bytes)")));
    }
    let is_small = kvs.len() <= 1 && kvs_length <= SMALL_BYTES;
    let mut first = unary::begin(length, if is_small { length } else { head_length });
    // Encoding into a growable buffer cannot fail.
    let _ = head.encode(&mut first);
    if is_small {
        for chunk in &kvs {
            first.extend_from_slice(chunk);
        }
        let _ = tail.encode(&mut first);
        return Ok(Reply { first: first.freeze(), rest: VecDeque::new(), later: None }.into());
    }
    let mut rest = VecDeque::from(kvs);
    let tail = Bytes::from(tail.encode_to_vec());
    let later = remainder.map(|remainder| Box::new((remainder, tail.clone())));
    if later.is_none() && !tail.is_empty() {
        rest.push_back(tail);
    }
    Ok(Encoded { reply: Reply { first: first.freeze(), rest, later: None }, later, again: None })
}

//! Measures what decoding a request would allocate, without decoding it.
//!
//! An element of a list takes as little as two bytes on the wire, and more than a hundred once it is decoded. So
//! the limit on a message's length does not bound its memory. The elements are counted first.

use crate::etcdserverpb::RequestOp;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// A request may have one element for this many bytes of the longest message. Real operations are longer.
const BYTES_PER_ELEMENT: usize = 16;
/// Shorter messages are not measured, because even their decoded form is small.
const MEASURED_BYTES: usize = 1 << 10;
/// The field of a `RequestOp` that holds a nested transaction.
const NESTED_TXN: u32 = 4;

/// A request has more elements than any that a member accepts.
#[derive(Debug)]
pub struct TooManyElements;

/// The memory of the comparisons and operations of an encoded transaction, nested ones included, in bytes.
///
/// # Errors
/// When there are too many of them for a server that receives messages of up to `max_message_bytes`, or one list
/// is longer than `max_txn_ops`.
pub fn of_txn(
    message: &[u8],
    max_message_bytes: usize,
    max_txn_ops: usize,
) -> Result<usize, TooManyElements> {
    if message.len() < MEASURED_BYTES {
        return Ok(0);
    }
    let mut elements = 0;
    let mut unread = Vec::new();
    let mut next = Some(message);
    while let Some(txn) = next {
        // By field number: the comparisons, and the operations of each branch.
        let mut lengths = [0; 4];
        for (tag, element) in fields(txn) {
            if let Some(length) = lengths.get_mut(tag as usize) {
                *length += 1;
            }
            let is_operation = matches!(tag, 2 | 3);
            let nested = fields(element).take_while(|_| is_operation).filter(|(tag, _)| *tag == NESTED_TXN);
            let before = unread.len();
            unread.extend(nested.map(|(_, txn)| txn));
            // The lists of a nested transaction have spare capacity.
            elements += 1 + 3 * (unread.len() - before);
            if elements > max_message_bytes / BYTES_PER_ELEMENT
                || lengths.iter().any(|length| *length > max_txn_ops)
            {
                return Err(TooManyElements);
            }
        }
        next = unread.pop();
    }
    // A growing list doubles its capacity.
    Ok(2 * elements * size_of::<RequestOp>())
}

/// Whether a request of the gRPC `method` may be decoded only to describe it in a log. It may have been refused for
/// its many elements, and its description would then be many times its size.
pub fn is_describable(method: &str, message: &[u8]) -> bool {
    const LIMIT_BYTES: usize = 4096 * BYTES_PER_ELEMENT;
    match method.rsplit('/').next() {
        Some("Txn") => of_txn(message, LIMIT_BYTES, usize::MAX).is_ok(),
        Some("MemberAdd" | "MemberUpdate") => check(message, LIMIT_BYTES).is_ok(),
        _ => true,
    }
}

/// Checks a request whose lists are not nested, such as the URLs of a member.
///
/// # Errors
/// As [`of_txn`].
pub fn check(message: &[u8], max_message_bytes: usize) -> Result<(), TooManyElements> {
    let limit = max_message_bytes / BYTES_PER_ELEMENT;
    if message.len() > limit && fields(message).nth(limit).is_some() { Err(TooManyElements) } else { Ok(()) }
}

/// The length-delimited fields of a message, up to the first malformed one, at which decoding fails too.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !message.is_empty() {
            let (tag, wire) = decode_key(&mut message).ok()?;
            if wire == WireType::LengthDelimited {
                let length = decode_varint(&mut message).ok()?.try_into().ok()?;
                return Some((tag, message.split_off(..length)?));
            }
            skip_field(wire, tag, &mut message, DecodeContext::default()).ok()?;
        }
        None
    })
}

//! Frames of both peer streams, `message` and `msgapp`. How the bytes are split must make no difference.

use crate::MemoryBound;
use bytes::BytesMut;
use oxetcd_consensus::raftpb::Message;
use oxetcd_peer::{MessageDecoder, MsgAppDecoder, MsgAppEncoder, encode_message};

/// The heap limit. Two bytes encode an empty message, and the target holds two decoded copies.
pub const MEMORY: MemoryBound = MemoryBound { factor: 256, constant_kib: 256 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, |input| messages(input) | appends(input))
}

/// Feeds the input to one decoder at once and to another byte by byte, and visits the messages.
fn decode<D>(
    input: &[u8],
    new: fn() -> D,
    extend: fn(&mut D, &[u8]),
    next: fn(&mut D) -> Result<Option<Message>, oxetcd_peer::CodecError>,
    mut visit: impl FnMut(Message),
) -> bool {
    let mut whole = new();
    let mut split = new();
    let mut accepted = false;
    extend(&mut whole, input);
    for byte in input {
        extend(&mut split, &[*byte]);
        let Some(result) = next(&mut split).transpose() else { continue };
        assert_eq!(next(&mut whole).ok().flatten().as_ref(), result.as_ref().ok());
        let Ok(message) = result else { return false };
        visit(message);
        accepted = true;
    }
    assert!(matches!(next(&mut whole), Ok(None)));
    accepted
}

fn messages(input: &[u8]) -> bool {
    decode(input, MessageDecoder::default, MessageDecoder::extend, MessageDecoder::next_message, |message| {
        let mut frame = BytesMut::new();
        let mut decoder = MessageDecoder::default();
        encode_message(&message, &mut frame);
        decoder.extend(&frame);
        assert_eq!(decoder.next_message().ok().flatten(), Some(message));
    })
}

fn appends(input: &[u8]) -> bool {
    let new = || MsgAppDecoder::new(1, 2);
    let mut encoder = MsgAppEncoder::default();
    let mut decoder = new();
    decode(input, new, MsgAppDecoder::extend, MsgAppDecoder::next_message, |message| {
        let mut frame = BytesMut::new();
        encoder.encode(&message, &mut frame);
        decoder.extend(&frame);
        let again = decoder.next_message().ok().flatten().expect("an encoded frame can be decoded");
        // Short frames omit the envelope, and a link heartbeat is a single byte.
        assert!(frame.len() == 1 || (again.commit(), &again.entries) == (message.commit(), &message.entries));
    })
}

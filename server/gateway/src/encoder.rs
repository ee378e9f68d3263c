//! Translates a protobuf message to JSON while its bytes arrive, without building the message.
//!
//! It supports the field types of etcd's responses, and relies on the elements of a repeated field being
//! adjacent.

use base64::{Engine, engine::general_purpose::STANDARD};
use prost::encoding::decode_varint;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use std::fmt::Write;

const VARINT: u64 = 0;
const LENGTH_DELIMITED: u64 = 2;
/// The longest encoding of a field's tag and its length or value.
const MAX_HEAD_BYTES: usize = 20;

/// The bytes are not a message that the encoder can translate.
#[derive(Debug, thiserror::Error)]
pub(super) enum EncodeError {
    #[error("a response is not valid protobuf")]
    Malformed,
    #[error("field {0} of a response has a type that the gateway does not support")]
    Unsupported(u64),
}

/// Why [`Encoder::write`] returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The message is complete.
    Done,
    /// The output has reached its limit.
    Full,
    /// The rest of the input is too short for the next step.
    NeedsInput,
}

/// A message whose closing brace is not written yet.
struct Open {
    kind: MessageDescriptor,
    end: usize,
    /// The last field that was written.
    last: Option<FieldDescriptor>,
}

/// The state of one message's translation.
pub(super) struct Encoder {
    open: Vec<Open>,
    /// The input consumed so far.
    position: usize,
    /// The end of the bytes field that is being written.
    bytes_end: Option<usize>,
}

impl Encoder {
    /// Begins a message of `length` bytes.
    pub(super) fn begin(kind: MessageDescriptor, length: usize, out: &mut String) -> Self {
        out.push('{');
        Encoder { open: vec![Open { kind, end: length, last: None }], position: 0, bytes_end: None }
    }

    /// Estimates the size of the whole JSON from the `written_bytes` that the input so far has produced.
    pub(super) fn estimate_bytes(&self, written_bytes: usize) -> usize {
        let length = self.open.first().map_or(self.position, |message| message.end);
        (written_bytes as f64 / self.position.max(1) as f64 * length as f64) as usize
    }

    /// Consumes input until `out` has about `limit_bytes`.
    pub(super) fn write(
        &mut self,
        input: &mut &[u8],
        out: &mut String,
        limit_bytes: usize,
    ) -> Result<Stop, EncodeError> {
        while let Some(open) = self.open.last() {
            let before = input.len();
            if self.bytes_end.is_none() && open.end == self.position {
                out.push_str(if open.last.as_ref().is_some_and(FieldDescriptor::is_list) {
                    "]}"
                } else {
                    "}"
                });
                self.open.pop();
                continue;
            }
            if out.len() >= limit_bytes {
                return Ok(Stop::Full);
            }
            match self.bytes_end {
                Some(end) => self.bytes(end - self.position, input, out, limit_bytes),
                None => self.field(input, out)?,
            }
            if input.len() == before {
                return Ok(Stop::NeedsInput);
            }
            self.position += before - input.len();
        }
        Ok(Stop::Done)
    }

    /// Writes part of a bytes field, of which `left` remain. Only its last part may be padded.
    fn bytes(&mut self, left: usize, input: &mut &[u8], out: &mut String, limit_bytes: usize) {
        let part = input.len().min((limit_bytes - out.len()).div_ceil(4) * 3);
        let (now, rest) = input.split_at(if part >= left { left } else { part - part % 3 });
        STANDARD.encode_string(now, out);
        if now.len() == left {
            out.push('"');
            self.bytes_end = None;
        }
        *input = rest;
    }

    /// Writes or begins the next field. It consumes nothing if the input is too short.
    fn field(&mut self, input: &mut &[u8], out: &mut String) -> Result<(), EncodeError> {
        let mut rest = *input;
        let (Ok(tag), Ok(value)) = (decode_varint(&mut rest), decode_varint(&mut rest)) else {
            return if input.len() < MAX_HEAD_BYTES { Ok(()) } else { Err(EncodeError::Malformed) };
        };
        let number = tag >> 3;
        let wire_type = tag & 7;
        let length = match wire_type {
            VARINT => 0,
            LENGTH_DELIMITED => usize::try_from(value).map_err(|_| EncodeError::Malformed)?,
            _ => return Err(EncodeError::Unsupported(number)),
        };
        let end = (self.position + input.len() - rest.len()).saturating_add(length);
        let open = self.open.last_mut().filter(|open| end <= open.end).ok_or(EncodeError::Malformed)?;
        let field = u32::try_from(number).ok().and_then(|number| open.kind.get_field(number));
        // Unknown fields and zero values are omitted.
        let Some(field) = field.filter(|field| value != 0 || field.is_list() || field.supports_presence())
        else {
            *input = rest.get(length..).unwrap_or(input);
            return Ok(());
        };
        match (field.kind(), wire_type) {
            (Kind::Message(kind), LENGTH_DELIMITED) => {
                open.name(field, out);
                out.push('{');
                self.open.push(Open { kind, end, last: None });
            }
            (Kind::Bytes, LENGTH_DELIMITED) => {
                open.name(field, out);
                out.push_str(if length == 0 { "\"\"" } else { "\"" });
                self.bytes_end = (length > 0).then_some(end);
            }
            (Kind::String, LENGTH_DELIMITED) => {
                let Some((text, after)) = rest.split_at_checked(length) else { return Ok(()) };
                open.name(field, out);
                let text = std::str::from_utf8(text).ok().and_then(|text| serde_json::to_string(text).ok());
                out.push_str(&text.ok_or(EncodeError::Malformed)?);
                rest = after;
            }
            (kind, VARINT) => {
                open.name(field, out);
                scalar(&kind, value, out).ok_or(EncodeError::Unsupported(number))?;
            }
            _ => return Err(EncodeError::Unsupported(number)),
        }
        *input = rest;
        Ok(())
    }
}

impl Open {
    /// Writes what precedes a value of `field`.
    fn name(&mut self, field: FieldDescriptor, out: &mut String) {
        match &self.last {
            Some(last) if last.is_list() && last.number() == field.number() => return out.push(','),
            Some(last) => out.push_str(if last.is_list() { "],\"" } else { ",\"" }),
            None => out.push('"'),
        }
        out.push_str(field.name());
        out.push_str(if field.is_list() { "\":[" } else { "\":" });
        self.last = Some(field);
    }
}

/// Writes a varint; `None` if `kind` is not one.
fn scalar(kind: &Kind, value: u64, out: &mut String) -> Option<()> {
    let written = match kind {
        Kind::Bool => write!(out, "{}", value != 0),
        Kind::Int32 => write!(out, "{}", value as i32),
        Kind::Uint32 => write!(out, "{}", value as u32),
        Kind::Int64 => write!(out, "\"{}\"", value as i64),
        Kind::Uint64 => write!(out, "\"{value}\""),
        Kind::Enum(names) => match names.get_value(value as i32) {
            Some(known) => write!(out, "\"{}\"", known.name()),
            None => write!(out, "{}", value as i32),
        },
        _ => return None,
    };
    written.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::TestRng};
    use prost::Message;
    use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions, Value};

    fn random_value(kind: Kind, depth: usize, random: &mut TestRng) -> Value {
        let number = [0, 1, u64::MAX, random.next_u64()][random.next_u32() as usize % 4];
        match kind {
            Kind::Bool => Value::Bool(number != 0),
            Kind::Int32 => Value::I32(number as i32),
            Kind::Uint32 => Value::U32(number as u32),
            Kind::Int64 => Value::I64(number as i64),
            Kind::Uint64 => Value::U64(number),
            Kind::Enum(_) => Value::EnumNumber(number as i32),
            Kind::String => Value::String("ä\"\n<".repeat(number as usize % 9)),
            Kind::Bytes => Value::Bytes((0..number % 200).map(|at| (at * 7) as u8).collect()),
            Kind::Message(kind) => Value::Message(random_message(&kind, depth + 1, random)),
            other => panic!("the encoder does not support {other:?}"),
        }
    }

    fn random_message(kind: &MessageDescriptor, depth: usize, random: &mut TestRng) -> DynamicMessage {
        let mut message = DynamicMessage::new(kind.clone());
        for field in kind.fields().filter(|_| depth < 5) {
            let count = random.next_u32() % 4;
            let mut values: Vec<_> = (0..count).map(|_| random_value(field.kind(), depth, random)).collect();
            match field.is_list() {
                true => message.set_field(&field, Value::List(values)),
                false => {
                    if let Some(value) = values.pop() {
                        message.set_field(&field, value);
                    }
                }
            }
        }
        message
    }

    /// Feeds `step` more bytes whenever the encoder asks for them.
    fn in_pieces(kind: MessageDescriptor, wire: &[u8], step: usize, limit_bytes: usize) -> String {
        let mut all = String::new();
        let mut from = 0;
        let mut to = 0;
        let mut encoder = Encoder::begin(kind, wire.len(), &mut all);
        loop {
            let mut input = &wire[from..to];
            let mut piece = String::new();
            let stop = encoder.write(&mut input, &mut piece, limit_bytes).expect("a valid message");
            assert!(piece.len() < limit_bytes + 128, "{piece}");
            all += &piece;
            from = to - input.len();
            match stop {
                Stop::Done => return all,
                Stop::Full => {}
                Stop::NeedsInput => {
                    assert!(to < wire.len(), "it has all the input");
                    to = wire.len().min(to + step);
                }
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn every_response_is_written_as_prost_reflect_writes_it(
            mut random in Just(()).prop_perturb(|(), random| random),
            step in 1usize..50,
            limit_bytes in 1usize..100,
        ) {
            let pool = DescriptorPool::decode(oxetcd_api::DESCRIPTORS).expect("valid descriptors");
            for service in pool.services().filter(|service| !service.full_name().starts_with("grpc.")) {
                for method in service.methods() {
                    let message = random_message(&method.output(), 0, &mut random);
                    let mut expected = serde_json::Serializer::new(Vec::new());
                    let options = SerializeOptions::new().use_proto_field_name(true);
                    message.serialize_with_options(&mut expected, &options).expect("a valid message");
                    let written = in_pieces(method.output(), &message.encode_to_vec(), step, limit_bytes);
                    prop_assert_eq!(written, String::from_utf8(expected.into_inner()).expect("JSON"));
                }
            }
        }
    }
}

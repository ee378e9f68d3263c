//! Decodes log entries whose strings are not UTF-8.
//!
//! etcd 3.6 and older log any bytes in a `string` field, also for requests that then fail. prost refuses such
//! a message, and an entry that cannot be decoded stops the member at every start. So after a failure the
//! strings are converted, and the message is decoded again:
//!
//! * Names and passwords of users and roles are escaped without loss (see [`oxetcd_auth::internal::name`]).
//! * etcd stores v2 keys, v2 values and members as JSON, which replaces invalid bytes. So does this module.

use bytes::Bytes;
use oxetcd_api::etcdserverpb::{InternalRaftRequest, Request};
use oxetcd_gotext::utf8::replace_invalid;
use prost::{
    DecodeError, Message,
    encoding::{self, DecodeContext, WireType},
};

/// Maps the number and content of a length-delimited field to its new content; `None` keeps the field.
type Convert<'a> = &'a dyn Fn(u32, &[u8]) -> Option<Vec<u8>>;

/// Decodes a v3 request.
pub(crate) fn decode_request(data: &Bytes) -> Result<InternalRaftRequest, DecodeError> {
    const MEMBER_ATTR_SET: u32 = 1301;
    const ATTRIBUTES: u32 = 2;
    decode(data, &|number, message| {
        if number == MEMBER_ATTR_SET {
            let attributes = |message: &[u8]| rewrite(message, &|_, text| Some(replace_invalid(text).into()));
            return rewrite(message, &|number, field| attributes(field).filter(|_| number == ATTRIBUTES));
        }
        let strings = string_fields(number)?;
        let escaped = |text: &[u8]| oxetcd_auth::internal::name::from_bytes(text).into_owned().into();
        rewrite(message, &|number, text| strings.contains(&number).then(|| escaped(text)))
    })
}

/// The numbers of the `string` fields in the message that is field `number` of `InternalRaftRequest`.
fn string_fields(number: u32) -> Option<&'static [u32]> {
    match number {
        // The header, and `downgrade_info_set`.
        100 | 1302 => Some(&[2]),
        // `authenticate`, and changes of users: all their length-delimited fields are strings, but for the
        // options.
        1012 | 1101..=1105 => Some(&[1, 2, 3]),
        1100 => Some(&[1, 2, 4]),
        // Role requests and version requests. Only field 1 is a string: the keys in role requests are
        // `bytes`.
        1200..=1204 | 1300 | 9900 => Some(&[1]),
        _ => None,
    }
}

/// Decodes a v2 request, all of whose length-delimited fields are strings.
pub(crate) fn decode_v2_request(data: &Bytes) -> Result<Request, DecodeError> {
    decode(data, &|_, text| Some(replace_invalid(text).into()))
}

fn decode<M: Message + Default>(data: &Bytes, convert: Convert<'_>) -> Result<M, DecodeError> {
    M::decode(data.clone()).or_else(|error| M::decode(Bytes::from(rewrite(data, convert).ok_or(error)?)))
}

/// A copy of an encoded message with some fields converted; `None` if it is malformed.
fn rewrite(mut rest: &[u8], convert: Convert<'_>) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(rest.len());
    while !rest.is_empty() {
        let field = rest;
        let (number, wire_type) = encoding::decode_key(&mut rest).ok()?;
        let mut content = rest;
        encoding::skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
        let converted = match wire_type {
            WireType::LengthDelimited => {
                let length = usize::try_from(encoding::decode_varint(&mut content).ok()?).ok()?;
                convert(number, content.get(..length)?)
            }
            _ => None,
        };
        match converted {
            Some(converted) => encoding::bytes::encode(number, &converted, &mut out),
            None => out.extend_from_slice(&field[..field.len() - rest.len()]),
        }
    }
    Some(out)
}

//! Gives response headers and trailers the form that etcd's have, whichever handler made them.
//!
//! Some clients do not use a full gRPC library. They compare `grpc-message` with etcd's error texts without
//! decoding it.

use http::{
    HeaderMap, HeaderValue,
    header::{CONTENT_TYPE, DATE},
};
use std::time::SystemTime;
use tonic::Status;

const GRPC: &str = "application/grpc";
const GRPC_WITH_CODEC: &str = "application/grpc+proto";

/// Whether a request names its codec in its content type. grpc-go repeats that name in the response.
pub(super) fn names_codec(request: &HeaderMap) -> bool {
    request.get(CONTENT_TYPE).is_some_and(|kind| kind == GRPC_WITH_CODEC)
}

/// Completes the headers of a response. As in etcd, only those that are not gRPC get a `Date`.
pub(super) fn complete_headers(headers: &mut HeaderMap, names_codec: bool) {
    match headers.get_mut(CONTENT_TYPE).filter(|kind| *kind == GRPC || *kind == GRPC_WITH_CODEC) {
        Some(kind) => {
            if names_codec {
                *kind = const { HeaderValue::from_static(GRPC_WITH_CODEC) };
            }
            complete_status(headers);
        }
        None => {
            if let Ok(date) = httpdate::fmt_http_date(SystemTime::now()).try_into() {
                headers.entry(DATE).or_insert(date);
            }
        }
    }
}

/// Writes the message of a gRPC status, if `fields` have one, as grpc-go does: always, and with few escapes.
pub(super) fn complete_status(fields: &mut HeaderMap) {
    if !fields.contains_key(Status::GRPC_STATUS) {
        return;
    }
    let message = fields.entry(Status::GRPC_MESSAGE).or_insert(const { HeaderValue::from_static("") });
    if message.as_bytes().contains(&b'%')
        && let Ok(plain) = HeaderValue::from_bytes(&without_needless_escapes(message.as_bytes()))
    {
        *message = plain;
    }
}

/// Decodes the escapes of printable ASCII, such as the `%20` that tonic writes for each space. A percent sign
/// stays escaped, and so does a space at either end, where HTTP/2 forbids it.
fn without_needless_escapes(mut encoded: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(encoded.len());
    while let [first, rest @ ..] = encoded {
        let is_at_edge = out.is_empty() || encoded.len() == 3;
        let is_plain =
            |byte: &u8| if *byte == b' ' { !is_at_edge } else { byte.is_ascii_graphic() && *byte != b'%' };
        let plain = leading_escape(encoded).filter(is_plain);
        out.push(plain.unwrap_or(*first));
        encoded = if plain.is_some() { &encoded[3..] } else { rest };
    }
    out
}

/// The byte for which the escape at the start of `text` stands.
fn leading_escape(text: &[u8]) -> Option<u8> {
    let digits = text.strip_prefix(b"%")?.get(..2)?;
    u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_messages_escape_only_what_they_must() {
        for (message, expected) in [
            ("", ""),
            ("etcdserver: \"a\" <b> {c} #?`", "etcdserver: \"a\" <b> {c} #?`"),
            ("%20 of 100%", "%2520 of 100%25"),
            (" \u{fc}\n\u{7f} ", "%20%C3%BC%0A%7F%20"),
        ] {
            let mut fields = HeaderMap::new();
            Status::unknown(message).add_header(&mut fields).expect("a valid status");
            complete_status(&mut fields);
            assert_eq!(fields[Status::GRPC_MESSAGE], expected);
            assert_eq!(Status::from_header_map(&fields).expect("a status").message(), message);
        }
    }
}

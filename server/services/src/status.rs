//! Converts the member's errors to gRPC statuses, and gives tonic's own errors the text that grpc-go uses.

use oxetcd_node::{Error, ErrorKind};
use oxetcd_transport::server::message_too_large;
use tonic::{Code, Status, body::Body};

/// The status that etcd sends for this error.
pub(crate) fn of(error: Error) -> Status {
    Status::new(code_of(error.kind()), error.to_string())
}

pub(crate) fn code_of(kind: ErrorKind) -> Code {
    // The kinds have the numbers of gRPC's codes.
    Code::from(kind as i32)
}

/// An error that ends a call.
pub(crate) trait IntoStatus {
    fn into_status(self) -> Status;
}

impl IntoStatus for Error {
    fn into_status(self) -> Status {
        of(self)
    }
}

impl IntoStatus for Status {
    fn into_status(self) -> Status {
        self
    }
}

/// Replaces tonic's status for an oversized message by grpc-go's.
pub(crate) fn as_grpc_go(response: http::Response<Body>) -> http::Response<Body> {
    if !response.headers().contains_key(Status::GRPC_STATUS) {
        return response;
    }
    let status = Status::from_header_map(response.headers());
    match status.as_ref().and_then(|status| size_and_limit(status.message())) {
        Some((length, limit)) => message_too_large(length, limit).into_http(),
        None => response,
    }
}

/// Parses the size and the limit from tonic's error message, the only place where it reports them.
fn size_and_limit(message: &str) -> Option<(usize, usize)> {
    let rest = message.strip_prefix("Error, decoded message length too large: found ")?;
    let (length, rest) = rest.split_once(" bytes, the limit is: ")?;
    Some((length.parse().ok()?, rest.strip_suffix(" bytes")?.parse().ok()?))
}

/// Whether a receive error only means that the client has disconnected.
pub(crate) fn is_disconnect(status: &Status) -> bool {
    matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded | Code::Unavailable | Code::Unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_messages_are_rejected_as_grpc_go_does() {
        let tonic = "Error, decoded message length too large: found 9 bytes, the limit is: 7 bytes";
        let response = as_grpc_go(Status::out_of_range(tonic).into_http());
        let status = Status::from_header_map(response.headers());
        let status = status.map(|status| (status.code(), status.message().to_owned()));
        let wanted = "grpc: received message larger than max (9 vs. 7)".to_owned();
        assert_eq!(status, Some((Code::ResourceExhausted, wanted)));
    }
}

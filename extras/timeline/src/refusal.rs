//! The response of both routes to a call that the member refuses.

use http::StatusCode;
use oxetcd_node::{Error, ErrorKind};
use oxetcd_transport::server::Text;

pub(crate) fn refusal(error: &Error) -> Text {
    let status = match error {
        Error::Auth(_) => StatusCode::UNAUTHORIZED,
        _ if error.kind() == ErrorKind::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    Text::error(status, error.to_string())
}

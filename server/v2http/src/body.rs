//! Bodies of requests, up to a limit.

use hyper::body::Incoming;
pub(super) use oxetcd_transport::server::BodyError;
use oxetcd_transport::server::{Account, Charge, read_body};
use tonic::body::Body;

/// Body size limit, the same as for Go's forms.
const LIMIT_BYTES: usize = 10 << 20;
/// The copies of a value that exist at once: the body, its text, the form, the log entry, and two in the response.
const COPIES: usize = 6;

/// The result of reading a request body.
pub(super) type Received = Result<bytes::Bytes, BodyError>;

/// Reads a whole body, when `account` has the memory for it. Keep the charge until the request is answered.
pub(super) async fn read(body: Incoming, account: Option<&Account>) -> (Received, Option<Charge>) {
    match read_body(Body::new(body), LIMIT_BYTES, COPIES, account).await {
        Ok((body, charge)) => (Ok(body), charge),
        Err(error) => (Err(error), None),
    }
}

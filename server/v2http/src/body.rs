//! Bodies of requests and responses, and the memory that is charged for them.

use futures::TryFutureExt;
use hyper::body::Incoming;
use oxetcd_node::Error;
pub(super) use oxetcd_transport::server::BodyError;
use oxetcd_transport::server::{Account, Charge, Exhausted, read_body};
use tonic::body::Body;

/// Body size limit, the same as for Go's forms.
const LIMIT_BYTES: usize = 10 << 20;
/// The copies of a value that exist at once: the body, its text, the form, the log entry, and two in the
/// response.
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

struct Failure(Error);

impl From<Exhausted> for Failure {
    fn from(_: Exhausted) -> Self {
        Failure(Error::TooManyRequests)
    }
}

/// Builds a response whose size is known only afterwards: [`Account::build`] with the member's errors.
pub(super) async fn build_charged<T, F: Future<Output = Result<T, Error>>>(
    account: Option<&Account>,
    build: impl Fn() -> F,
    size: fn(&T) -> usize,
) -> Result<(T, Option<Charge>), Error> {
    Account::build(account, 0, || build().map_err(Failure), size).await.map_err(|Failure(error)| error)
}

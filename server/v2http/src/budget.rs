//! Memory for a response whose size is known only once it is built.

use futures::TryFutureExt;
use oxetcd_node::Error;
use oxetcd_transport::server::{Account, Charge, Exhausted};

struct Failure(Error);

impl From<Exhausted> for Failure {
    fn from(_: Exhausted) -> Self {
        Failure(Error::TooManyRequests)
    }
}

/// [`Account::build`] with the member's errors.
pub(super) async fn build_charged<T, F: Future<Output = Result<T, Error>>>(
    account: Option<&Account>,
    build: impl Fn() -> F,
    size: fn(&T) -> usize,
) -> Result<(T, Option<Charge>), Error> {
    Account::build(account, 0, || build().map_err(Failure), size).await.map_err(|Failure(error)| error)
}

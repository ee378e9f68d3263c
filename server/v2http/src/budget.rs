//! Memory for a response whose size is known only once it is built.

use oxetcd_node::Error;
use oxetcd_transport::server::{Account, Charge};

/// Builds a response and reserves its `size`. If the budget has no room, it drops the response, waits for as much, and builds it again.
pub(super) async fn build_charged<T, F: Future<Output = Result<T, Error>>>(
    account: Option<&Account>,
    build: impl Fn() -> F,
    size: fn(&T) -> usize,
) -> Result<(T, Option<Charge>), Error> {
    let response = build().await?;
    let bytes = size(&response);
    let Some(account) = account.filter(|account| account.counts(bytes)) else { return Ok((response, None)) };
    if let Some(charge) = account.try_reserve(bytes) {
        return Ok((response, Some(charge)));
    }
    drop(response);
    let charge = account.reserve(bytes, 0).await.map_err(|_| Error::TooManyRequests)?;
    Ok((build().await?, Some(charge)))
}

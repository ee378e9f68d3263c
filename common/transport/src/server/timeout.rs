//! Deadlines of calls, from the `grpc-timeout` header.

use futures::FutureExt;
use http::{HeaderMap, HeaderName, HeaderValue};
use std::{future::Future, time::Duration};
use tokio::time::Instant;
use tonic::Status;

static HEADER: HeaderName = HeaderName::from_static("grpc-timeout");

/// A `grpc-timeout` header is malformed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TimeoutError {
    /// The value, which does not start with a number of at most eight digits.
    #[error("malformed grpc-timeout: {0:?}")]
    InvalidNumber(String),
    /// The value, which does not end in `H`, `M`, `S`, `m`, `u` or `n`.
    #[error("malformed grpc-timeout: {0:?}")]
    InvalidUnit(String),
}

impl TimeoutError {
    /// The header's value.
    pub fn value(&self) -> &str {
        let (TimeoutError::InvalidNumber(value) | TimeoutError::InvalidUnit(value)) = self;
        value
    }
}

/// Parses the header, if there is one: up to eight digits and a unit.
///
/// # Errors
/// When it is malformed.
pub fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, TimeoutError> {
    headers.get(&HEADER).map(parse).transpose()
}

fn parse(value: &HeaderValue) -> Result<Duration, TimeoutError> {
    let text = String::from_utf8_lossy(value.as_bytes());
    let unit = match text.chars().next_back() {
        Some('H') => Duration::from_secs(3600),
        Some('M') => Duration::from_secs(60),
        Some('S') => Duration::from_secs(1),
        Some('m') => Duration::from_millis(1),
        Some('u') => Duration::from_micros(1),
        Some('n') => Duration::from_nanos(1),
        _ => return Err(TimeoutError::InvalidUnit(text.into_owned())),
    };
    let digits = &text[..text.len() - 1];
    match digits.parse::<u32>() {
        Ok(count) if digits.len() <= 8 => Ok(unit * count),
        _ => Err(TimeoutError::InvalidNumber(text.into_owned())),
    }
}

/// The deadline of a call with these headers; `None` if it has none.
///
/// # Errors
/// When the header is malformed.
pub fn deadline(headers: &HeaderMap) -> Result<Option<Instant>, Status> {
    let timeout = timeout(headers).map_err(|error| Status::internal(error.to_string()))?;
    Ok(timeout.and_then(|timeout| Instant::now().checked_add(timeout)))
}

/// The status of a call whose deadline has passed.
pub fn deadline_exceeded() -> Status {
    Status::deadline_exceeded("context deadline exceeded")
}

/// Awaits `response` until `deadline`. On timeout the work is dropped, which removes it from any queue.
///
/// # Errors
/// When it fails, or the deadline passes.
pub fn within<T>(
    deadline: Option<Instant>,
    response: impl Future<Output = Result<T, Status>>,
) -> impl Future<Output = Result<T, Status>> {
    match deadline {
        None => response.left_future(),
        Some(deadline) => tokio::time::timeout_at(deadline, response)
            .map(|done| done.unwrap_or_else(|_| Err(deadline_exceeded())))
            .right_future(),
    }
}

/// Resolves to the status that ends a response stream early: that of `interrupt`, or [`deadline_exceeded`].
/// `None` if there is neither.
pub fn end<F>(
    interrupt: Option<F>,
    deadline: Option<Instant>,
) -> Option<impl Future<Output = Status> + Send + use<F>>
where
    F: Future<Output = Status> + Send,
{
    let can_end = interrupt.is_some() || deadline.is_some();
    let interrupt = async {
        match interrupt {
            Some(interrupt) => interrupt.await,
            None => std::future::pending().await,
        }
    };
    can_end.then_some(async move {
        within(deadline, async { Ok::<_, Status>(interrupt.await) }).await.unwrap_or_else(|status| status)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_have_units() {
        let of = |value: &str| {
            let mut headers = HeaderMap::new();
            let value = HeaderValue::from_bytes(value.as_bytes()).expect("a value");
            headers.insert(&HEADER, value);
            timeout(&headers)
        };
        assert_eq!(of("1500m"), Ok(Some(Duration::from_millis(1500))));
        assert_eq!(of("2S"), Ok(Some(Duration::from_secs(2))));
        assert_eq!(of("0n"), Ok(Some(Duration::ZERO)));
        for wrong in ["", "S", "1", "-1S", "123456789S", "1\u{e4}"] {
            assert_eq!(of(wrong).expect_err("malformed").value(), wrong);
        }
        assert_eq!(timeout(&HeaderMap::new()), Ok(None));
    }
}

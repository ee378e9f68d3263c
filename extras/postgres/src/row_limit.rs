//! Adapts the number of rows in one statement, because a statement that has timed out would time out again at
//! the same size.

use crate::error::{Error, Result};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The limit for one kind of statement. It falls to a quarter after a timeout, and recovers slowly.
pub(crate) struct RowLimit(AtomicUsize);

impl Default for RowLimit {
    fn default() -> RowLimit {
        RowLimit(AtomicUsize::new(usize::MAX))
    }
}

impl RowLimit {
    /// Runs `call` with a size of at most `wanted`, and repeats it with smaller sizes while the server
    /// cancels it at a time limit. Returns the size that succeeded, and its result.
    pub(crate) async fn run<T, F: Future<Output = Result<T>>>(
        &self,
        wanted: usize,
        call: impl Fn(usize) -> F,
    ) -> Result<(usize, T)> {
        loop {
            let limit = self.0.load(Ordering::Relaxed);
            let size = wanted.min(limit);
            match call(size).await {
                Ok(result) => {
                    if size == limit {
                        self.0.store(limit.saturating_add(limit / 16 + 1), Ordering::Relaxed);
                    }
                    return Ok((size, result));
                }
                Err(error) if size > 1 && (error.is_time_limit() || matches!(error, Error::Timeout(_))) => {
                    self.0.store(size.div_ceil(4), Ordering::Relaxed);
                    // A silent server may be gone. The caller must learn that within seconds, so do not retry
                    // here.
                    if !error.is_time_limit() {
                        return Err(error);
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Runs `call` on consecutive parts of `items`, at least once, until it returns `false`.
    pub(crate) async fn for_each<'a, T, F: Future<Output = Result<bool>>>(
        &self,
        mut items: &'a [T],
        call: impl Fn(&'a [T]) -> F,
    ) -> Result<bool> {
        loop {
            let (size, goes_on) = self.run(items.len(), |size| call(&items[..size])).await?;
            items = &items[size..];
            if items.is_empty() || !goes_on {
                return Ok(goes_on);
            }
        }
    }
}

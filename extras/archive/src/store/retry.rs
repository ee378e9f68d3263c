//! Tells transient errors from permanent ones, and repeats a reader's calls after the former.
//!
//! The uploader does not wait here: it counts each failure, and tries again in its next round.

use super::Store;
use crate::error::Error;
use std::{
    error::Error as StdError,
    iter::successors,
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

/// How long a reader repeats a call, counted from the call's first failure.
const READER_RETRY_TIMEOUT: Duration = Duration::from_secs(90);
/// The pause before a call is repeated. It doubles up to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// `object_store` does not export the type of error that holds an HTTP status. Its message starts with this.
const STATUS_PREFIX: &str = "Server returned non-2xx status code: ";

/// Why a request has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The server is overloaded or failing, or the connection broke.
    Transient,
    /// The server could not be reached, or was silent.
    #[cfg_attr(not(feature = "object-stores"), expect(dead_code, reason = "a directory needs no network"))]
    Unreachable,
    /// The server has refused the request, or a file cannot be read.
    Permanent,
}

impl Cause {
    pub(super) fn of(error: &(dyn StdError + 'static)) -> Cause {
        let mut sources = successors(Some(error), |&error| error.source());
        sources.find_map(Cause::of_source).unwrap_or(Cause::Permanent)
    }

    fn of_source(error: &(dyn StdError + 'static)) -> Option<Cause> {
        #[cfg(feature = "object-stores")]
        if let Some(error) = error.downcast_ref::<object_store::client::HttpError>() {
            use object_store::client::HttpErrorKind::{Connect, Timeout};
            let is_unreachable = matches!(error.kind(), Connect | Timeout);
            return Some(if is_unreachable { Cause::Unreachable } else { Cause::Transient });
        }
        let status = http_status(error)?;
        // 501 means that the server lacks the method.
        let is_transient = matches!(status, 408 | 429 | 500 | 502..);
        Some(if is_transient { Cause::Transient } else { Cause::Permanent })
    }
}

fn http_status(error: &(dyn StdError + 'static)) -> Option<u16> {
    error.to_string().strip_prefix(STATUS_PREFIX)?.get(..3)?.parse().ok()
}

/// Whether the server has answered with status 500, which some do for an object that they cannot read.
pub(super) fn is_internal_server_error(error: &(dyn StdError + 'static)) -> bool {
    successors(Some(error), |&error| error.source()).find_map(http_status) == Some(500)
}

impl Store {
    /// Makes listings and downloads wait through transient errors.
    pub(crate) fn for_reader(self) -> Store {
        Store { retry_timeout: READER_RETRY_TIMEOUT, ..self }
    }

    /// Repeats `call` after transient errors, until the store's retry timeout has passed.
    pub(super) fn with_retries<T>(&self, mut call: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
        let mut first_failure = None;
        let mut pause = FIRST_PAUSE;
        loop {
            let error = match call() {
                Err(error) if self.is_transient(&error) => error,
                result => {
                    self.has_answered.fetch_or(result.is_ok(), Ordering::Relaxed);
                    return result;
                }
            };
            if first_failure.get_or_insert_with(Instant::now).elapsed() >= self.retry_timeout {
                return Err(error);
            }
            self.wait(Duration::MAX, async { tokio::time::sleep(pause).await })?;
            pause = LONGEST_PAUSE.min(2 * pause);
        }
    }

    fn is_transient(&self, error: &Error) -> bool {
        let Error::Store { source, .. } = error else { return false };
        match Cause::of(source.as_ref()) {
            Cause::Transient => true,
            // A store that has never answered probably has a wrong address, which the user should learn at
            // once.
            Cause::Unreachable => self.has_answered.load(Ordering::Relaxed),
            Cause::Permanent => false,
        }
    }
}

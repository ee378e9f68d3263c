//! Per-call settings: time limits, and which streams can be shared.

use std::time::Duration;
use tokio::time::Instant;
use tonic::metadata::AsciiMetadataValue;

/// A call's time limit.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Limit {
    #[default]
    None,
    Timeout(Duration),
    Deadline(Instant),
}

/// Settings of a call, carried by the client that makes it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CallOptions {
    pub(crate) limit: Limit,
    /// How long to wait for a connection, unless `limit` expires first.
    pub(crate) connect_timeout: Option<Duration>,
    pub(crate) require_leader: bool,
    /// See [`Client::for_batches`](crate::Client::for_batches).
    pub(crate) is_batch: bool,
    /// A lower limit than the configured one for the response to a unary call. The caller then asks for less.
    pub(crate) max_receive_bytes: Option<usize>,
}

impl CallOptions {
    pub(crate) fn deadline(&self) -> Option<Instant> {
        match self.limit {
            Limit::None => None,
            Limit::Timeout(timeout) => Instant::now().checked_add(timeout),
            Limit::Deadline(deadline) => Some(deadline),
        }
    }
}

/// The settings with which a stream is opened. Only streams with equal settings are shared.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct StreamKind {
    pub(crate) connect_timeout: Option<Duration>,
    pub(crate) require_leader: bool,
    pub(crate) bearer: Option<AsciiMetadataValue>,
}

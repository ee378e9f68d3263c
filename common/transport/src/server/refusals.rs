//! Counts and logs what the transport refuses, which no handler ever sees.

use super::Remote;
use crate::limits::server::{LOG_BURST, LOG_INTERVAL};
use oxetcd_tls::Rejected;
use parking_lot::Mutex;
use std::{
    fmt::Display,
    sync::atomic::{AtomicU64, Ordering},
};
use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum RefusalReason {
    TlsHandshake,
    Http1Request,
    Http2Stream,
    Http2Connection,
    KeepaliveTimeout,
    OpenFiles,
}

/// In the order of [`RefusalReason`].
const LABELS: [&str; 6] =
    ["tls_handshake", "http1_request", "http2_stream", "http2_connection", "keepalive_timeout", "open_files"];
static COUNTS: [AtomicU64; LABELS.len()] = [const { AtomicU64::new(0) }; LABELS.len()];

/// The connections and requests that the transport has refused in this process, for each reason.
pub fn refusal_counts() -> impl Iterator<Item = (&'static str, u64)> {
    LABELS.into_iter().zip(COUNTS.iter().map(|count| count.load(Ordering::Relaxed)))
}

/// The log of one listener. Each reason has its own rate limit, so that one cannot hide the others.
pub(super) struct RefusalLog {
    audience: &'static str,
    limits: Mutex<[RateLimit; LABELS.len()]>,
}

impl RefusalLog {
    pub(super) fn new(audience: &'static str) -> Self {
        RefusalLog { audience, limits: Mutex::default() }
    }

    pub(super) fn record(&self, refusal: RefusalReason, remote: Remote, error: impl Display) {
        let Some(suppressed) = self.count(refusal) else { return };
        let what = match refusal {
            RefusalReason::Http1Request | RefusalReason::Http2Stream => "rejected request",
            _ => "closed connection",
        };
        let reason = LABELS[refusal as usize];
        let audience = self.audience;
        tracing::warn!("remote-addr" = %remote, reason, %error, suppressed, "{what} on {audience} endpoint");
    }

    /// Logs a failed TLS handshake as etcd does. A client that only probes the port is not a refusal.
    pub(super) fn record_handshake(&self, remote: Remote, rejected: Rejected) {
        let Rejected { error, server_name, is_eof, .. } = rejected;
        let message = format!("rejected connection on {} endpoint", self.audience);
        if is_eof {
            tracing::debug!("remote-addr" = %remote, "server-name" = server_name, error, "{message}");
        } else if let Some(suppressed) = self.count(RefusalReason::TlsHandshake) {
            tracing::warn!("remote-addr" = %remote, "server-name" = server_name, error, suppressed, "{message}");
        }
    }

    /// `None` if no line may be written; else the number of lines suppressed before it, if there were any.
    fn count(&self, refusal: RefusalReason) -> Option<Option<u64>> {
        COUNTS[refusal as usize].fetch_add(1, Ordering::Relaxed);
        let suppressed = self.limits.lock()[refusal as usize].admit(Instant::now())?;
        Some((suppressed > 0).then_some(suppressed))
    }
}

/// A token bucket, kept as the time at which it is full again.
#[derive(Default)]
struct RateLimit {
    full_at: Option<Instant>,
    suppressed: u64,
}

impl RateLimit {
    /// Takes a token, and returns the number of lines suppressed since the last one; `None` if the bucket is
    /// empty.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        let full_at = self.full_at.map_or(now, |full_at| full_at.max(now)) + LOG_INTERVAL;
        if full_at > now + LOG_INTERVAL * LOG_BURST {
            self.suppressed += 1;
            return None;
        }
        self.full_at = Some(full_at);
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_burst_one_line_a_second_reports_the_suppressed_ones() {
        let mut limit = RateLimit::default();
        let start = Instant::now();
        let mut admitted = |after_s: u32| -> Vec<u64> {
            (0..60).filter_map(|_| limit.admit(start + LOG_INTERVAL * after_s)).collect()
        };
        assert_eq!(admitted(0), [0; 50]);
        assert_eq!(admitted(1), [10]);
        assert_eq!(admitted(3), [59, 0]);
        assert_eq!(admitted(1000).len(), 50);
    }
}

//! Decides when a connection is dead, and not just slow.
//!
//! hyper sends the pings, but its fixed timeout would close slow links, where a ping waits behind requests
//! and its response behind other responses. Here every received byte is a sign of life. A request in the
//! network's buffers gives no such sign, so it gets the time that a very slow link would take. Meanwhile only
//! the kernel can tell a slow link from a dead host, by TCP's acknowledgements: see [`Pings::ack_timeout`].

use super::frames::{ACK, CLIENT_PREFACE_BYTES, DATA, Frames, HEADERS, PING, RST_STREAM};
use crate::{Config, config::DEFAULT_KEEP_ALIVE_TIMEOUT};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// 64 kbit/s.
const SLOWEST_BYTES_PER_SECOND: u64 = 8000;
/// Enough for a request of the default maximum size.
const MAX_UPLOAD_TIME: Duration = Duration::from_secs(300);
/// A proxy in front of a slow link accepts nothing until it has room for about 128 kB.
const MIN_ACK_TIMEOUT: Duration = Duration::from_secs(128_000 / SLOWEST_BYTES_PER_SECOND);
/// A longer setting could overflow an instant.
const LONGEST_WAIT: Duration = Duration::from_secs(365 * 24 * 3600);

/// The keepalive settings.
#[derive(Clone, Copy)]
pub(super) struct Pings {
    interval: Duration,
    timeout: Duration,
}

impl Pings {
    /// `None` if pings are disabled.
    pub(super) fn of(config: &Config) -> Option<Pings> {
        let interval = config.keep_alive_time.filter(|time| !time.is_zero())?;
        let timeout = match config.keep_alive_timeout {
            Duration::ZERO => DEFAULT_KEEP_ALIVE_TIMEOUT,
            timeout => timeout,
        };
        Some(Pings { interval: interval.min(LONGEST_WAIT), timeout: timeout.min(LONGEST_WAIT) })
    }

    /// How long the other host may accept none of the bytes that wait for it, however large the request.
    pub(super) fn ack_timeout(self) -> Duration {
        (self.interval + self.timeout).max(MIN_ACK_TIMEOUT)
    }
}

pub(super) struct Liveness {
    pings: Pings,
    sent: Frames,
    received: Frames,
    /// The size of each request whose response has not begun, by stream.
    unanswered_bytes: BTreeMap<u32, u64>,
    received_at: Instant,
    /// Set while a ping has no response.
    ping_deadline: Option<Instant>,
    /// Set while the socket takes no bytes, and so no ping either.
    write_deadline: Option<Instant>,
}

impl Liveness {
    pub(super) fn new(pings: Pings, now: Instant) -> Self {
        Liveness {
            pings,
            sent: Frames::after(CLIENT_PREFACE_BYTES),
            received: Frames::after(0),
            unanswered_bytes: BTreeMap::new(),
            received_at: now,
            ping_deadline: None,
            write_deadline: None,
        }
    }

    pub(super) fn sent(&mut self, mut bytes: &[u8], now: Instant) {
        while let Some(header) = self.sent.next_header(&mut bytes) {
            match header.kind {
                HEADERS => _ = self.unanswered_bytes.insert(header.stream, 0),
                DATA => {
                    self.unanswered_bytes
                        .entry(header.stream)
                        .and_modify(|size| *size += u64::from(header.payload_bytes));
                }
                RST_STREAM => _ = self.unanswered_bytes.remove(&header.stream),
                PING if header.flags & ACK == 0 => self.ping_deadline = Some(now + self.response_time()),
                _ => {}
            }
        }
    }

    pub(super) fn received(&mut self, mut bytes: &[u8], now: Instant) {
        self.received_at = now;
        while let Some(header) = self.received.next_header(&mut bytes) {
            match header.kind {
                HEADERS | RST_STREAM => _ = self.unanswered_bytes.remove(&header.stream),
                PING if header.flags & ACK != 0 => self.ping_deadline = None,
                _ => {}
            }
        }
    }

    /// Takes the outcome of a write or a flush.
    pub(super) fn set_blocked(&mut self, is_blocked: bool, now: Instant) {
        let first = || now + self.pings.interval + self.response_time();
        self.write_deadline = is_blocked.then(|| self.write_deadline.unwrap_or_else(first));
    }

    /// When the connection counts as dead, unless something arrives; `None` while nothing is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let due = self.ping_deadline.or(self.write_deadline)?;
        Some(due.max(self.received_at + self.pings.interval + self.pings.timeout))
    }

    /// How long a ping that is sent now may take.
    fn response_time(&self) -> Duration {
        let upload_s = self.unanswered_bytes.values().sum::<u64>() / SLOWEST_BYTES_PER_SECOND;
        self.pings.timeout + Duration::from_secs(upload_s).min(MAX_UPLOAD_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection with the default settings, and its times by the second.
    fn connection() -> (Liveness, impl Fn(u64) -> Instant) {
        let start = Instant::now();
        let mut liveness = Liveness::new(Pings::of(&Config::new(["member"])).unwrap(), start);
        liveness.sent(&[b'P'; CLIENT_PREFACE_BYTES], start);
        (liveness, move |seconds| start + Duration::from_secs(seconds))
    }

    fn frame(kind: u8, flags: u8, size: u32) -> Vec<u8> {
        [
            &size.to_be_bytes()[1..],
            &[kind, flags, 0, 0, 0, u8::from(kind != PING)],
            &vec![PING; size as usize],
        ]
        .concat()
    }

    #[test]
    fn received_bytes_extend_a_ping_and_only_its_response_ends_it() {
        let (mut liveness, at) = connection();
        liveness.sent(&frame(PING, ACK, 8), at(1));
        assert_eq!(liveness.deadline(), None);
        liveness.sent(&frame(PING, 0, 8), at(30));
        assert_eq!(liveness.deadline(), Some(at(50)));
        liveness.received(&[frame(DATA, 1, 100), frame(PING, 0, 8)].concat(), at(49));
        assert_eq!(liveness.deadline(), Some(at(99)));
        for byte in frame(PING, ACK, 8).chunks(1) {
            liveness.received(byte, at(98));
        }
        assert_eq!(liveness.deadline(), None);
    }

    #[test]
    fn only_unanswered_requests_extend_a_ping() {
        for (size, response, cancellation, deadline) in [
            (80_000, Vec::new(), Vec::new(), 60),
            (3_000_000, Vec::new(), Vec::new(), 350),
            (80_000, frame(HEADERS, 0, 5), Vec::new(), 50),
            (80_000, Vec::new(), frame(RST_STREAM, 0, 4), 50),
        ] {
            let (mut liveness, at) = connection();
            liveness.sent(&[frame(HEADERS, 0, 5), frame(DATA, 1, size), cancellation].concat(), at(0));
            liveness.received(&response, at(0));
            liveness.sent(&frame(PING, 0, 8), at(30));
            assert_eq!(liveness.deadline(), Some(at(deadline)));
        }
    }

    #[test]
    fn a_full_socket_times_out_without_a_ping() {
        let (mut liveness, at) = connection();
        liveness.set_blocked(true, at(5));
        liveness.set_blocked(true, at(40));
        assert_eq!(liveness.deadline(), Some(at(55)));
        liveness.set_blocked(false, at(41));
        assert_eq!(liveness.deadline(), None);
    }
}

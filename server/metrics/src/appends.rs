//! Statistics of Raft append messages, for `/v2/stats/self` and `/v2/stats/leader`.
//!
//! A follower's latency runs from an append to the next acknowledgement, so it includes the follower's disk.
//! etcd measures only the write to the socket.

use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant, SystemTime},
};

/// The window of a rate, in messages, and the idle time after which the rate is zero.
const RATE_WINDOW: usize = 200;
const IDLE_AFTER: Duration = Duration::from_secs(1);

/// Append statistics of one member.
#[derive(Debug)]
pub struct AppendStats {
    /// When the member started.
    pub began: SystemTime,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    sent: Traffic,
    received: Traffic,
    followers: BTreeMap<u64, Follower>,
}

/// Appends in one direction.
#[derive(Debug, Default)]
struct Traffic {
    count: u64,
    last: VecDeque<(Instant, u64)>,
}

/// Count and rate of append messages. The rates are 0 when idle.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rate {
    /// Total messages.
    pub count: u64,
    /// Messages per second.
    pub per_second: f64,
    /// Bytes per second.
    pub bytes_per_second: f64,
}

/// Append statistics of one follower, with latencies in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Follower {
    /// Latest latency.
    pub current_ms: f64,
    /// Mean latency.
    pub average_ms: f64,
    average_square: f64,
    /// Minimum latency; `None` before the first acknowledgement.
    pub minimum_ms: Option<f64>,
    /// Maximum latency.
    pub maximum_ms: f64,
    /// Acknowledged appends.
    pub successes: u64,
    /// Times the follower became unreachable.
    pub failures: u64,
    waiting: Option<Instant>,
}

impl Default for AppendStats {
    fn default() -> Self {
        AppendStats { began: SystemTime::now(), state: Mutex::default() }
    }
}

impl Traffic {
    fn note(&mut self, bytes: u64) {
        self.count += 1;
        if self.last.len() == RATE_WINDOW {
            self.last.pop_front();
        }
        self.last.push_back((Instant::now(), bytes));
    }

    fn rate(&self) -> Rate {
        let nothing = Rate { count: self.count, ..Rate::default() };
        let (Some((first, _)), Some((last, _))) = (self.last.front(), self.last.back()) else {
            return nothing;
        };
        let span_s = last.duration_since(*first).as_secs_f64();
        if last.elapsed() > IDLE_AFTER || span_s == 0.0 {
            return nothing;
        }
        let bytes: u64 = self.last.iter().map(|(_, bytes)| bytes).sum();
        let per_second = self.last.len() as f64 / span_s;
        Rate { per_second, bytes_per_second: bytes as f64 / span_s, ..nothing }
    }
}

impl Follower {
    fn took(&mut self, time: Duration) {
        let before = self.successes as f64;
        let ms = time.as_secs_f64() * 1000.0;
        self.successes += 1;
        let count = self.successes as f64;
        self.current_ms = ms;
        self.maximum_ms = self.maximum_ms.max(ms);
        self.minimum_ms = Some(self.minimum_ms.map_or(ms, |least| least.min(ms)));
        self.average_ms = (before * self.average_ms + ms) / count;
        self.average_square = (before * self.average_square + ms * ms) / count;
    }

    /// Standard deviation of the latency, in milliseconds.
    pub fn deviation_ms(&self) -> f64 {
        (self.average_square - self.average_ms * self.average_ms).max(0.0).sqrt()
    }
}

impl AppendStats {
    /// Records an append sent to a member.
    pub fn sent(&self, to: u64, bytes: u64) {
        let mut state = self.state.lock();
        state.sent.note(bytes);
        state.followers.entry(to).or_default().waiting.get_or_insert_with(Instant::now);
    }

    /// Records a member's acknowledgement.
    pub fn confirmed(&self, by: u64) {
        let mut state = self.state.lock();
        let follower = state.followers.entry(by).or_default();
        if let Some(sent) = follower.waiting.take() {
            follower.took(sent.elapsed());
        }
    }

    /// Records that a member became unreachable.
    pub fn lost(&self, member: u64) {
        let mut state = self.state.lock();
        let follower = state.followers.entry(member).or_default();
        follower.failures += 1;
        follower.waiting = None;
    }

    /// Drops the statistics of a removed member.
    pub fn forget(&self, member: u64) {
        self.state.lock().followers.remove(&member);
    }

    /// Records a received append.
    pub fn received(&self, bytes: u64) {
        self.state.lock().received.note(bytes);
    }

    /// The rates of received and of sent appends.
    pub fn rates(&self) -> (Rate, Rate) {
        let state = self.state.lock();
        (state.received.rate(), state.sent.rate())
    }

    /// The statistics of one follower.
    pub fn follower(&self, id: u64) -> Follower {
        self.state.lock().followers.get(&id).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computes_latency_statistics() {
        let mut follower = Follower::default();
        for ms in [1, 2, 6] {
            follower.took(Duration::from_millis(ms));
        }
        let near = |a: f64, b: f64| (a - b).abs() < 1e-9;
        assert!(near(follower.average_ms, 3.0) && near(follower.deviation_ms(), (14.0f64 / 3.0).sqrt()));
        assert_eq!((follower.minimum_ms, follower.successes), (Some(1.0), 3));
        assert!(near(follower.maximum_ms, 6.0) && near(follower.current_ms, 6.0));
    }

    #[test]
    fn ack_without_append_records_no_latency() {
        let stats = AppendStats::default();
        stats.confirmed(7);
        assert_eq!(stats.follower(7), Follower::default());
        stats.sent(7, 10);
        stats.confirmed(7);
        assert_eq!((stats.follower(7).successes, stats.rates().1.count), (1, 1));
        stats.lost(7);
        assert_eq!(stats.follower(7).failures, 1);
    }
}

//! Backoff for redialing an unresponsive peer.
//!
//! Streams, POST requests, probes and snapshots all need connections. While the peer responds, each of them
//! dials freely. After a failure they share one attempt every [`PAUSE`] until a request gets a response,
//! because proxies and firewalls treat rapid redialing as an attack.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

/// Interval between dials of an unresponsive peer; the same as etcd's.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);
/// A peer that contacts this member is dialed at once, but at most once in this interval.
const EARLY_DIAL_INTERVAL: Duration = Duration::from_secs(1);

/// Rate-limits the dials of one peer.
#[derive(Default)]
pub(crate) struct Redial {
    state: Mutex<State>,
    /// Notified when the peer responds or sends a request.
    changed: Notify,
}

#[derive(Default)]
struct State {
    /// The time of the next allowed dial, while the peer is unresponsive.
    next: Option<Instant>,
    showed_up: Option<Instant>,
}

impl Redial {
    /// Waits until a dial is allowed.
    pub(crate) async fn turn(&self) {
        loop {
            let changed = self.changed.notified();
            let Err(next) = self.try_turn() else { return };
            tokio::select! {
                () = sleep_until(next) => {}
                () = changed => {}
            }
        }
    }

    /// Claims a dial if one is allowed now; otherwise returns when the next is.
    pub(crate) fn try_turn(&self) -> Result<(), Instant> {
        self.state.lock().turn(Instant::now())
    }

    /// A connection was refused, or broke before the first response.
    pub(crate) fn failed(&self) {
        self.state.lock().failed(Instant::now());
    }

    /// The peer responded, with any status.
    pub(crate) fn answered(&self) {
        if self.state.lock().next.take().is_some() {
            self.changed.notify_waiters();
        }
    }

    /// The peer sent a request.
    pub(crate) fn showed_up(&self) {
        if self.state.lock().showed_up(Instant::now()) {
            self.changed.notify_waiters();
        }
    }
}

impl State {
    fn turn(&mut self, now: Instant) -> Result<(), Instant> {
        if let Some(next) = &mut self.next {
            if *next > now {
                return Err(*next);
            }
            *next = now + PAUSE;
        }
        Ok(())
    }

    fn failed(&mut self, now: Instant) {
        self.next.get_or_insert(now + PAUSE);
    }

    /// Records a request from the peer. Returns whether that allows a dial now.
    fn showed_up(&mut self, now: Instant) -> bool {
        let lately = self.showed_up.is_some_and(|at| now - at < EARLY_DIAL_INTERVAL);
        let early = self.next.is_some() && !lately;
        if early {
            (self.next, self.showed_up) = (Some(now), Some(now));
        }
        early
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redials_are_rate_limited_after_failure() {
        let mut state = State::default();
        let begin = Instant::now();
        assert!((0..9).all(|_| state.turn(begin).is_ok()));
        state.failed(begin);
        state.failed(begin + PAUSE / 2);
        assert_eq!(state.turn(begin + PAUSE / 2), Err(begin + PAUSE));
        assert!(state.turn(begin + PAUSE).is_ok());
        assert_eq!(state.turn(begin + PAUSE), Err(begin + 2 * PAUSE), "one a turn");
    }

    #[test]
    fn inbound_contact_triggers_rate_limited_early_redial() {
        let mut state = State::default();
        let begin = Instant::now();
        assert!(!state.showed_up(begin), "nobody waits");
        state.failed(begin);
        assert!(state.showed_up(begin));
        assert!(state.turn(begin).is_ok());
        assert!(!state.showed_up(begin) && state.turn(begin).is_err());
        assert!(state.showed_up(begin + EARLY_DIAL_INTERVAL));
    }
}

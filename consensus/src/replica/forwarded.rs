//! Requests that went to a leader elsewhere, and how it is noticed that they were lost with it.
//!
//! What a leader took over and did not replicate dies with it, and the member where the client waits is not
//! told. But a later leader has committed an entry of its own term only when everything that survived is
//! committed before it. So once such an entry is applied here, a request of an earlier term that was not answered
//! is in no log. It may still be on its way, passed on by a leader that stepped down in order: that is given a
//! moment. Then its client is told, instead of being left waiting until its time is up.

use std::{collections::VecDeque, time::Duration};

/// Time for requests that an earlier leader passes on.
const GRACE: Duration = Duration::from_millis(500);
/// Time between two looks.
const LOOK: Duration = Duration::from_millis(100);

/// Requests that went to leaders elsewhere, in order.
#[derive(Default)]
pub(super) struct Forwarded {
    /// Ids, and the terms in which they went.
    requests: VecDeque<(u64, u64)>,
    /// The term whose leader has committed an entry of its own, and since when that is known.
    settled: Option<(u64, Duration)>,
    looked: Duration,
}

impl Forwarded {
    /// One more.
    pub(super) fn add(&mut self, id: u64, term: u64) {
        self.requests.push_back((id, term));
    }

    /// Returns those that are lost, from time to time. `settled` says whether an entry of the current term
    /// has been applied.
    pub(super) fn take_lost(
        &mut self,
        term: u64,
        now: Duration,
        awaited: &dyn Fn(u64) -> bool,
        settled: impl FnOnce() -> bool,
    ) -> Vec<u64> {
        if self.requests.is_empty() || now.saturating_sub(self.looked) < LOOK {
            return Vec::new();
        }
        self.looked = now;
        while self.requests.front().is_some_and(|(id, _)| !awaited(*id)) {
            self.requests.pop_front();
        }
        if !self.front_is_before(term) {
            return Vec::new();
        }
        if self.settled.is_none_or(|(settled, _)| settled != term) {
            self.settled = settled().then_some((term, now));
        }
        if self.settled.is_none_or(|(_, since)| now.saturating_sub(since) < GRACE) {
            return Vec::new();
        }
        let lost = self.requests.partition_point(|(_, sent_in)| *sent_in < term);
        self.requests.drain(..lost).map(|(id, _)| id).collect()
    }

    fn front_is_before(&self, term: u64) -> bool {
        self.requests.front().is_some_and(|(_, sent_in)| *sent_in < term)
    }
}

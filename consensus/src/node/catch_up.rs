//! Flow control for a *lagging* follower: one whose next entry is evicted, and so has to be read from the WAL.
//!
//! Raft counts messages, not bytes. It would read 512 appends ahead, and one more for each heartbeat, and all would wait in memory
//! for a slow link. So the log withholds evicted entries from raft, except when this module sends them:
//!
//! * An acknowledgement releases more entries, as long as the unacknowledged ones fit a window.
//! * Probes are empty appends, and read nothing. One goes out at each tick, which reveals lost appends and acknowledgements, and
//!   one after each rejection that moves the follower's next index.

use raft::eraftpb::{Message, MessageType};
use raft::{ProgressState, StateRole};

use super::Node;
use super::cache::EvictedAppend;

/// Appends read for one acknowledgement. Several let the window fill; many would delay heartbeats on a slow disk.
const APPENDS_PER_RESPONSE: usize = 4;

/// A follower's response to an append of this leader.
#[derive(Clone, Copy)]
pub(super) struct AppendResponse {
    from: u64,
    /// The acknowledged index; `None` for a rejection.
    acknowledged: Option<u64>,
    /// The follower's next index before raft has processed the response.
    previous_next: u64,
}

impl Node {
    /// Describes `message` before raft consumes it, if it responds to an append of this leader.
    pub(super) fn append_response(&self, message: &Message) -> Option<AppendResponse> {
        if message.msg_type != MessageType::MsgAppendResponse || !self.leads_in(message.term) {
            return None;
        }
        Some(AppendResponse {
            from: message.from,
            acknowledged: (!message.reject).then_some(message.index),
            previous_next: self.raw.raft.prs().get(message.from)?.next_idx,
        })
    }

    /// Sends a lagging follower what its response calls for.
    pub(super) fn continue_catch_up(&mut self, response: AppendResponse) {
        let AppendResponse { from, acknowledged, previous_next } = response;
        let Some(next) = self.evicted_next(from) else { return };
        let Some(acknowledged) = acknowledged else {
            let is_stale = next == previous_next;
            if !is_stale {
                self.send_evicted(from, EvictedAppend::Empty);
            }
            return;
        };
        // Raft ends probing only when the match index rises, which an accepted empty probe need not cause.
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(from)
            && progress.state == ProgressState::Probe
            && acknowledged + 1 == next
        {
            progress.become_replicate();
        }
        for _ in 0..APPENDS_PER_RESPONSE {
            if self.is_window_open(from) {
                self.send_evicted(from, EvictedAppend::Full);
            }
        }
    }

    pub(super) fn probe_lagging_followers(&mut self) {
        let members = self.raw.raft.prs().iter().map(|(id, _)| *id);
        let mut lagging: Vec<u64> = members.filter(|id| self.evicted_next(*id).is_some()).collect();
        lagging.sort_unstable();
        for id in lagging {
            self.send_evicted(id, EvictedAppend::Empty);
        }
    }

    /// The next index of a lagging follower of this leader.
    fn evicted_next(&self, id: u64) -> Option<u64> {
        let raft = &self.raw.raft;
        let next = raft.prs().get(id)?.next_idx;
        (raft.state == StateRole::Leader && id != raft.id && self.is_evicted(next)).then_some(next)
    }

    fn is_window_open(&self, id: u64) -> bool {
        let (Some(progress), Some(wal)) = (self.raw.raft.prs().get(id), self.wal()) else { return false };
        if progress.state != ProgressState::Replicate || !self.is_evicted(progress.next_idx) {
            return false;
        }
        let unsent_bytes = wal.bytes_after(progress.next_idx - 1);
        wal.bytes_after(progress.matched).saturating_sub(unsent_bytes) <= self.catch_up_window_bytes
    }

    fn send_evicted(&mut self, to: u64, append: EvictedAppend) {
        self.raw.mut_store().evicted_append = append;
        self.raw.raft.send_append(to);
        self.raw.mut_store().evicted_append = EvictedAppend::Withheld;
    }
}

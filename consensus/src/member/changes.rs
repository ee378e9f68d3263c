//! The membership changes that were requested at this member, which are made in order.
//!
//! A change begins with a linearizable read, so that it is validated against the current membership. It is then sent to the
//! leader at every heartbeat, until the local membership shows it. That survives lost messages, elections and snapshots.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::membership::{Change, Membership};
use super::{ChangeError, MemberConfig, Reply, RequestId};

/// The results of membership changes and handovers.
pub type ChangeResults = Vec<(RequestId, Result<(), ChangeError>)>;

struct Pending {
    /// Also the id of its read.
    id: RequestId,
    change: Change,
    has_read: bool,
    /// Set by its first turn.
    deadline: Option<Duration>,
    send_at: Duration,
    /// The result if the deadline passes.
    obstacle: ChangeError,
}

#[derive(Default)]
pub(super) struct Changes {
    pending: VecDeque<Pending>,
    /// The reads without a reply yet. One may outlast its change.
    reads: BTreeSet<RequestId>,
    pub(super) results: ChangeResults,
}

impl Changes {
    pub(super) fn add(&mut self, id: RequestId, change: Change) {
        self.reads.insert(id);
        self.pending.push_back(Pending {
            id,
            change,
            has_read: false,
            deadline: None,
            send_at: Duration::ZERO,
            obstacle: ChangeError::TimedOut,
        });
    }

    /// Takes the reply to a change's read. Returns false for that to any other request.
    pub(super) fn take_reply<T>(&mut self, id: RequestId, reply: &Reply<T>) -> bool {
        if let Some(pending) = self.pending.iter_mut().find(|pending| pending.id == id) {
            pending.has_read = matches!(reply, Reply::Readable);
        }
        self.reads.remove(&id)
    }

    pub(super) fn set_obstacle(&mut self, change: Change, obstacle: ChangeError) {
        if let Some(first) = self.pending.front_mut().filter(|first| first.change == change) {
            first.obstacle = obstacle;
        }
    }

    /// Ends the changes that are made, invalid or overdue. Returns the next one, if it is time to send it.
    pub(super) fn advance(
        &mut self,
        members: &Membership,
        config: &MemberConfig,
        now: Duration,
    ) -> Option<Change> {
        for pending in &mut self.pending {
            pending.deadline.get_or_insert(now.saturating_add(config.timeout));
        }
        loop {
            let first = self.pending.front_mut()?;
            let result = match members.after(first.change) {
                Ok(None) if first.has_read => Ok(()),
                Err(error) if first.has_read => Err(error),
                _ if first.deadline.is_some_and(|deadline| now >= deadline) => Err(first.obstacle),
                _ if first.has_read && now >= first.send_at => {
                    first.send_at = now + config.heartbeat;
                    return Some(first.change);
                }
                _ => return None,
            };
            self.results.push((first.id, result));
            self.pending.pop_front();
        }
    }

    /// Ends all changes, because this member was removed. It may not have received the entry that says so.
    pub(super) fn end_by_removal(&mut self, own_id: u64) {
        for Pending { id, change, obstacle, .. } in self.pending.drain(..) {
            self.results.push((id, if change == Change::Remove(own_id) { Ok(()) } else { Err(obstacle) }));
        }
    }
}

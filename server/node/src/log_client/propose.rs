//! Proposing: changes of the state go through the replicated log.

use super::{
    LogClient,
    waiters::{Handling, Settled},
};
use crate::Error;
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{InternalRaftRequest, Request, RequestHeader};
use oxetcd_machine::{MemberChange, MemberId, Response};
use oxetcd_metrics::Refused;
use prost::Message;
use std::{
    pin::Pin,
    sync::atomic::{AtomicU64, Ordering},
    task::{Context, Poll, ready},
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::sync::oneshot;

/// New requests are rejected while more than this many entries are committed but not applied.
const APPLY_BACKLOG_LIMIT: u64 = 5000;

/// How a proposal is treated when the member cannot keep up.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    /// Never refused for a long apply backlog, because it frees space or ends what has expired. Renewals
    /// bypass the log.
    Vital,
    /// A change of keys: dropped if its client gives up before it is appended or forwarded.
    Write,
    Other,
}

impl Class {
    fn of(request: &InternalRaftRequest) -> Class {
        if request.put.is_some() || request.txn.is_some() || request.delete_range.is_some() {
            Class::Write
        } else if request.compaction.is_some()
            || request.lease_revoke.is_some()
            || request.lease_checkpoint.is_some()
            || request.alarm.is_some()
        {
            Class::Vital
        } else {
            Class::Other
        }
    }
}

impl LogClient {
    /// Proposes `request`. The proposal resolves when this member has applied it.
    ///
    /// # Errors
    /// When the request is too large, the apply backlog is too long, or the member is stopping.
    pub(crate) fn submit(&self, mut request: InternalRaftRequest) -> Result<Proposal, Error> {
        self.enqueue(Class::of(&request), || self.encode(&mut request), None)
    }

    /// As [`LogClient::submit`], for a leader's own decisions: the proposal fails unless this member still
    /// leads in `term` when it is appended. A deposed leader must not forward it to its successor.
    ///
    /// # Errors
    /// The errors of [`LogClient::submit`].
    pub(crate) fn submit_in_term(
        &self,
        mut request: InternalRaftRequest,
        term: u64,
    ) -> Result<Proposal, Error> {
        self.enqueue(Class::of(&request), || self.encode(&mut request), Some(term))
    }

    /// Proposes a v2 request, with `term` as in [`LogClient::submit_in_term`].
    ///
    /// # Errors
    /// The errors of [`LogClient::submit`].
    pub(crate) fn submit_v2(&self, mut request: Request, term: Option<u64>) -> Result<Proposal, Error> {
        let encode = || {
            let id = self.ids.next();
            request.id = Some(id);
            (id, request.encode_to_vec())
        };
        self.enqueue(Class::Other, encode, term)
    }

    /// Proposes a membership change. The proposal resolves when this member has applied it.
    ///
    /// # Errors
    /// When the member stops.
    pub(crate) fn submit_change(&self, change: MemberChange) -> Result<Proposal, Error> {
        if self.shutdown.is_over() {
            return Err(Error::Stopped);
        }
        let id = self.ids.next();
        // The log does not mark membership changes, so they count as sent and are never withdrawn.
        let answer = self.waiters.register(id, Handling { is_cancellable: false, is_sent: true });
        if self.log.propose_change(id, change).is_err() {
            self.waiters.forget(id);
            return Err(Error::Stopped);
        }
        Ok(Proposal { answer, id, entry_bytes: 0 })
    }

    /// A new id for a request or a lease, from the sequence of `RequestIds`.
    pub(crate) fn next_id(&self) -> u64 {
        self.ids.next()
    }

    /// Encodes a request under a new id. Returns the id.
    fn encode(&self, request: &mut InternalRaftRequest) -> (u64, Vec<u8>) {
        let id = self.ids.next();
        // A caller that proposes on behalf of a user has already put the user in the header.
        request.header = Some(RequestHeader { id, ..request.header.take().unwrap_or_default() });
        (id, request.encode_to_vec())
    }

    fn enqueue(
        &self,
        class: Class,
        encode: impl FnOnce() -> (u64, Vec<u8>),
        term: Option<u64>,
    ) -> Result<Proposal, Error> {
        if self.shutdown.is_over() || self.shutdown.is_removed() {
            return Err(Error::Stopped);
        }
        if self.position.is_unavailable.load(Ordering::Relaxed) {
            return Err(Error::DatastoreUnavailable);
        }
        let committed = self.position.committed.load(Ordering::Relaxed);
        let is_behind = committed > self.position.applied.load(Ordering::Relaxed) + APPLY_BACKLOG_LIMIT;
        if is_behind && class != Class::Vital {
            self.metrics.queues.refuse(Refused::Backlog);
            return Err(Error::TooManyRequests);
        }
        let (id, data) = encode();
        if data.len() > self.limits.max_request_bytes {
            self.metrics.queues.refuse(Refused::Size);
            return Err(Error::RequestTooLarge);
        }
        // The waiter is registered before the log gets the proposal. The log drops a proposal that has no
        // waiter, and the apply loop may finish it before `propose` returns.
        let handling = Handling { is_cancellable: class == Class::Write, is_sent: false };
        let answer = self.waiters.register(id, handling);
        let entry_bytes = data.len();
        if self.log.propose(id, Bytes::from(data), term).is_err() {
            self.waiters.forget(id);
            self.metrics.server.proposals_failed.inc();
            return Err(Error::Stopped);
        }
        Ok(Proposal { answer, id, entry_bytes })
    }
}

/// A pending proposal. An error from a timeout or a shutdown does not mean that the request has failed: its
/// entry may still commit. Only the `Waiters` can tell that a proposal was withdrawn.
pub(crate) struct Proposal {
    pub(crate) answer: oneshot::Receiver<Settled>,
    pub(crate) id: u64,
    pub(crate) entry_bytes: usize,
}

impl Future for Proposal {
    type Output = Result<Response, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(match ready!(Pin::new(&mut self.answer).poll(context)) {
            Ok(Ok(Ok(response))) => Ok(response),
            Ok(Ok(Err(error))) => Err(Error::from(error)),
            Ok(Err(lost)) => Err(Error::from(lost)),
            // The apply loop has stopped.
            Err(_) => Err(Error::Stopped),
        })
    }
}

/// Generates unique request ids: 16 bits of the member id, then 40 bits of the start time in milliseconds and
/// an 8-bit counter that carries into them, so that ids also differ across restarts.
///
/// The apply loop matches entries to waiters by id alone, including other members' entries and replayed ones.
/// As in etcd, that assumes that no two members share both those 16 bits and a value of the counter, and that
/// the clock is not set back to a range that an earlier run has used.
#[derive(Debug)]
pub(super) struct RequestIds(AtomicU64);

impl RequestIds {
    /// Ids of `member_id`, from now on.
    pub(super) fn new(member_id: MemberId) -> Self {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let time = (since_epoch.as_millis() as u64 & ((1 << 40) - 1)) << 8;
        RequestIds(AtomicU64::new(member_id.get() << 48 | time))
    }

    /// The next id; never 0.
    fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_ids_carry_the_member_and_never_repeat() {
        let ids = RequestIds::new(MemberId::new(0xabcd_ef01));
        let a = ids.next();
        let b = ids.next();
        assert!(a != b && a >> 48 == 0xef01 && b >> 48 == 0xef01);
    }
}

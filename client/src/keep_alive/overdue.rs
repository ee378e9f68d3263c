//! Streams that were replaced because a renewal was overdue.
//!
//! The member of such a stream may be frozen, but it may also be slow, or behind a slow link. Then the new
//! stream is no faster, and only the late response keeps the lease. So the old stream is read for as long as
//! it may confirm something new.

use futures::{StreamExt as _, stream::BoxStream};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse},
};
use std::{
    collections::{HashMap, VecDeque},
    future::poll_fn,
    task::{Context, Poll, ready},
};
use tokio::{sync::mpsc, time::Instant};
use tonic::Status;

/// A stream is replaced after a third of a TTL, so the responses of an older one would come too late.
const MAX_STREAMS: usize = 3;

pub(super) type Responses = BoxStream<'static, Result<LeaseKeepAliveResponse, Status>>;

/// A stream on which no more renewals are sent.
pub(super) struct OverdueStream {
    pub(super) responses: Responses,
    /// When each unanswered renewal was sent.
    pub(super) pending: HashMap<LeaseId, Instant>,
    /// Keeps the request stream open, because a server may treat its end as the end of the call.
    pub(super) _requests: mpsc::UnboundedSender<LeaseKeepAliveRequest>,
}

impl OverdueStream {
    /// The next response to a pending renewal, and when that was sent. After an error no renewal is pending.
    fn poll_response(&mut self, context: &mut Context<'_>) -> Poll<(LeaseKeepAliveResponse, Instant)> {
        while let Some(Ok(response)) = ready!(self.responses.poll_next_unpin(context)) {
            if let Some(sent_at) = self.pending.remove(&response.id) {
                return Poll::Ready((response, sent_at));
            }
        }
        self.pending.clear();
        Poll::Pending
    }
}

/// The overdue streams that have pending renewals, oldest first.
#[derive(Default)]
pub(super) struct OverdueStreams(VecDeque<OverdueStream>);

impl OverdueStreams {
    pub(super) fn push(&mut self, stream: OverdueStream) {
        if self.0.len() == MAX_STREAMS {
            self.0.pop_front();
        }
        self.0.push_back(stream);
    }

    /// Stops waiting for the renewals of a lease that were sent up to `until`.
    pub(super) fn forget(&mut self, id: LeaseId, until: Instant) {
        self.0.retain_mut(|stream| {
            if stream.pending.get(&id).is_some_and(|sent_at| *sent_at <= until) {
                stream.pending.remove(&id);
            }
            !stream.pending.is_empty()
        });
    }

    /// The next late response, and when its renewal was sent. Cancel-safe.
    pub(super) async fn next(&mut self) -> (LeaseKeepAliveResponse, Instant) {
        poll_fn(|context| {
            let mut polls = self.0.iter_mut().map(|stream| stream.poll_response(context));
            let response = polls.find(Poll::is_ready).unwrap_or(Poll::Pending);
            self.0.retain(|stream| !stream.pending.is_empty());
            response
        })
        .await
    }
}

//! The task that renews leases.
//!
//! Each lease is renewed every third of its TTL, counted from the sending of the last renewal. The stream is
//! reopened when it breaks, or when a renewal gets no response for that long; a late response still counts,
//! see [`OverdueStreams`]. Every wait goes through [`Keeper::drive`], so that a lease's expiry is reported on
//! time whatever the task is waiting for.

use crate::{
    Client, Error, ErrorKind,
    refusals::Refusals,
    shared::{Command, Confirmed, Holder},
};
use futures::{
    FutureExt as _, StreamExt as _,
    stream::{self, BoxStream},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse},
};
use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    future::{Future, poll_fn},
    sync::atomic::Ordering,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{sync::mpsc, time::Instant};
use tonic::Status;

/// The delay before reopening a broken stream, and the minimum renewal interval.
const PAUSE: Duration = Duration::from_millis(500);

/// Starts the task, which exits when all senders are dropped.
pub(super) fn start(client: Client) -> mpsc::UnboundedSender<Command> {
    let (commands, receiver) = mpsc::unbounded_channel();
    let keeper = Keeper {
        client: client.clone(),
        commands: receiver,
        leases: HashMap::new(),
        timers: BTreeSet::new(),
        requests: None,
        stalled: false,
        overdue: OverdueStreams::default(),
    };
    client.inner.runtime.spawn(keeper.run());
    commands
}

/// Why a stream ended.
#[derive(PartialEq, Eq)]
enum Ended {
    /// Its member is isolated or stalled.
    Refused,
    Broken,
}

struct Keeper {
    client: Client,
    commands: mpsc::UnboundedReceiver<Command>,
    leases: HashMap<LeaseId, Lease>,
    /// The next timer of each lease.
    timers: BTreeSet<(Instant, LeaseId)>,
    /// The request sender of the open stream, if there is one.
    requests: Option<mpsc::UnboundedSender<LeaseKeepAliveRequest>>,
    /// The stream has stopped responding.
    stalled: bool,
    overdue: OverdueStreams,
}

struct Lease {
    holders: Vec<Holder>,
    /// The earliest time at which the lease may expire.
    deadline: Instant,
    /// When the pending renewal of the current stream was sent.
    sent_at: Option<Instant>,
    /// The renewal interval, and the timeout of a renewal.
    interval: Duration,
    timer: Instant,
}

impl Keeper {
    async fn run(mut self) {
        let mut refusals = Refusals::default();
        while let Some(first) = self.commands.recv().await {
            self.apply(first);
            while !self.leases.is_empty() {
                if self.connection(&mut refusals).await != Some(Ended::Refused) {
                    refusals.clear();
                }
            }
            self.overdue = OverdueStreams::default();
        }
    }

    /// Renews over one stream until it breaks or no lease needs it. Returns `None` if a wait was abandoned.
    async fn connection(&mut self, refusals: &mut Refusals) -> Option<Ended> {
        let (requests, receiver) = mpsc::unbounded_channel();
        (self.requests, self.stalled) = (Some(requests), false);
        let started = Instant::now();
        // Queued before opening: servers send the response headers only with the first renewal.
        let ids: Vec<_> = self.leases.keys().copied().collect();
        for id in ids {
            self.renew(id);
        }
        let client = self.client.clone();
        let error = match self.open(receiver, refusals).await? {
            Err(error) => Some(error),
            Ok(mut responses) => loop {
                match self.drive(responses.next()).await {
                    Some(Some(Ok(response))) => {
                        refusals.clear();
                        let sent_at =
                            self.leases.get_mut(&response.id).and_then(|lease| lease.sent_at.take());
                        self.on_response(response, sent_at);
                    }
                    Some(Some(Err(status))) => break Some(Error::from(status)),
                    Some(None) => break None,
                    None => {
                        self.set_aside(responses);
                        return None;
                    }
                }
            },
        };
        self.requests = None;
        if let Some(error) = error {
            if refusals.record(&error) {
                return Some(Ended::Refused);
            }
            if client.is_token_error(&error) {
                tracing::debug!(%error, "renewing the auth token for lease keep-alive");
            } else {
                tracing::warn!(%error, "error occurred during lease keep alive loop");
            }
            if client.options.require_leader && error.is_kind(ErrorKind::NoLeader) {
                self.leases.clear();
                self.timers.clear();
                return None;
            }
            // Even if the login fails, the leases stay valid until their deadlines.
            if let Err(error) = self.drive(client.renew_token(&error, started)).await? {
                tracing::warn!(%error, "failed to renew the auth token for lease keep-alive");
            }
        }
        self.drive(tokio::time::sleep(PAUSE)).await?;
        Some(Ended::Broken)
    }

    /// Opens a stream. Returns `None` if the wait was abandoned.
    async fn open(
        &mut self,
        requests: mpsc::UnboundedReceiver<LeaseKeepAliveRequest>,
        refusals: &mut Refusals,
    ) -> Option<Result<Responses, Error>> {
        // The future owns what it uses, because it outlives this call if the first response is overdue.
        let client = self.client.clone();
        let mut own_refusals = std::mem::take(refusals);
        let mut opening = Box::pin(async move {
            let opened = client.open_keep_alive(requests, &mut own_refusals).await;
            (opened, own_refusals)
        });
        let Some((opened, own_refusals)) = self.drive(&mut opening).await else {
            let responses = opening.map(|(opened, _)| stream::iter(opened.ok()).flatten()).flatten_stream();
            self.set_aside(responses.boxed());
            return None;
        };
        *refusals = own_refusals;
        Some(opened.map(|responses| responses.boxed()))
    }

    /// Sends no more renewals on the current stream, but keeps reading the responses to its pending ones.
    fn set_aside(&mut self, responses: Responses) {
        let Some(requests) = self.requests.take() else { return };
        let pending = self.leases.iter_mut().filter_map(|(id, lease)| Some((*id, lease.sent_at.take()?)));
        self.overdue.push(OverdueStream { responses, pending: pending.collect(), _requests: requests });
    }

    /// Awaits `work` while handling commands, timers and late responses. Returns `None` if no lease is left
    /// or the stream has stalled.
    async fn drive<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::pin!(work);
        while !self.leases.is_empty() && !self.stalled {
            let timer = self.timers.first().map_or_else(Instant::now, |(at, _)| *at);
            tokio::select! {
                done = &mut work => return Some(done),
                command = self.commands.recv() => match command {
                    Some(command) => self.apply(command),
                    // All holders have been dropped.
                    None => self.leases.clear(),
                },
                (response, sent_at) = self.overdue.next() => self.on_response(response, Some(sent_at)),
                () = tokio::time::sleep_until(timer) => self.fire_timers(Instant::now()),
            }
        }
        None
    }

    fn apply(&mut self, command: Command) {
        match command {
            Command::Keep { id, holder, deadline } => {
                let lease = self.leases.entry(id).or_insert_with(|| {
                    let interval = deadline.saturating_duration_since(Instant::now()) / 3;
                    Lease { holders: Vec::new(), deadline, sent_at: None, interval, timer: deadline }
                });
                lease.holders.push(holder);
                self.timers.insert((lease.timer, id));
                // A later holder gets its own confirmation too.
                if lease.sent_at.is_none() {
                    self.renew(id);
                }
            }
            Command::Leave { id, holder } => {
                let Some(lease) = self.leases.get_mut(&id) else { return };
                lease.holders.retain(|other| other.id != holder);
                if lease.holders.is_empty() {
                    self.remove(id);
                }
            }
        }
    }

    /// Handles the timers that are due.
    fn fire_timers(&mut self, now: Instant) {
        while let Some(&(at, id)) = self.timers.first().filter(|(at, _)| *at <= now) {
            let Some(lease) = self.leases.get(&id) else {
                self.timers.remove(&(at, id));
                continue;
            };
            match lease.sent_at {
                _ if lease.deadline <= now => self.remove(id),
                None => self.renew(id),
                Some(_) => {
                    tracing::debug!(id, "lease renewal timed out; reopening the stream");
                    self.stalled = true;
                    self.set_timer(id, None);
                }
            }
        }
    }

    /// Sends a renewal if a stream is open; otherwise opening one sends it.
    fn renew(&mut self, id: LeaseId) {
        let Some(lease) = self.leases.get_mut(&id) else { return };
        let now = Instant::now();
        let sent = self
            .requests
            .as_ref()
            .is_some_and(|requests| requests.send(LeaseKeepAliveRequest { id }).is_ok());
        lease.sent_at = sent.then_some(now);
        let next = if sent { now.checked_add(lease.interval.max(PAUSE)) } else { None };
        self.set_timer(id, next);
    }

    /// Handles the response to the renewal that was sent at `sent_at`.
    fn on_response(&mut self, response: LeaseKeepAliveResponse, sent_at: Option<Instant>) {
        let id = response.id;
        let Some(lease) = self.leases.get_mut(&id) else { return };
        let Ok(seconds @ 1..) = u64::try_from(response.ttl) else {
            for holder in &lease.holders {
                holder.is_lease_gone.store(true, Ordering::Release);
            }
            return self.remove(id);
        };
        // A response without a pending request is stale.
        let Some(sent_at) = sent_at else { return };
        // The response to an older renewal would move the deadline back.
        self.overdue.forget(id, sent_at);
        let ttl = Duration::from_secs(seconds);
        lease.deadline = sent_at.checked_add(ttl).unwrap_or(lease.deadline);
        lease.interval = ttl / 3;
        let confirmed = Confirmed { response, valid_until: lease.deadline };
        // A full queue drops the confirmation.
        for holder in &lease.holders {
            drop(holder.sender.try_send(confirmed.clone()));
        }
        // If this response was late, the next renewal may be pending already.
        let next = lease.sent_at.unwrap_or(sent_at).checked_add(lease.interval.max(PAUSE));
        self.set_timer(id, next);
    }

    /// Sets the lease's timer to `at`, but no later than its deadline.
    fn set_timer(&mut self, id: LeaseId, at: Option<Instant>) {
        let Some(lease) = self.leases.get_mut(&id) else { return };
        self.timers.remove(&(lease.timer, id));
        lease.timer = at.map_or(lease.deadline, |at| at.min(lease.deadline));
        self.timers.insert((lease.timer, id));
    }

    /// The lease has ended or has no holder left. Closing their queues notifies any holders.
    fn remove(&mut self, id: LeaseId) {
        if let Some(lease) = self.leases.remove(&id) {
            self.timers.remove(&(lease.timer, id));
            self.overdue.forget(id, Instant::now());
        }
    }
}

// Streams that were replaced because a renewal was overdue.
//
// The member of such a stream may be frozen, but it may also be slow, or behind a slow link. Then the new
// stream is no faster, and only the late response keeps the lease. So the old stream is read for as long as
// it may confirm something new.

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

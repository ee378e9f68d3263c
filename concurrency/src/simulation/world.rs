//! The state of one run: the virtual clock, the queue of future events, the store, and the clients.
//!
//! This is a discrete-event simulation. The executor takes the earliest event from the queue, and the clock
//! jumps to its time. Events with the same time happen in the order in which they were queued. The world runs
//! no code of the test and drops none of its futures, so its lock is never taken twice.

use super::{
    describe,
    host::whole_ms,
    kv::SimError,
    network::Outage,
    report::Trace,
    schedule::{Decider, Disturbance, Fault, Site},
};
use crate::{MemoryError, Renewal, memory::History};
use futures::{
    channel::{mpsc, oneshot},
    future::BoxFuture,
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{WatchCreateRequest, WatchResponse},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

pub(super) type ClientId = usize;
pub(super) type TaskId = usize;

/// The test itself is the first client. It suffers no delays and no faults.
pub(super) const TEST: ClientId = 0;
/// How long a response or a watch event takes at least. Without it, a client that polls would stop the clock.
pub(super) const LATENCY: Duration = Duration::from_millis(1);
/// How long `settle` waits for tokio timers, which it cannot see, and for clients that never become idle.
const SETTLE_TIME: Duration = Duration::from_secs(60);
/// Longer sleeps never end. The limit keeps virtual time within the range of `Instant` on every platform.
pub(super) const END_OF_TIME: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

pub(super) enum Event {
    /// A task that was woken gets its turn.
    Poll(TaskId),
    /// The tokio tasks of a client get their turn.
    Run(ClientId),
    /// A message arrives, at the store or at a client.
    Message(Box<dyn FnOnce(&mut World) + Send>),
    Timer(oneshot::Sender<()>),
    Renew(KeepAlive),
    /// A lease expires, unless it has been renewed since this event was queued.
    Expire(LeaseId),
}

impl Event {
    /// Returns whether this is the timer of a sleep that has been dropped.
    fn is_canceled(&self) -> bool {
        matches!(self, Event::Timer(timer) if timer.is_canceled())
    }
}

#[derive(Default)]
pub(super) struct Client {
    pub(super) name: String,
    pub(super) paused_until: Duration,
    /// Until when no message passes between the client and the store.
    pub(super) cut_off_until: Duration,
    /// When the latest of the client's tasks that the schedule has delayed runs.
    pub(super) delayed_until: Option<Duration>,
    /// When the longest of the client's calls of `Kv::sleep` ends.
    pub(super) sleeps_until: Duration,
    pub(super) has_crashed: bool,
    /// Whether the function that the client was spawned with has returned.
    pub(super) has_returned: bool,
    /// Whether the client's handle has been polled, or the client is the test.
    pub(super) is_awaited: bool,
    /// When the last of the client's watches without a start revision reaches the store.
    pub(super) watches_start: Option<Duration>,
}

struct Lease {
    owner: ClientId,
    ttl: Duration,
    /// The store never expires a lease early, but may do so this much late.
    grace: Duration,
    renewed_at: Duration,
}

impl Lease {
    fn deadline(&self) -> Duration {
        self.renewed_at + self.ttl + self.grace
    }
}

/// A client's renewals of one lease.
pub(super) struct KeepAlive {
    client: ClientId,
    lease: LeaseId,
    renewals: mpsc::UnboundedSender<Renewal>,
    /// `None` before the first renewal.
    valid_until: Option<Duration>,
    /// Whether the last renewal succeeded and nothing has held up the next one.
    is_routine: bool,
}

pub(super) struct Watch {
    pub(super) client: ClientId,
    /// Its start revision is the first that the client has not received.
    pub(super) request: WatchCreateRequest,
    pub(super) responses: mpsc::UnboundedSender<Result<WatchResponse, SimError>>,
}

pub(super) struct World {
    /// The `Instant` that stands for the start of the run.
    pub(super) origin: Instant,
    pub(super) now: Duration,
    /// When something other than a routine renewal last happened.
    pub(super) busy_at: Duration,
    /// Whether only renewals have happened for so long that further delays and faults would show nothing new.
    pub(super) is_dormant: bool,
    pub(super) last_outage: Option<Outage>,
    pub(super) max_txn_ops: usize,
    pub(super) max_request_bytes: usize,
    /// Future events by their time, and then by the order in which they were queued.
    queue: BTreeMap<(Duration, u64), Event>,
    queued_count: u64,
    pub(super) history: History,
    leases: BTreeMap<LeaseId, Lease>,
    /// The watches that have received all their events. Any other watch belongs to a queued message.
    pub(super) idle_watches: Vec<Watch>,
    pub(super) clients: Vec<Client>,
    /// Tasks that the executor has yet to adopt.
    pub(super) spawned: Vec<(ClientId, BoxFuture<'static, ()>)>,
    /// The calls of `settle`, each with the time at which it stops waiting for the world to become idle.
    settling: Vec<(Duration, oneshot::Sender<()>)>,
    pub(super) decider: Decider,
    pub(super) trace: Trace,
}

impl World {
    pub(super) fn new(decider: Decider, max_txn_ops: usize, max_request_bytes: usize) -> Self {
        World {
            origin: Instant::now(),
            now: Duration::ZERO,
            busy_at: Duration::ZERO,
            is_dormant: false,
            last_outage: None,
            max_txn_ops,
            max_request_bytes,
            queue: BTreeMap::new(),
            queued_count: 0,
            history: History::new(),
            leases: BTreeMap::new(),
            idle_watches: Vec::new(),
            clients: vec![Client { name: "test".to_owned(), is_awaited: true, ..Client::default() }],
            spawned: Vec::new(),
            settling: Vec::new(),
            decider,
            trace: Trace::default(),
        }
    }

    pub(super) fn instant(&self) -> Instant {
        self.origin + self.now
    }

    pub(super) fn log(&mut self, client: ClientId, text: String) {
        self.trace.push(self.now, &self.clients[client].name, text);
    }

    pub(super) fn log_store(&mut self, text: String) {
        self.trace.push(self.now, "etcd", text);
    }

    pub(super) fn queue_at(&mut self, time: Duration, event: Event) {
        self.queued_count += 1;
        self.queue.insert((time, self.queued_count), event);
    }

    /// Returns the time of the next event, if there is one.
    pub(super) fn next_time(&mut self) -> Option<Duration> {
        while self.queue.first_entry()?.get().is_canceled() {
            self.queue.pop_first();
        }
        self.queue.keys().next().map(|(time, _)| *time).filter(|time| *time <= END_OF_TIME)
    }

    /// Takes the next event from the queue, and advances the clock to its time.
    pub(super) fn next_event(&mut self) -> Option<Event> {
        self.now = self.next_time()?.max(self.now);
        self.queue.pop_first().map(|(_, event)| event)
    }

    pub(super) fn sleep(&mut self, client: ClientId, duration: Duration) -> oneshot::Receiver<()> {
        let (timer, elapsed) = oneshot::channel();
        let end = self.now.saturating_add(duration);
        if end <= END_OF_TIME {
            self.clients[client].sleeps_until = self.clients[client].sleeps_until.max(end);
        }
        self.queue_at(end, Event::Timer(timer));
        elapsed
    }

    /// Returns whether the test may be waiting for `settle`, or for a sleep of its own or of a client.
    pub(super) fn awaits_a_sleep(&self) -> bool {
        !self.settling.is_empty()
            || self.clients.iter().any(|client| client.is_awaited && client.sleeps_until >= self.now)
    }

    pub(super) fn has_idle_watch(&self, client: ClientId) -> bool {
        self.idle_watches.iter().any(|watch| watch.client == client && !watch.responses.is_closed())
    }

    /// Returns the earliest time at which the client runs: now, or the end of its pause.
    pub(super) fn resume_time(&self, client: ClientId) -> Duration {
        self.now.max(self.clients[client].paused_until)
    }

    /// Returns whether the client has not crashed, and is not paused.
    pub(super) fn is_running(&self, client: ClientId) -> bool {
        !self.clients[client].has_crashed && self.clients[client].paused_until <= self.now
    }

    /// Asks the schedule what happens to a client. A paused client cannot pause again or crash, because a
    /// request that it has queued for the end of its pause would then be sent by a process that is not
    /// running.
    pub(super) fn decide(&mut self, client: ClientId, site: Site, possible: &[Fault]) -> Option<Disturbance> {
        if client == TEST || self.clients[client].has_crashed || self.is_dormant {
            return None;
        }
        let is_held_up = matches!(site, Site::Request | Site::WakeUp) && self.resume_time(client) > self.now;
        self.decider.decide(client, site, if is_held_up { &[] } else { possible })
    }

    /// Queues the `turn` of a task that was woken, unless its client crashes first.
    pub(super) fn wake(&mut self, client: ClientId, turn: Event, mut delay: Duration) {
        if let Some(disturbance) = self.decide(client, Site::WakeUp, &[Fault::Pause, Fault::Crash]) {
            let duration = disturbance.duration();
            match disturbance.fault {
                Some(Fault::Crash) => {
                    self.clients[client].has_crashed = true;
                    return self.log(client, "CRASHES".to_owned());
                }
                Some(_) => {
                    self.clients[client].paused_until = self.now + duration;
                    self.log(client, format!("PAUSES for {duration:?}"));
                }
                None => delay += self.delay_task(client, duration).unwrap_or_default(),
            }
        }
        self.queue_at(self.resume_time(client) + delay, turn);
    }

    /// Asks the schedule whether the client's remaining tokio tasks run later, and returns their delay.
    pub(super) fn defer_tasks(&mut self, client: ClientId) -> Option<Duration> {
        let disturbance = self.decide(client, Site::TaskSwitch, &[])?;
        self.delay_task(client, disturbance.duration())
    }

    /// Returns `delay`, unless another delay of this client has not passed yet. Delays that followed each other
    /// would add up, and make a timer later than the documentation promises.
    fn delay_task(&mut self, client: ClientId, delay: Duration) -> Option<Duration> {
        if self.clients[client].delayed_until.is_some_and(|until| until >= self.now) {
            return None;
        }
        self.clients[client].delayed_until = Some(self.resume_time(client) + delay);
        self.log(client, format!("has a task that runs {delay:?} late"));
        Some(delay)
    }

    pub(super) fn grant(
        &mut self,
        owner: ClientId,
        ttl_s: i64,
    ) -> Result<(LeaseId, Option<Disturbance>), MemoryError> {
        let id = self.history.grant(ttl_s)?;
        self.decider.note_ttl(ttl_s.unsigned_abs());
        let late_expiry = self.decide(owner, Site::Grant, &[Fault::SlowMessage]);
        let grace = late_expiry.map_or(Duration::ZERO, Disturbance::duration);
        let lease =
            Lease { owner, ttl: Duration::from_secs(ttl_s.unsigned_abs()), grace, renewed_at: self.now };
        self.queue_at(lease.deadline(), Event::Expire(id));
        self.leases.insert(id, lease);
        Ok((id, late_expiry))
    }

    /// Returns the whole seconds that are left of a lease's TTL.
    pub(super) fn time_to_live(&self, id: LeaseId) -> Result<i64, MemoryError> {
        let lease = self.leases.get(&id).ok_or(MemoryError::LeaseNotFound)?;
        Ok(lease.ttl.saturating_sub(self.now.saturating_sub(lease.renewed_at)).as_secs().cast_signed())
    }

    /// Ends a lease, and returns a description of the keys that were deleted with it.
    pub(super) fn revoke(&mut self, id: LeaseId) -> Result<String, MemoryError> {
        let keys = describe::key_names(self.history.keys().values().filter(|kv| kv.lease == id));
        self.history.revoke(id)?;
        self.leases.remove(&id);
        Ok(format!("which deletes {keys} (revision {})", self.history.revision()))
    }

    pub(super) fn expire(&mut self, id: LeaseId) {
        let Some(lease) = self.leases.get(&id) else { return };
        if lease.deadline() > self.now {
            return self.queue_at(lease.deadline(), Event::Expire(id));
        }
        // A new leader delays an expiry the most if it comes just before it. The owner may have crashed.
        let owner = lease.owner;
        if owner != TEST
            && let Some(election) = self.decider.decide(owner, Site::Expiry, &[Fault::LeaderChange])
            && election.fault.is_some()
        {
            self.begin_outage(election);
            return self.expire(id);
        }
        let owner = self.clients[owner].name.clone();
        if let Ok(effect) = self.revoke(id) {
            self.log_store(format!("expires lease {id} of {owner}, {effect}"));
            self.notify_watches();
        }
    }

    /// Makes each lease last for its full TTL after `time`, as a new leader does.
    pub(super) fn extend_leases(&mut self, time: Duration) {
        for lease in self.leases.values_mut() {
            lease.renewed_at = time;
        }
    }

    pub(super) fn keep_alive(
        &mut self,
        client: ClientId,
        lease: LeaseId,
    ) -> mpsc::UnboundedReceiver<Renewal> {
        let (renewals, receiver) = mpsc::unbounded();
        let keep_alive = KeepAlive { client, lease, renewals, valid_until: None, is_routine: false };
        self.queue_at(self.now, Event::Renew(keep_alive));
        receiver
    }

    /// Renews a lease as `oxetcd-client` does: after each third of the TTL, until the lease is gone or a
    /// whole TTL has passed without a renewal. Dropping `keep_alive` ends the client's stream of renewals.
    pub(super) fn renew(&mut self, mut keep_alive: KeepAlive) {
        let KeepAlive { client, lease: id, valid_until, .. } = keep_alive;
        if keep_alive.renewals.is_closed() || self.clients[client].has_crashed {
            return;
        }
        keep_alive.is_routine = false;
        if self.resume_time(client) > self.now {
            return self.queue_at(self.resume_time(client), Event::Renew(keep_alive));
        }
        if valid_until.is_some_and(|valid_until| valid_until <= self.now) {
            // An expiry is in the trace already.
            if self.leases.contains_key(&id) {
                self.log(client, format!("gives up on lease {id}, which was not renewed within its TTL"));
            }
            return;
        }
        let mut retry_at = None;
        if valid_until.is_some() && self.outage_for(client).is_none() && self.partition_end(client).is_none()
        {
            match self.decide(
                client,
                Site::Renewal,
                &[Fault::LostRenewals, Fault::Partition, Fault::Outage, Fault::LeaderChange],
            ) {
                Some(loss @ Disturbance { fault: Some(Fault::LostRenewals), .. }) => {
                    self.log(client, format!("CANNOT RENEW lease {id} for {:?}", loss.duration()));
                    retry_at = Some(self.now + loss.duration());
                }
                Some(cut @ Disturbance { fault: Some(Fault::Partition), .. }) => self.cut_off(client, cut),
                Some(outage) => self.begin_outage(outage),
                None => {}
            }
        }
        let outage_end = self.outage_for(client).map(|outage| outage.until);
        if let Some(time) = retry_at.or(outage_end).or(self.partition_end(client)) {
            return self.queue_at(time.min(valid_until.unwrap_or(time)), Event::Renew(keep_alive));
        }
        let Some(lease) = self.leases.get_mut(&id) else {
            return self.log(client, format!("renew lease {id} -> error: {}", MemoryError::LeaseNotFound));
        };
        lease.renewed_at = lease.renewed_at.max(self.now);
        let ttl = lease.ttl;
        _ = keep_alive
            .renewals
            .unbounded_send(Renewal { valid_until: self.instant() + ttl.min(END_OF_TIME) });
        keep_alive.valid_until = Some(self.now + ttl);
        keep_alive.is_routine = true;
        self.queue_at(self.now + whole_ms(ttl / 3), Event::Renew(keep_alive));
    }

    /// Returns whether nothing more will happen by itself, except that leases are renewed, and that
    /// tokio timers may fire.
    pub(super) fn is_idle(&self) -> bool {
        let is_routine = |keep_alive: &KeepAlive| {
            let is_wanted = keep_alive.is_routine && !keep_alive.renewals.is_closed();
            self.is_running(keep_alive.client) && is_wanted && self.leases.contains_key(&keep_alive.lease)
        };
        let is_renewed = |id: LeaseId| {
            self.queue
                .values()
                .any(|event| matches!(event, Event::Renew(keep_alive) if keep_alive.lease == id))
        };
        self.queue.range(..(END_OF_TIME, 0)).all(|(_, event)| match event {
            Event::Poll(_) | Event::Run(_) | Event::Message(_) => false,
            Event::Timer(timer) => timer.is_canceled(),
            Event::Renew(keep_alive) => is_routine(keep_alive),
            Event::Expire(id) => !self.leases.contains_key(id) || is_renewed(*id),
        })
    }

    /// Stops the faults, and returns a signal whose sender is dropped when the world has settled.
    pub(super) fn settle(&mut self) -> oneshot::Receiver<()> {
        self.decider.stop_faults();
        self.busy_at = self.now;
        let pauses = self.clients.iter().map(|client| client.paused_until);
        let messages = self.queue.iter().filter(|(_, event)| matches!(event, Event::Message(_)));
        let arrivals = messages.map(|((time, _), _)| *time);
        let expiries = self.leases.values().map(Lease::deadline);
        let recovered = pauses.chain(arrivals).chain(expiries).fold(self.now, Duration::max);
        let (sender, settled) = oneshot::channel();
        self.settling.push((recovered + SETTLE_TIME, sender));
        settled
    }

    /// Returns when a call of `settle` is due, unless an event comes first.
    pub(super) fn settle_time(&self) -> Option<Duration> {
        let limit = self.settling.iter().map(|(limit, _)| *limit).min()?;
        let is_idle = self.is_idle();
        let due = self.now.max(if is_idle { limit.min(self.busy_at + SETTLE_TIME) } else { limit });
        // The limit is for clients that stay busy. It must not keep an abandoned lease from expiring, which
        // may have been granted after the limit was set.
        let next = self.queue.iter().find(|(_, event)| !event.is_canceled());
        let is_preceded = next
            .is_some_and(|((time, _), event)| *time <= due || !is_idle && matches!(event, Event::Expire(_)));
        (!is_preceded).then_some(due)
    }

    /// Completes the calls of `settle` that are due at `time`.
    pub(super) fn finish_settling(&mut self, time: Duration) {
        self.now = time;
        let is_idle = self.is_idle();
        self.settling.retain(|(limit, _)| !is_idle && *limit > time);
    }

    /// Says who waits for what, with one line for each client that has not finished.
    pub(super) fn describe_waits(&self) -> String {
        let is_unfinished = |client: &Client| !client.has_returned && !client.has_crashed;
        let mut text = String::new();
        let mut has_unknown_wait = false;
        for (id, client) in self.clients.iter().enumerate().filter(|(_, client)| is_unfinished(client)) {
            let watches =
                self.idle_watches.iter().filter(|watch| watch.client == id && !watch.responses.is_closed());
            let mut waits: Vec<_> = watches.map(|watch| self.describe_watch(&watch.request)).collect();
            if id == TEST {
                let awaited =
                    self.clients[1..].iter().filter(|other| other.is_awaited && is_unfinished(other));
                waits.extend(awaited.map(|other| other.name.clone()));
            }
            has_unknown_wait |= waits.is_empty();
            let waits = match waits.is_empty() {
                true => {
                    "something other than a watch, such as a channel, a timer or its session's end".to_owned()
                }
                false => waits.join(" and "),
            };
            text += &format!("\n  {} waits for {waits}", client.name);
        }
        if has_unknown_wait {
            text += "\nThreads, sockets and real timers cannot wake simulated code. A wrapper of `Kv` must \
                forward `Kv::sleep`.";
        }
        text
    }

    /// Describes a watch. A waiter for a lock watches the key before its own, so that key's owner is named.
    fn describe_watch(&self, request: &WatchCreateRequest) -> String {
        let mut text = format!("a change of {}", describe::keys(&request.key, &request.range_end));
        if let Some(kv) = self.history.keys().get(&request.key).filter(|_| request.range_end.is_empty())
            && let Some(lease) = self.leases.get(&kv.lease)
        {
            text += &format!(", which has lease {} of {}", kv.lease, self.clients[lease.owner].name);
        }
        text
    }
}

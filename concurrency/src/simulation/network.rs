//! Carries requests, responses and watch events between the clients and the store, and applies their faults.
//!
//! The store is linearizable: it applies each request at most once, at a single instant after it was sent.
//! Requests are independent of each other, since a real client spreads them over several members. A request
//! that has left its client arrives even if the caller has dropped the call, has seen it fail, or has
//! crashed.

use super::{
    describe,
    kv::SimError,
    schedule::{Disturbance, Fault, Site, Symptom},
    world::{ClientId, Event, LATENCY, TEST, Watch, World},
};
use crate::MemoryError;
use futures::channel::oneshot;
use std::time::Duration;

/// How long a member waits for a quorum, with etcd's default election timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

type Reply<T> = oneshot::Sender<Result<T, SimError>>;
/// A response, and a description of the request with that response.
pub(super) type Applied<T> = Result<(T, String), MemoryError>;

/// A call to the store.
pub(super) struct Call<F> {
    pub(super) client: ClientId,
    /// A description of the request.
    pub(super) text: String,
    /// The faults that can happen to this kind of request.
    pub(super) faults: Vec<Fault>,
    /// Applies the request. Its second argument is how many revisions the serving member is behind.
    pub(super) apply: F,
    /// The start revision, if the call creates a watch.
    pub(super) watch_from: Option<i64>,
}

/// A time in which the cluster serves no client. A change of leader is a short outage.
#[derive(Clone, Copy)]
pub(super) struct Outage {
    since: Duration,
    pub(super) until: Duration,
    symptom: Symptom,
}

impl World {
    /// Returns the current outage, which never affects the test itself.
    pub(super) fn outage_for(&self, client: ClientId) -> Option<Outage> {
        self.last_outage.filter(|outage| client != TEST && self.now < outage.until)
    }

    pub(super) fn begin_outage(&mut self, disturbance: Disturbance) {
        let duration = disturbance.duration();
        let is_election = disturbance.fault == Some(Fault::LeaderChange);
        let symptom = if is_election { Symptom::Hangs } else { disturbance.symptom };
        self.log_store(match symptom {
            _ if is_election => format!("CHANGES ITS LEADER, which takes {duration:?}"),
            Symptom::Rejects => format!("has an OUTAGE of {duration:?}, in which calls and watches fail"),
            Symptom::TimesOut => format!("has an OUTAGE of {duration:?}, in which calls time out"),
            Symptom::Hangs => format!("has an OUTAGE of {duration:?}, in which calls hang"),
        });
        let until = self.now + duration;
        self.last_outage = Some(Outage { since: self.now, until, symptom });
        self.extend_leases(until);
        self.deliver_at(until, |world| {
            world.log_store("has a new leader, which gives each lease its full TTL".to_owned());
            world.notify_watches();
        });
        self.notify_watches();
    }

    /// Returns when the client's partition ends, if the client is cut off.
    pub(super) fn partition_end(&self, client: ClientId) -> Option<Duration> {
        Some(self.clients[client].cut_off_until).filter(|until| *until > self.now)
    }

    /// Cuts one client off. Unlike an outage, this extends no lease, and the other clients go on.
    pub(super) fn cut_off(&mut self, client: ClientId, disturbance: Disturbance) {
        let duration = disturbance.duration();
        self.log(client, format!("is CUT OFF for {duration:?}"));
        let until = self.now + duration;
        self.clients[client].cut_off_until = until;
        self.deliver_at(until, move |world| {
            world.log(client, "reaches the cluster again".to_owned());
            world.notify_watches();
        });
    }

    /// Delivers the store's response at `time`, or when a partition of its client has ended.
    fn respond_at<T: Send + 'static>(
        &mut self,
        time: Duration,
        client: ClientId,
        reply: Reply<T>,
        result: Result<T, SimError>,
    ) {
        self.deliver_at(time, move |world| match world.partition_end(client) {
            Some(until) => world.respond_at(until, client, reply, result),
            None => drop(reply.send(result)),
        });
    }

    fn deliver_at(&mut self, time: Duration, arrive: impl FnOnce(&mut World) + Send + 'static) {
        self.queue_at(time, Event::Message(Box::new(arrive)));
    }

    fn reply_after<T: Send + 'static>(
        &mut self,
        delay: Duration,
        reply: Reply<T>,
        result: Result<T, SimError>,
    ) {
        self.deliver_at(self.now + delay, move |_| drop(reply.send(result)));
    }

    /// Sends a request. If the client crashes, `reply` is dropped.
    pub(super) fn send<T, F>(&mut self, call: Call<F>, reply: Reply<T>)
    where
        T: Send + 'static,
        F: FnOnce(&mut World, i64) -> Applied<T> + Send + 'static,
    {
        let client = call.client;
        if self.clients[client].has_crashed {
            return;
        }
        if client == TEST {
            let (result, text) = self.apply(call, 0);
            self.log(TEST, text);
            self.notify_watches();
            return drop(reply.send(result));
        }
        // As a real client does, it holds a request back until its earlier watches have started.
        match self.clients[client].watches_start.filter(|time| *time >= self.now && call.watch_from.is_none())
        {
            Some(time) => self.deliver_at(time, |world| world.transmit(call, reply)),
            None => self.transmit(call, reply),
        }
    }

    /// Makes a request reach the store at `time`, after a compaction if `compacts` is set.
    fn arrive_at<T, F>(&mut self, time: Duration, compacts: bool, call: Call<F>, reply: Reply<T>)
    where
        T: Send + 'static,
        F: FnOnce(&mut World, i64) -> Applied<T> + Send + 'static,
    {
        if call.watch_from == Some(0) {
            let start = &mut self.clients[call.client].watches_start;
            *start = Some(time).max(*start);
        }
        self.deliver_at(time, move |world| {
            if compacts {
                world.compact_all();
            }
            world.serve(call, reply, 0);
        });
    }

    /// Applies the current partition or outage, or the schedule's fault, to a client's request.
    fn transmit<T, F>(&mut self, call: Call<F>, reply: Reply<T>)
    where
        T: Send + 'static,
        F: FnOnce(&mut World, i64) -> Applied<T> + Send + 'static,
    {
        let client = call.client;
        if self.clients[client].has_crashed {
            return;
        }
        if let Some(until) = self.partition_end(client) {
            self.log(client, format!("sends a request that waits for the network: {}", call.text));
            return self.arrive_at(until.max(self.resume_time(client)), false, call, reply);
        }
        if let Some(outage) = self.outage_for(client) {
            let delay = match outage.symptom {
                // Failures slow down, so that a client that retries without a pause does not use up the steps.
                Symptom::Rejects => {
                    Duration::from_millis(1 + (self.now - outage.since).as_millis().min(4000) as u64 / 4)
                }
                Symptom::TimesOut if call.watch_from.is_none() => REQUEST_TIMEOUT,
                _ => {
                    self.log(client, format!("sends a request that waits for a leader: {}", call.text));
                    return self.arrive_at(outage.until.max(self.resume_time(client)), false, call, reply);
                }
            };
            self.log(
                client,
                format!("{}: there is no leader, and the call fails after {delay:?}", call.text),
            );
            return self.reply_after(delay, reply, Err(SimError::Unavailable));
        }
        self.decider.note_request(client, &call.text);
        let Some(disturbance) = self.decide(client, Site::Request, &call.faults) else {
            return self.arrive_at(self.resume_time(client), false, call, reply);
        };
        let duration = disturbance.duration();
        let text = &call.text;
        match disturbance.fault {
            Some(Fault::Crash) => {
                self.clients[client].has_crashed = true;
                self.log(client, format!("CRASHES just before it sends: {text}"));
            }
            Some(Fault::Pause) => {
                self.clients[client].paused_until = self.now + duration;
                self.log(client, format!("PAUSES for {duration:?} just before it sends: {text}"));
                self.arrive_at(self.now + duration, false, call, reply);
            }
            Some(Fault::Outage | Fault::LeaderChange) => {
                self.begin_outage(disturbance);
                self.transmit(call, reply);
            }
            Some(Fault::Partition) => {
                self.cut_off(client, disturbance);
                self.transmit(call, reply);
            }
            Some(Fault::LostRequest) => {
                self.log(
                    client,
                    format!("{text}: the REQUEST IS LOST, and the call fails after {duration:?}"),
                );
                self.reply_after(duration, reply, Err(SimError::Unavailable));
            }
            Some(Fault::LostResponse) => {
                let (_, text) = self.apply(call, 0);
                self.log(
                    client,
                    format!("{text}, but the RESPONSE IS LOST, and the call fails after {duration:?}"),
                );
                self.notify_watches();
                self.reply_after(duration, reply, Err(SimError::Unavailable));
            }
            Some(Fault::DelayedWrite) => {
                self.log(client, format!("{text}: the call fails, but the WRITE IS STILL IN FLIGHT"));
                self.reply_after(LATENCY, reply, Err(SimError::Unavailable));
                self.deliver_at(self.now + LATENCY + duration, move |world| {
                    let (_, text) = world.apply(call, 0);
                    world.log_store(format!(
                        "applies the delayed write of {}: {text}",
                        world.clients[client].name
                    ));
                    world.notify_watches();
                });
            }
            // The member lags by one revision for each digit of the duration, so that shrinking reduces the
            // lag too.
            Some(Fault::StaleRead) => {
                self.serve(call, reply, 1 + i64::from(disturbance.duration_ms.ilog10()))
            }
            // What remains is a delay of the request, with or without a compaction before it arrives.
            fault => {
                self.log(client, format!("sends a request that arrives {}: {text}", disturbance.lateness()));
                let compacts = fault == Some(Fault::Compaction);
                self.arrive_at(self.resume_time(client) + duration, compacts, call, reply);
            }
        }
    }

    fn apply<T>(
        &mut self,
        call: Call<impl FnOnce(&mut World, i64) -> Applied<T>>,
        lag: i64,
    ) -> (Result<T, SimError>, String) {
        match (call.apply)(self, lag) {
            Ok((response, text)) => (Ok(response), text),
            Err(error) => (Err(SimError::Refused(error)), format!("{} -> error: {error}", call.text)),
        }
    }

    /// Applies a request that has arrived, and sends its response.
    fn serve<T: Send + 'static>(
        &mut self,
        call: Call<impl FnOnce(&mut World, i64) -> Applied<T>>,
        reply: Reply<T>,
        lag: i64,
    ) {
        let client = call.client;
        let (result, mut text) = self.apply(call, lag);
        if lag > 0 {
            text += ", from a MEMBER THAT LAGS";
        }
        let mut delay = LATENCY;
        let can_respond = !reply.is_canceled() && self.partition_end(client).is_none();
        let faults = [Fault::SlowMessage, Fault::Partition];
        let disturbance = if can_respond { self.decide(client, Site::Response, &faults) } else { None };
        match disturbance {
            Some(cut @ Disturbance { fault: Some(Fault::Partition), .. }) => {
                self.log(client, format!("{text}; the response waits for the network"));
                self.cut_off(client, cut);
            }
            Some(late) => {
                delay += late.duration();
                self.log(client, format!("{text}; the response is {}", late.lateness()));
            }
            None => self.log(client, text),
        }
        self.notify_watches();
        self.respond_at(self.now + delay, client, reply, result);
    }

    fn compact_all(&mut self) {
        let revision = self.history.revision();
        if self.history.compact(revision).is_ok() {
            self.log_store(format!("COMPACTS its history up to revision {revision}"));
        }
    }

    /// Queues a delivery for each idle watch that has something to receive. A watch has at most one delivery
    /// in flight, so its events arrive in order.
    pub(super) fn notify_watches(&mut self) {
        for mut watch in std::mem::take(&mut self.idle_watches) {
            if watch.responses.is_closed() {
                continue;
            }
            if self.partition_end(watch.client).is_some() {
                self.idle_watches.push(watch);
                continue;
            }
            if let Some(outage) = self.outage_for(watch.client) {
                if outage.symptom == Symptom::Rejects {
                    let keys = describe::keys(&watch.request.key, &watch.request.range_end);
                    self.log(watch.client, format!("watch of {keys} ends with an error: there is no leader"));
                    _ = watch.responses.unbounded_send(Err(SimError::Unavailable));
                } else {
                    self.idle_watches.push(watch);
                }
                continue;
            }
            let mut advanced = watch.request.clone();
            if self.history.advance(&mut advanced).is_none() {
                // A watch that keeps up is not affected by a compaction of other keys' changes.
                watch.request = advanced;
                self.idle_watches.push(watch);
            } else if watch.client == TEST {
                self.deliver_events(watch, None);
            } else {
                let faults = [Fault::SlowMessage, Fault::Compaction, Fault::Outage, Fault::Partition];
                let disturbance = self.decide(watch.client, Site::WatchEvent, &faults);
                if let Some(outage @ Disturbance { fault: Some(Fault::Outage), .. }) = disturbance {
                    self.idle_watches.push(watch);
                    self.begin_outage(outage);
                    continue;
                }
                if let Some(cut @ Disturbance { fault: Some(Fault::Partition), .. }) = disturbance {
                    self.cut_off(watch.client, cut);
                    self.idle_watches.push(watch);
                    continue;
                }
                let time = self.now + LATENCY + disturbance.map_or(Duration::ZERO, Disturbance::duration);
                self.deliver_at(time, move |world| world.deliver_events(watch, disturbance));
            }
        }
    }

    /// Gives a watch all events that it has not received, or ends it if some of them are compacted. A real
    /// client sees the same when it resumes a watch after a broken connection.
    fn deliver_events(&mut self, mut watch: Watch, disturbance: Option<Disturbance>) {
        if watch.responses.is_closed() {
            return;
        }
        if self.partition_end(watch.client).is_some() {
            return self.idle_watches.push(watch);
        }
        if disturbance.is_some_and(|disturbance| disturbance.fault == Some(Fault::Compaction)) {
            self.compact_all();
        }
        if let Some(response) = self.history.advance(&mut watch.request) {
            let keys = describe::keys(&watch.request.key, &watch.request.range_end);
            let late = disturbance.map_or(String::new(), |late| format!(", {},", late.lateness()));
            let is_canceled = response.canceled;
            let news = match is_canceled {
                true => {
                    format!("that it is canceled: revision {} is compacted", watch.request.start_revision)
                }
                false => describe::events(&response),
            };
            self.log(watch.client, format!("watch of {keys} reports{late} {news}"));
            _ = watch.responses.unbounded_send(Ok(response));
            if is_canceled {
                return;
            }
        }
        self.idle_watches.push(watch);
    }
}

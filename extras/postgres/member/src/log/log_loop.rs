//! The log loop: carries out the work of the protocol's replica.
//!
//! It has a thread and a runtime of its own, which also drives its connections to the database. So clients'
//! work cannot delay a heartbeat, and an append wakes no other thread.

use super::{
    Calls, Inbox, Mail, Membership, calls::Outcome, halt, membership, pace::Pace, peer_host::wrap, reader_id,
    registrations::RegistrationReader,
};
use crate::DatastoreError;
use oxetcd_datastore::{self as datastore, FollowerStatus, Leader, Output, Replica};
use oxetcd_machine::{MemberChange, MemberId};
use oxetcd_node::{
    FatalError, LogLink,
    log::{Committed, Entry, Event, MemberProgress, Payload, Read, Replication},
};
use oxetcd_storage_cached::CachedEngine;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::{sleep, sleep_until};

/// The interval between searches for members that are gone.
const EVICTION_INTERVAL: Duration = Duration::from_secs(1);

/// The log loop; see the module's header.
pub(crate) struct LogLoop {
    pub(crate) id: MemberId,
    pub(crate) replica: Replica<Read>,
    pub(crate) membership: Membership,
    pub(crate) calls: Calls,
    pub(crate) engine: Arc<CachedEngine>,
    pub(crate) member: LogLink,
    pub(crate) election_timeout: Duration,
    /// A member that is silent for this long is removed.
    pub(crate) member_timeout: Duration,
}

struct Worker {
    parts: LogLoop,
    started: Instant,
    leader: Option<MemberId>,
    term: u64,
    delivered: u64,
    discovered: Leader,
    /// When a leader was last known.
    led_at: Instant,
    is_available: bool,
    registrations: RegistrationReader,
    pace: Pace,
    next_eviction: Instant,
    /// The deadline for resigning; set once the member begins to stop.
    stop_by: Option<Instant>,
}

impl LogLoop {
    /// Runs until the member stops, on a runtime with one thread.
    pub(crate) async fn run(self, mut inbox: Inbox) {
        let now = Instant::now();
        let mut worker = Worker {
            delivered: self.member.applied(),
            pace: Pace::new(self.election_timeout),
            parts: self,
            started: now,
            leader: None,
            term: 0,
            discovered: Leader::default(),
            led_at: now,
            is_available: true,
            registrations: RegistrationReader::new(now),
            next_eviction: now,
            stop_by: None,
        };
        let failure = worker.serve(&mut inbox).await.err();
        worker.finish(failure, inbox).await;
    }
}

impl Worker {
    async fn serve(&mut self, inbox: &mut Inbox) -> Result<(), FatalError> {
        self.update_members();
        let mut mail = Vec::new();
        let timer = sleep_until(self.started.into());
        tokio::pin!(timer);
        loop {
            self.work()?;
            if self.stop_by.is_some_and(|limit| !self.parts.replica.is_writing() || Instant::now() >= limit) {
                return Ok(());
            }
            let deadline = (self.started + self.parts.replica.deadline()).into();
            if timer.is_elapsed() || deadline < timer.deadline() {
                timer.as_mut().reset(deadline);
            }
            tokio::select! {
                biased;
                outcome = self.parts.calls.next() => match outcome? {
                    Outcome::Completed(response) => self.parts.replica.completed(self.started.elapsed(), response),
                    Outcome::Verified(halted) => self.parts.replica.verified(self.started.elapsed(), halted),
                },
                () = inbox.receive(&mut mail) => {
                    let now = self.started.elapsed();
                    mail.drain(..).try_for_each(|mail| self.handle(now, mail))?;
                }
                () = &mut timer => {}
            }
        }
    }

    fn handle(&mut self, now: Duration, mail: Mail) -> Result<(), FatalError> {
        let replica = &mut self.parts.replica;
        match mail {
            Mail::Propose { id, entry, term } => {
                if self.parts.member.mark_sent(id) {
                    replica.propose(now, id, entry, term);
                }
            }
            Mail::Read(read) => replica.read(now, read),
            Mail::Step { from, sessions, message } => {
                if !replica.step_in_session(now, from, sessions, message) {
                    self.registrations.refused(from, sessions.from);
                }
            }
            Mail::Undelivered(message) => replica.undelivered(now, message),
            Mail::Transfer(to) => replica.transfer(to.get()),
            Mail::Replication(response) => drop(response.send(self.replication())),
            Mail::Fail(error) => return Err(error),
            Mail::Stop => {
                self.stop_by.get_or_insert(Instant::now() + self.parts.election_timeout);
                self.update_members();
            }
        }
        Ok(())
    }

    fn work(&mut self) -> Result<(), FatalError> {
        let now = Instant::now();
        if now >= self.next_eviction {
            self.next_eviction = now + EVICTION_INTERVAL;
            self.evict();
        }
        self.registrations.refresh(&mut self.parts, now, now - self.started);
        let LogLoop { replica, member, calls, .. } = &mut self.parts;
        replica.applied(member.applied());
        let mut messages = Vec::new();
        let outputs = replica.poll(now - self.started, &|id| member.is_awaited(id));
        for recovery in replica.take_recovery() {
            calls.recover(recovery);
        }
        for output in outputs {
            match output {
                Output::Call(call) => self.parts.calls.start(call, || self.pace.pause(&self.parts.engine)),
                Output::Send(to, message) => {
                    messages.push(wrap(self.parts.id.get(), to, self.parts.replica.sessions(to), &message))
                }
                Output::Discovered(leader) => self.discover(leader),
                Output::Deliver { first_index, term, entries } => {
                    // Sends the queued messages first: a membership change may remove their recipient.
                    self.parts.member.peers.send(std::mem::take(&mut messages));
                    self.deliver(first_index, term, entries)?;
                }
                Output::Release(index, reads) => self.parts.member.release_reads(index, reads),
                Output::Leader { id, term } => self.leader_changed(MemberId::unless_zero(id), term),
                Output::Rejected(id) => self.parts.member.reject(id),
                Output::Stop(stop) => return Err(DatastoreError::from(stop).into()),
            }
        }
        self.parts.member.peers.send(messages);
        self.update_availability(now);
        Ok(())
    }

    fn deliver(
        &mut self,
        first_index: u64,
        term: u64,
        entries: Vec<datastore::Entry>,
    ) -> Result<(), FatalError> {
        let mut committed = Vec::with_capacity(entries.len());
        for (index, entry) in (first_index..).zip(entries) {
            let payload = match entry {
                datastore::Entry::Data(data) => Payload::Data(data),
                datastore::Entry::Change(data) => {
                    let decided = self.parts.membership.decide(index, data)?;
                    if let Ok(change) = &decided.verdict {
                        tracing::info!(member = format!("{:x}", change.id()), %change, terminal.routine = true, "members changed");
                    }
                    self.update_members();
                    Payload::Change(Box::new(decided))
                }
            };
            committed.push(Entry { index, term, payload });
            self.delivered = index;
        }
        self.parts.member.sink.commit(Committed::Entries(committed))
    }

    fn update_members(&mut self) {
        let LogLoop { id, membership, replica, .. } = &mut self.parts;
        let is_learner = membership.members.get(id).is_some_and(|member| member.is_learner);
        let can_lead = !is_learner && !membership.removed.contains(id) && self.stop_by.is_none();
        replica.set_members(membership.members.keys().map(|id| id.get()).collect(), can_lead);
    }

    fn discover(&mut self, leader: Leader) {
        if !self.parts.membership.removed.contains(&MemberId::new(leader.id)) {
            self.parts.member.peers.add(leader.id, &leader.peer_urls);
            if leader != self.discovered {
                self.parts.member.peers.update(leader.id, &leader.peer_urls);
                self.discovered = leader;
            }
        }
    }

    fn leader_changed(&mut self, leader: Option<MemberId>, term: u64) {
        if std::mem::replace(&mut self.term, term) != term {
            self.parts.member.sink.report(Event::Term(term));
        }
        // The engine checks whether the database has room for the largest unconfirmed batch. On a full disk,
        // each term ends with a batch that does not fit, while heartbeats and reads still succeed.
        self.parts.engine.probe_space(std::mem::take(&mut self.parts.calls.unconfirmed_bytes));
        self.leader = leader;
        self.parts.member.sink.report(Event::Leader { leader, term });
        // A leader that resigns for shutdown keeps its term in the engine, so that it can still flush. Its
        // successor's flush fences it off.
        if self.stop_by.is_none() {
            self.parts.engine.set_leader_term((leader == Some(self.parts.id)).then_some(term));
        }
    }

    /// Reports when the database becomes unavailable or available. Requests wait through a short outage, as
    /// they do through an election. After that they fail at once.
    fn update_availability(&mut self, now: Instant) {
        let LogLoop { calls, member, replica, .. } = &mut self.parts;
        if self.leader.is_some() {
            self.led_at = now;
            calls.forget_failures();
        }
        let limit = replica.write_timeout();
        let is_available = now < self.led_at + limit || !calls.is_failing(limit);
        if std::mem::replace(&mut self.is_available, is_available) != is_available {
            member.sink.report(Event::Available(is_available));
        }
    }

    /// Removes the members that have stopped, or the member list would grow with every replaced pod. A member
    /// that an operator has added, and that has never started, is kept.
    fn evict(&mut self) {
        let Some((_, followers)) = self.parts.replica.followers() else { return };
        for FollowerStatus { id, silence, .. } in followers {
            let id = MemberId::new(id);
            let is_gone = silence > self.parts.member_timeout
                && self.parts.member.sink.state().members().get(id).is_some_and(|member| {
                    !member.name.is_empty()
                        && !self.parts.engine.readers().contains(&reader_id(&member.peer_urls))
                });
            if is_gone {
                tracing::info!(member = format!("{id:x}"), ?silence, "removing a member that has stopped");
                let entry = membership::encode(0, MemberChange::Remove(id), 0);
                self.parts.replica.propose(self.started.elapsed(), 0, entry, Some(self.term));
            }
        }
    }

    fn replication(&self) -> Replication {
        let progress = |id, matched: u64, recently_active| {
            let learner = self.parts.membership.members.get(&id)?.is_learner;
            let next = matched.saturating_add(1);
            Some(MemberProgress { id, matched, next, recently_active, learner, snapshot_pending: false })
        };
        let mut all = Vec::new();
        if let Some((last, followers)) = self.parts.replica.followers() {
            all.extend(
                followers
                    .iter()
                    .filter_map(|other| progress(MemberId::new(other.id), other.index, other.is_active)),
            );
            all.extend(progress(self.parts.id, last, true));
            all.sort_by_key(|member| member.id);
        }
        Replication { id: self.parts.id, leader: self.leader, progress: all }
    }

    /// Reports why the loop has ended, lets the member apply the delivered entries, and closes the engine.
    async fn finish(self, failure: Option<FatalError>, inbox: Inbox) {
        let LogLoop { calls, replica, member, engine, election_timeout: limit, .. } = self.parts;
        if failure.is_some() {
            engine.set_leader_term(None);
            member.sink.report(Event::Leader { leader: None, term: self.term });
            member.sink.report(Event::Available(false));
        }
        let stopped = async move {
            if self.stop_by.is_none() {
                inbox.discard_until_stop().await;
            }
        };
        let failure = halt::if_rolled_back(&*calls.store, &replica, failure, limit, stopped).await;
        let has_failed = failure.map(|error| member.fail(error)).is_some();
        member.sink.close();
        let deadline = Instant::now() + limit;
        while !has_failed && member.applied() < self.delivered && Instant::now() < deadline {
            sleep(Duration::from_millis(5)).await;
        }
        engine.close();
    }
}

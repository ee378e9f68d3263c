//! Members, a network and a database in simulated time.

use crate::{
    database::{Database, Sabotage, Server},
    history::{History, Verdict},
    member::Member,
};
use bytes::Bytes;
use fastrand::Rng;
use oxetcd_datastore::{
    Call, Entry, Evidence, Lane, Message, Output, Recovery, Registration, Response, SessionIds,
};
use std::{collections::BTreeMap, time::Duration};

/// The interval at which a member renews its registration.
const RENEWAL_MS: u64 = 500;

enum Request {
    Call(Call),
    Verify(Evidence, String),
}

impl Request {
    fn lane(&self) -> Lane {
        if let Request::Call(call) = self { call.lane() } else { Lane::Read }
    }
}

enum Event {
    Wake,
    Renew,
    /// A renewal that took so many milliseconds has committed.
    Renewed(u64),
    Registrations(Vec<Registration>),
    Message(u64, SessionIds, Message),
    Undelivered(Message),
    /// A request reaches the database. Unless it is awaited, its caller has timed out.
    Execute {
        request: Request,
        is_awaited: bool,
    },
    Response(Response),
    Verified(Option<String>),
}

pub(crate) struct Cluster {
    pub(crate) rng: Rng,
    pub(crate) now_ms: u64,
    /// The number of members on the original database. One more may follow them, on a copy.
    pub(crate) size: usize,
    pub(crate) members: Vec<Member>,
    pub(crate) database: Database,
    pub(crate) history: History,
    pub(crate) copy: Option<(Database, History)>,
    /// Where a pooler sends half of all calls, whatever their connection.
    pub(crate) pooler: Server,
    /// The share of messages and calls that go wrong, in percent.
    pub(crate) fault_percent: u32,
    /// Whether every message that cannot be sent comes back to its sender. Otherwise half of them do.
    pub(crate) returns_all_unsent: bool,
    /// How long the database takes for a sync. A commit waits for one or two.
    pub(crate) sync_ms: u64,
    /// Until when slow writes hold the head's lock, as even a refused claim does.
    locked_until_ms: u64,
    pub(crate) sabotage: Option<Sabotage>,
    /// Members start from this index.
    pub(crate) flushed: u64,
    pub(crate) calls: Vec<(usize, Lane)>,
    /// With the member's number and session.
    events: BTreeMap<(u64, u64), (usize, u64, Event)>,
    counter: u64,
}

impl Cluster {
    pub(crate) fn new(seed: u64, size: usize) -> Cluster {
        let mut cluster = Cluster {
            rng: Rng::with_seed(seed),
            now_ms: 0,
            size,
            members: Vec::new(),
            database: Database::default(),
            history: History::default(),
            copy: None,
            pooler: Server::Primary,
            fault_percent: 0,
            returns_all_unsent: false,
            sync_ms: 0,
            locked_until_ms: 0,
            sabotage: None,
            flushed: 0,
            calls: Vec::new(),
            events: BTreeMap::new(),
            counter: 0,
        };
        for at in 0..size {
            cluster.restart(at);
        }
        cluster
    }

    pub(crate) fn restart(&mut self, at: usize) {
        self.start(at, at as u64 + 1);
    }

    /// Copies the database, and starts member `id` on the copy. It may have the id and address of a running
    /// member.
    pub(crate) fn start_on_copy(&mut self, id: u64) {
        if self.copy.is_none() {
            self.copy = Some((Database::restored(&self.database.standby), self.history.clone()));
            self.start(self.size, id);
        }
    }

    fn start(&mut self, at: usize, id: u64) {
        let member = Member::new(id, self.size, self.flushed, self.rng.u64(..), self.now_ms);
        let registration = member.registration;
        match self.members.get_mut(at) {
            Some(old) => *old = member,
            None => self.members.push(member),
        }
        let registrations = self.side(at).0.register(id, registration);
        self.schedule(0, at, Event::Registrations(registrations));
        self.schedule(RENEWAL_MS, at, Event::Renew);
    }

    /// The database of a member, and the history of all who use it.
    fn side(&mut self, at: usize) -> (&mut Database, &mut History) {
        match &mut self.copy {
            Some((database, history)) if at == self.size => (database, history),
            _ => (&mut self.database, &mut self.history),
        }
    }

    fn schedule(&mut self, after_ms: u64, at: usize, event: Event) {
        self.counter += 1;
        let session = self.members[at].registration.session;
        self.events.insert((self.now_ms + after_ms, self.counter), (at, session, event));
    }

    fn is_faulty(&mut self) -> bool {
        self.rng.u32(..100) < self.fault_percent
    }

    fn delay_ms(&mut self) -> u64 {
        if self.is_faulty() && self.rng.bool() { self.rng.u64(..1500) } else { self.rng.u64(1..8) }
    }

    fn commit_ms(&mut self) -> u64 {
        if self.sync_ms == 0 { 0 } else { self.rng.u64(self.sync_ms..=2 * self.sync_ms) }
    }

    /// Proposes at a member, and returns the proposal's id.
    pub(crate) fn propose(&mut self, at: usize, term: Option<u64>) -> u64 {
        self.counter += 1;
        let id = self.counter;
        let now = self.members[at].clock(self.now_ms);
        self.side(at).1.proposed(id, term);
        let entry = Entry::Data(Bytes::copy_from_slice(&id.to_be_bytes()));
        self.members[at].replica.propose(now, id, entry, term);
        self.schedule(0, at, Event::Wake);
        id
    }

    pub(crate) fn read(&mut self, at: usize) {
        let now = self.members[at].clock(self.now_ms);
        let floor = self.side(at).1.log.len() as u64;
        self.members[at].replica.read(now, floor);
        self.schedule(0, at, Event::Wake);
    }

    pub(crate) fn run_for(&mut self, ms: u64) -> Verdict {
        let end_ms = self.now_ms + ms;
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= end_ms) {
            let ((time_ms, _), (at, session, event)) = next.remove_entry();
            self.now_ms = time_ms;
            self.handle(at, session == self.members[at].registration.session, event)?;
        }
        self.now_ms = end_ms;
        Ok(())
    }

    fn handle(&mut self, at: usize, is_same_process: bool, event: Event) -> Verdict {
        if let Event::Execute { request, is_awaited } = event {
            let response = self.execute(at, &request);
            if is_awaited && is_same_process {
                let delay_ms = self.delay_ms();
                self.schedule(
                    delay_ms,
                    at,
                    response.unwrap_or(Event::Response(Response::Failed(request.lane()))),
                );
            }
            return Ok(());
        }
        let now_ms = self.now_ms;
        let member = &mut self.members[at];
        let now = member.clock(now_ms);
        if member.stop.is_some() || !is_same_process && !matches!(event, Event::Message(..)) {
            return Ok(());
        }
        if member.paused_until_ms > now_ms {
            let left_ms = member.paused_until_ms - now_ms;
            self.schedule(left_ms, at, event);
            return Ok(());
        }
        match event {
            Event::Message(from, _, message) if self.sabotage == Some(Sabotage::SessionsAreIgnored) => {
                member.replica.step(now, from, message);
            }
            Event::Message(from, sessions, message) => {
                _ = member.replica.step_in_session(now, from, sessions, message)
            }
            Event::Undelivered(message) => member.replica.undelivered(now, message),
            Event::Response(response) => member.replica.completed(now, response),
            Event::Verified(halted) => member.replica.verified(now, halted),
            Event::Registrations(registrations) => member.replica.set_registrations(now, &registrations),
            Event::Renew => self.renew(at),
            Event::Renewed(took_ms) => self.renewed(at, took_ms),
            Event::Wake | Event::Execute { .. } => {}
        }
        self.poll(at)
    }

    fn poll(&mut self, at: usize) -> Verdict {
        let now_ms = self.now_ms;
        let member = &mut self.members[at];
        if !member.is_cut_from_records {
            member.replica.applied(member.delivered);
        }
        let since_ms =
            member.unrenewed_since_ms.filter(|_| self.sabotage != Some(Sabotage::NobodyIsDetached));
        member.replica.set_outage(Duration::from_millis(now_ms - since_ms.unwrap_or(now_ms)));
        let outputs = member.replica.poll(member.clock(now_ms), &|_| true);
        for recovery in member.replica.take_recovery() {
            match (recovery, self.sabotage) {
                (Recovery::Reconnect, Some(Sabotage::NoReconnect)) => {}
                (Recovery::Reconnect, _) => self.members[at].server = Server::Primary,
                (Recovery::Verify(_, reason), Some(Sabotage::DoubtIsProof)) => {
                    self.schedule(0, at, Event::Verified(Some(reason)));
                }
                (Recovery::Verify(evidence, reason), _) => self.call(at, Request::Verify(evidence, reason)),
            }
        }
        outputs.into_iter().try_for_each(|output| self.perform(at, output))?;
        let member = &mut self.members[at];
        let wake_ms = member.started_ms + member.replica.deadline().as_millis() as u64;
        if member.wake_ms <= now_ms || wake_ms < member.wake_ms {
            member.wake_ms = wake_ms;
            self.schedule(wake_ms - now_ms, at, Event::Wake);
        }
        Ok(())
    }

    /// The server that the next call of a member reaches.
    fn route(&mut self, at: usize) -> Server {
        match self.members[at].server {
            _ if at == self.size => Server::Primary,
            _ if self.members[at].is_cut_from_database => Server::Frozen,
            Server::Primary if self.pooler != Server::Primary && self.rng.bool() => self.pooler,
            Server::Primary if self.database.is_down => Server::Frozen,
            server => server,
        }
    }

    fn renew(&mut self, at: usize) {
        let took_ms = self.commit_ms();
        self.members[at].unrenewed_since_ms.get_or_insert(self.now_ms);
        if took_ms == 0 { self.renewed(at, 0) } else { self.schedule(took_ms, at, Event::Renewed(took_ms)) }
    }

    fn renewed(&mut self, at: usize, took_ms: u64) {
        self.schedule(RENEWAL_MS, at, Event::Renew);
        if self.route(at) == Server::Primary && !self.is_faulty() && !self.members[at].is_cut_from_records {
            self.members[at].unrenewed_since_ms = None;
            if self.sabotage != Some(Sabotage::PaceIsIgnored) {
                self.members[at].replica.renewed(Duration::from_millis(took_ms));
            }
            let Member { id, registration, .. } = &mut self.members[at];
            registration.beat += 1;
            // Without session ids the leader would consider all members stranded.
            registration.is_following =
                !matches!(self.sabotage, Some(Sabotage::NobodyIsStranded | Sabotage::SessionsAreIgnored));
            let id = *id;
            let registration = *registration;
            let registrations = self.side(at).0.register(id, registration);
            self.schedule(1, at, Event::Registrations(registrations));
        }
    }

    /// The response, or `None` for a failure.
    fn execute(&mut self, at: usize, request: &Request) -> Option<Event> {
        let is_unreplicated = self.is_faulty();
        let is_response_lost = self.is_faulty();
        let server = self.route(at);
        let sabotage = self.sabotage;
        let database = self.side(at).0;
        let tables = match server {
            Server::Primary => &mut database.primary,
            Server::Replaced => &mut database.replaced,
            Server::Replaying if matches!(request, Request::Call(call) if call.lane() == Lane::Read) => {
                &mut database.replaying
            }
            Server::Replaying | Server::Frozen => return None,
        };
        let response = match request {
            Request::Call(call) => Event::Response(tables.execute(call, sabotage)),
            Request::Verify(evidence, reason) => Event::Verified(tables.halt_if_behind(*evidence, reason)),
        };
        if let Event::Verified(Some(_))
        | Event::Response(Response::Claim(Some(_)) | Response::Append(Some(_)) | Response::Resign) =
            response
        {
            if is_unreplicated || server != Server::Primary {
                return None;
            }
            database.replicate();
        }
        (!is_response_lost).then_some(response)
    }

    fn call(&mut self, at: usize, request: Request) {
        self.calls.push((at, request.lane()));
        let mut delay_ms = self.delay_ms();
        let is_awaited = !self.is_faulty();
        if self.sync_ms > 0 && request.lane() == Lane::Write && at < self.size {
            self.locked_until_ms = self.locked_until_ms.max(self.now_ms + delay_ms) + self.commit_ms();
            delay_ms = self.locked_until_ms - self.now_ms;
        }
        if !is_awaited {
            self.schedule(1, at, Event::Response(Response::Failed(request.lane())));
        }
        self.schedule(delay_ms, at, Event::Execute { request, is_awaited });
    }

    fn perform(&mut self, at: usize, output: Output<u64>) -> Verdict {
        match output {
            Output::Call(call) => self.call(at, Request::Call(call)),
            Output::Send(to, message) => self.transmit(at, to, &message)?,
            Output::Discovered(_) => {}
            Output::Deliver { first_index, term, entries } => {
                if first_index != self.members[at].delivered + 1 || entries.is_empty() {
                    return Err(format!("member {at} delivers {} entries from {first_index}", entries.len()));
                }
                self.members[at].delivered += entries.len() as u64;
                let (database, history) = self.side(at);
                for (index, entry) in (first_index..).zip(&entries) {
                    history.delivered(index, term, entry, database.standby.head.last.index)?;
                }
            }
            Output::Release(index, reads) => {
                self.members[at].reads += reads.len() as u64;
                reads.into_iter().try_for_each(|floor| self.side(at).1.read(floor, index))?
            }
            Output::Leader { id, term } => {
                if term < std::mem::replace(&mut self.members[at].leader, (id, term)).1 {
                    return Err(format!("the term of member {at} falls"));
                }
                self.side(at).1.leads(id, term)?;
            }
            Output::Rejected(id) => self.side(at).1.rejected(id)?,
            Output::Stop(stop) => self.members[at].stop = Some(stop),
        }
        Ok(())
    }

    /// Sends to every process that has the id `to`.
    fn transmit(&mut self, from: usize, to: u64, message: &Message) -> Verdict {
        let (header, payload) = message.encode();
        let message = Message::decode(header, payload).map_err(|error| error.to_string())?;
        let sender = self.members[from].id;
        let sessions = self.members[from].replica.sessions(to);
        let delay_ms = self.delay_ms();
        let mut is_sent = false;
        for at in 0..self.members.len() {
            let is_cut = self.members[from].is_mute || self.members[at].is_deaf;
            if self.members[at].id == to && !is_cut && !self.is_faulty() {
                self.schedule(delay_ms, at, Event::Message(sender, sessions, message.clone()));
                is_sent = true;
            }
        }
        if !is_sent && (self.returns_all_unsent || self.rng.bool()) {
            self.schedule(delay_ms, from, Event::Undelivered(message));
        }
        Ok(())
    }

    /// The member on the original database that believes it leads in the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leads = |at: &usize| self.members[*at].leader.0 == *at as u64 + 1;
        (0..self.size).filter(leads).max_by_key(|at| self.members[*at].leader.1)
    }
}

//! Members, a network and a database in simulated time.

use crate::{
    database::{Database, Sabotage},
    history::{History, Verdict},
};
use bytes::Bytes;
use fastrand::Rng;
use oxetcd_datastore::{Call, Config, Entry, Lane, Leader, Message, Output, Replica, Response, Stop};
use std::{collections::BTreeMap, time::Duration};

pub(crate) const TIMEOUT_MS: u64 = 1000;

enum Event {
    Wake,
    Message(u64, Message),
    Undelivered(Message),
    /// A call reaches the database. Unless it is awaited, its caller has timed out.
    Execute {
        call: Call,
        is_awaited: bool,
    },
    Response(Response),
}

/// A read carries the length of the log at its start.
pub(crate) struct Member {
    pub(crate) replica: Replica<u64>,
    started_ms: u64,
    incarnation: u64,
    wake_ms: u64,
    pub(crate) delivered: u64,
    pub(crate) leader: (u64, u64),
    pub(crate) paused_until_ms: u64,
    pub(crate) is_cut_from_peers: bool,
    pub(crate) is_cut_from_database: bool,
    /// Whether it still uses the replaced primary, and whether it ever did.
    pub(crate) is_on_replaced: bool,
    pub(crate) was_on_replaced: bool,
    pub(crate) stop: Option<Stop>,
}

pub(crate) struct Cluster {
    pub(crate) rng: Rng,
    pub(crate) now_ms: u64,
    pub(crate) members: Vec<Member>,
    pub(crate) database: Database,
    pub(crate) history: History,
    /// The share of messages and calls that go wrong, in percent.
    pub(crate) fault_percent: u32,
    pub(crate) sabotage: Option<Sabotage>,
    /// Members start from this index.
    pub(crate) flushed: u64,
    pub(crate) calls: Vec<(usize, Lane)>,
    events: BTreeMap<(u64, u64), (usize, u64, Event)>,
    counter: u64,
}

impl Cluster {
    pub(crate) fn new(seed: u64, size: usize) -> Cluster {
        let mut cluster = Cluster {
            rng: Rng::with_seed(seed),
            now_ms: 0,
            members: Vec::new(),
            database: Database::default(),
            history: History::default(),
            fault_percent: 0,
            sabotage: None,
            flushed: 0,
            calls: Vec::new(),
            events: BTreeMap::new(),
            counter: 0,
        };
        for at in 0..size {
            let member = cluster.fresh(at, size);
            cluster.members.push(member);
            cluster.schedule(0, at, Event::Wake);
        }
        cluster
    }

    fn fresh(&mut self, at: usize, size: usize) -> Member {
        // Members need not agree on the election timeout.
        let timeout_ms = if at == 2 { TIMEOUT_MS * 2 / 5 } else { TIMEOUT_MS };
        let mut replica = Replica::new(Config {
            member: Leader { id: at as u64 + 1, peer_urls: Vec::new(), timeout_ms },
            heartbeat: Duration::from_millis(timeout_ms / 10),
            request_timeout: Duration::from_secs(7),
            applied: self.flushed,
            seed: self.rng.u64(..),
        });
        // The last member is unknown to the others, as one that joins is.
        replica.set_members((1..size as u64).collect(), true);
        self.counter += 1;
        Member {
            replica,
            started_ms: self.now_ms,
            incarnation: self.counter,
            wake_ms: 0,
            delivered: self.flushed,
            leader: (0, 0),
            paused_until_ms: 0,
            is_cut_from_peers: false,
            is_cut_from_database: false,
            is_on_replaced: false,
            was_on_replaced: false,
            stop: None,
        }
    }

    pub(crate) fn restart(&mut self, at: usize) {
        self.members[at] = self.fresh(at, self.members.len());
        self.schedule(0, at, Event::Wake);
    }

    fn clock(&self, at: usize) -> Duration {
        Duration::from_millis(self.now_ms - self.members[at].started_ms)
    }

    fn schedule(&mut self, after_ms: u64, at: usize, event: Event) {
        self.counter += 1;
        self.events.insert((self.now_ms + after_ms, self.counter), (at, self.members[at].incarnation, event));
    }

    fn is_faulty(&mut self) -> bool {
        self.rng.u32(..100) < self.fault_percent
    }

    fn delay_ms(&mut self) -> u64 {
        if self.is_faulty() && self.rng.bool() { self.rng.u64(..1500) } else { self.rng.u64(1..8) }
    }

    /// Proposes at a member, and returns the proposal's id.
    pub(crate) fn propose(&mut self, at: usize, term: Option<u64>) -> u64 {
        self.counter += 1;
        let (id, now) = (self.counter, self.clock(at));
        self.history.fenced.extend(term.map(|term| (id, term)));
        self.members[at].replica.propose(
            now,
            id,
            Entry::Data(Bytes::copy_from_slice(&id.to_be_bytes())),
            term,
        );
        self.schedule(0, at, Event::Wake);
        id
    }

    pub(crate) fn read(&mut self, at: usize) {
        let now = self.clock(at);
        self.members[at].replica.read(now, self.history.log.len() as u64);
        self.schedule(0, at, Event::Wake);
    }

    pub(crate) fn run_for(&mut self, ms: u64) -> Verdict {
        let end_ms = self.now_ms + ms;
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= end_ms) {
            let ((time_ms, _), (at, incarnation, event)) = next.remove_entry();
            self.now_ms = time_ms;
            self.handle(at, incarnation == self.members[at].incarnation, event)?;
        }
        self.now_ms = end_ms;
        Ok(())
    }

    fn handle(&mut self, at: usize, is_same_process: bool, event: Event) -> Verdict {
        if let Event::Execute { call, is_awaited } = event {
            let response = self.execute(at, &call);
            if is_awaited && is_same_process {
                let delay_ms = self.delay_ms();
                self.schedule(delay_ms, at, Event::Response(response));
            }
            return Ok(());
        }
        let (now, now_ms) = (self.clock(at), self.now_ms);
        let member = &mut self.members[at];
        if member.stop.is_some() || !is_same_process && !matches!(event, Event::Message(..)) {
            return Ok(());
        }
        if member.paused_until_ms > now_ms {
            let left_ms = member.paused_until_ms - now_ms;
            self.schedule(left_ms, at, event);
            return Ok(());
        }
        match event {
            Event::Message(from, message) => member.replica.step(now, from, message),
            Event::Undelivered(message) => member.replica.undelivered(now, message),
            Event::Response(response) => member.replica.completed(now, response),
            Event::Wake | Event::Execute { .. } => {}
        }
        member.replica.applied(member.delivered);
        for output in member.replica.poll(now, &|_| true) {
            self.perform(at, output)?;
        }
        let member = &mut self.members[at];
        let wake_ms = member.started_ms + member.replica.deadline().as_millis() as u64;
        if member.wake_ms <= now_ms || wake_ms < member.wake_ms {
            member.wake_ms = wake_ms;
            self.schedule(wake_ms - now_ms, at, Event::Wake);
        }
        Ok(())
    }

    fn execute(&mut self, at: usize, call: &Call) -> Response {
        let (failed, is_write) = (Response::Failed(call.lane()), call.lane() == Lane::Write);
        let (is_unreplicated, is_response_lost) = (self.is_faulty(), self.is_faulty());
        let (member, database) = (&self.members[at], &mut self.database);
        if let Some(replaced) = database.replaced.as_mut().filter(|_| member.is_on_replaced) {
            let response = replaced.execute(call, self.sabotage);
            return if is_write { failed } else { response };
        }
        if database.is_down || member.is_cut_from_database {
            return failed;
        }
        let response = database.primary.execute(call, self.sabotage);
        if matches!(response, Response::Claim(Some(_)) | Response::Append(Some(_)) | Response::Resign) {
            if is_unreplicated {
                return failed;
            }
            let known = database.standby.rows.last().map_or(0, |row| row.last.index);
            let new =
                database.primary.rows.iter().rposition(|row| row.last.index <= known).map_or(0, |at| at + 1);
            database.standby.rows.extend_from_slice(&database.primary.rows[new..]);
            database.standby.head = database.primary.head.clone();
        }
        if is_response_lost { failed } else { response }
    }

    fn perform(&mut self, at: usize, output: Output<u64>) -> Verdict {
        match output {
            Output::Call(call) => {
                self.calls.push((at, call.lane()));
                let (delay_ms, is_awaited) = (self.delay_ms(), !self.is_faulty());
                if !is_awaited {
                    self.schedule(1, at, Event::Response(Response::Failed(call.lane())));
                }
                self.schedule(delay_ms, at, Event::Execute { call, is_awaited });
            }
            Output::Send(to, message) => self.transmit(at, to as usize - 1, &message)?,
            Output::Discovered(_) => {}
            Output::Deliver { first_index, term, entries } => {
                if first_index != self.members[at].delivered + 1 || entries.is_empty() {
                    return Err(format!("member {at} delivers {} entries from {first_index}", entries.len()));
                }
                self.members[at].delivered += entries.len() as u64;
                for (index, entry) in (first_index..).zip(&entries) {
                    self.history.delivered(index, term, entry)?;
                }
            }
            Output::Release(index, reads) => {
                reads.into_iter().try_for_each(|floor| self.history.read(floor, index))?
            }
            Output::Leader { id, term } => {
                if term < std::mem::replace(&mut self.members[at].leader, (id, term)).1 {
                    return Err(format!("the term of member {at} falls"));
                }
                self.history.leads(id, term)?;
            }
            Output::Rejected(id) => self.history.rejected(id)?,
            Output::Stop(stop) => self.members[at].stop = Some(stop),
        }
        Ok(())
    }

    fn transmit(&mut self, from: usize, to: usize, message: &Message) -> Verdict {
        let (header, payload) = message.encode();
        let message = Message::decode(header, payload).map_err(|error| error.to_string())?;
        let is_cut = self.members[from].is_cut_from_peers || self.members[to].is_cut_from_peers;
        let delay_ms = self.delay_ms();
        if !is_cut && !self.is_faulty() {
            self.schedule(delay_ms, to, Event::Message(from as u64 + 1, message));
        } else if self.rng.bool() {
            self.schedule(delay_ms, from, Event::Undelivered(message));
        }
        Ok(())
    }

    /// The member that believes it leads in the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leads = |at: &usize| self.members[*at].leader.0 == *at as u64 + 1;
        (0..self.members.len()).filter(leads).max_by_key(|at| self.members[*at].leader.1)
    }
}

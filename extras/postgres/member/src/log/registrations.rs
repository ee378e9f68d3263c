//! Passes the members' registrations from the engine to the replica, and logs problems with them.

use super::{LogLoop, reader_id};
use oxetcd_machine::Member;
use oxetcd_node::log::Event;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// How often the engine is polled.
const INTERVAL: Duration = Duration::from_millis(50);
/// A member is not ready once it has failed to write to the database for this many election timeouts, and for
/// the write timeout.
const OUTAGE_TIMEOUTS: u32 = 3;
/// The delay before the first warning about a refused peer. A peer that has just started is refused until its
/// registration is read, which is normal.
const FIRST_WARNING: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const MAX_STRANGERS: usize = 64;

pub(super) struct RegistrationReader {
    next_refresh: Instant,
    heartbeats: u64,
    is_attached: bool,
    /// The sessions that reach the database but not this leader, and have been logged already.
    stranded: Vec<u64>,
    /// The sessions of refused peers, and when to warn of each.
    strangers: BTreeMap<u64, Instant>,
}

impl RegistrationReader {
    pub(super) fn new(now: Instant) -> RegistrationReader {
        RegistrationReader {
            next_refresh: now,
            heartbeats: 0,
            is_attached: true,
            stranded: Vec::new(),
            strangers: BTreeMap::new(),
        }
    }

    /// Passes the engine's outage and registrations to the replica, at most once per `INTERVAL`. `clock` is
    /// `now` on the replica's clock.
    pub(super) fn refresh(&mut self, log: &mut LogLoop, now: Instant, clock: Duration) {
        if now < self.next_refresh {
            return;
        }
        self.next_refresh = now + INTERVAL;
        let outage = log.engine.outage();
        log.replica.set_outage(outage);
        let limit = (log.election_timeout * OUTAGE_TIMEOUTS).max(log.replica.write_timeout());
        let is_attached = outage < limit && !log.engine.is_refused();
        if std::mem::replace(&mut self.is_attached, is_attached) != is_attached {
            log.member.sink.report(Event::Attached(is_attached));
        }
        let (heartbeats, readers) = log.engine.registrations();
        if std::mem::replace(&mut self.heartbeats, heartbeats) == heartbeats {
            return;
        }
        log.replica.renewed(log.engine.heartbeat_time());
        let registrations: Vec<_> = readers.iter().map(|(_, registration)| *registration).collect();
        log.replica.set_registrations(clock, &registrations);
        let name = |member: &Member| (reader_id(&member.peer_urls), member.name.clone());
        let names: BTreeMap<_, _> = log.membership.members.values().map(name).collect();
        let reported = std::mem::replace(&mut self.stranded, log.replica.stranded());
        for (reader, registration) in &readers {
            if self.stranded.contains(&registration.session) && !reported.contains(&registration.session) {
                tracing::warn!(
                    member = names.get(reader),
                    "a member can reach the database, but cannot reach this leader"
                );
            }
        }
        log.engine.set_following(names);
    }

    /// Notes a message from a peer that is not registered in this member's database.
    pub(super) fn refused(&mut self, peer: u64, session: u64) {
        let now = Instant::now();
        if self.strangers.len() >= MAX_STRANGERS {
            self.strangers.clear();
        }
        let warn_at = self.strangers.entry(session).or_insert(now + FIRST_WARNING);
        if now >= *warn_at && self.is_attached {
            *warn_at = now + WARNING_INTERVAL;
            tracing::warn!(
                peer = format!("{peer:x}"),
                "ignoring a peer that is not registered in this member's database; does it run on a copy?"
            );
        }
    }
}

//! The decisions of a *joiner*, which is a process without usable data: to bootstrap a cluster, to join
//! one, or to wait.
//!
//! The host works in rounds. It fetches the other processes' reports, passes those of this cluster to
//! [`Joiner::decide`], and carries out the resulting [`Step`]. If any running member answers, a cluster
//! exists, and [`joining`] decides. Otherwise [`bootstrap`] does, in which only the *founders* take part: the
//! initial members that the flags name. Both wait when in doubt, and both end in a [`Seat`]: the id and the
//! member list with which the host creates a log.
//!
//! **No id ever runs without the log that it has written.** It would have forgotten its votes and
//! acknowledged entries, and could elect a leader that lacks committed writes. So a joiner deals with two
//! member ids. Its *own* id is the one that it offers or applies for, and has never voted. Its *former* id
//! belongs to the data that it has lost or cannot open, and must leave the member list before the joiner
//! starts.

mod bootstrap;
mod joining;

use crate::{Findings, Identity, Record, Refusal, Report, Seat, Wait, Waiting};
use joining::RunningPeer;
use std::time::Duration;

/// How long a member with damaged data looks for a leader before it tries that data again. The cluster may
/// need that data for its quorum.
const RETRY_DAMAGED_AFTER: Duration = Duration::from_secs(30);
/// The disk space of a new WAL, which preallocates two segments.
pub const WAL_BYTES: u64 = 128 << 20;

/// What the data directory holds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Files {
    /// Whether there is a log or a database.
    pub has_data: bool,
    /// The number of copies of the data that were set aside.
    pub copies: usize,
    /// The free space on its disk.
    pub free_bytes: u64,
}

/// What the host does after a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Waits for the next round.
    Wait(Wait),
    /// Saves the record, then applies to the leader at `url`.
    Apply {
        /// The leader's peer URL.
        url: String,
        /// Why the member still waits.
        wait: Wait,
    },
    /// Sets any data aside, saves the record, and creates a log for its [`Seat`].
    Start,
    /// Tries to open the damaged data again.
    Retry,
    /// Exits.
    Stop(Refusal),
}

/// A process without usable data.
#[derive(Debug)]
pub struct Joiner {
    identity: Identity,
    files: Files,
    /// The member id that this process offers as a founder, or requests when joining.
    id: u64,
    /// The id of the first founder, if the last round allows this process to consent to a bootstrap by that
    /// id.
    first_initial_member: Option<u64>,
    /// When a leader last answered; at first, the joiner's start.
    leader_seen_at: Duration,
    /// Whether the data failed to open, but may be tried again.
    is_damaged: bool,
    /// The durable state. The host saves it before serving the first report, and when a [`Step`] says so.
    pub record: Record,
}

impl Joiner {
    /// Creates a joiner from what the data directory holds. `fresh_id` is a random member id other
    /// than 0.
    pub fn new(identity: Identity, mut record: Record, files: Files, fresh_id: u64) -> Joiner {
        // Damaged data may get repaired, so the next start tries it again. Rolled-back data must never vote
        // again.
        let is_repairable = record.fault.is_some() && !record.is_lost;
        if is_repairable {
            record.fault = None;
        }
        let mut joiner = Joiner {
            identity,
            files,
            id: fresh_id,
            first_initial_member: None,
            leader_seen_at: Duration::ZERO,
            is_damaged: is_repairable && files.has_data,
            record,
        };
        if joiner.is_empty() && joiner.is_initial_member() {
            joiner.offer_id();
        }
        joiner
    }

    /// The report that this process serves to the others.
    pub fn report(&self) -> Report {
        let Identity { name, peer_urls, token, founders, .. } = self.identity.clone();
        let waiting = Waiting {
            is_empty: self.is_empty(),
            founders,
            first_initial_member: self.first_initial_member.unwrap_or(0),
            former_id: self.former_id().unwrap_or(0),
            applies_to: if self.record.has_applied { self.record.cluster_id } else { 0 },
        };
        Report { id: self.id, name, peer_urls, token, waiting: Some(waiting), running: None }
    }

    /// Decides on one round's findings. `now` counts from [`Joiner::new`]; `has_peers` is whether any
    /// other URL is known. The random `fresh_id` replaces the joiner's id if that turns out to be used up.
    pub fn decide(&mut self, now: Duration, findings: &Findings, has_peers: bool, fresh_id: u64) -> Step {
        let peers: Vec<RunningPeer<'_>> =
            findings.answers.iter().filter_map(RunningPeer::from_answer).collect();
        // An id that has served or was removed must not start on an empty log. A founder's recorded offer can
        // be such an id if its log was lost later.
        if peers.iter().any(|peer| peer.knows_as_used(self.id)) {
            self.id = fresh_id;
        }
        if peers.iter().any(|peer| peer.state.is_leader) {
            self.leader_seen_at = now;
        }
        // Consent to a bootstrap lasts for one round, so it ends as soon as a process with data is seen.
        self.first_initial_member = None;

        let step = if peers.is_empty() {
            match self.try_bootstrap(now, findings) {
                Ok(seat) => self.take_seat(seat),
                Err(wait) => Step::Wait(wait),
            }
        } else {
            self.try_joining(&peers, findings.is_unlisted)
        };
        match step {
            // No other member could supply the data, so waiting would only hide the failure.
            Step::Wait(_) if self.files.has_data && !has_peers => Step::Stop(Refusal::Alone),
            // A replacement needs a leader, and the cluster may have none without this member's old data.
            Step::Wait(_) if self.is_damaged && now > self.leader_seen_at + RETRY_DAMAGED_AFTER => {
                Step::Retry
            }
            step => step,
        }
    }

    /// Whether the data directory shows no trace of a cluster. Only such a process takes part in a bootstrap.
    fn is_empty(&self) -> bool {
        !self.files.has_data && self.files.copies == 0 && self.record.cluster().is_none()
    }

    fn is_initial_member(&self) -> bool {
        self.identity.founders.contains(&self.identity.name)
    }

    /// The id under which this process was a member before, if the record has one.
    fn former_id(&self) -> Option<u64> {
        self.record.member_id().filter(|recorded| *recorded != self.id)
    }

    /// Records `seat`, so that a crash before the log is created resumes with the same id and members.
    fn take_seat(&mut self, seat: Seat) -> Step {
        debug_assert!(
            seat.members.iter().any(|member| member.id == seat.id),
            "a joiner starts only under a listed id"
        );
        debug_assert!(self.former_id() != Some(seat.id), "a former id never starts with a new log");
        let opened = Record::new(seat.id, seat.cluster_id, &seat.members);
        self.record = Record { seat: Some(seat), ..opened };
        Step::Start
    }
}

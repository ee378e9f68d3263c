//! Event counters, which show that a simulation exercised something.

use std::fmt;

/// The kinds of counted events.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Seen {
    /// Entries applied.
    Entry,
    /// Writes acknowledged.
    Write,
    /// Reads answered.
    Read,
    /// Leaders elected.
    Leader,
    /// Membership changes.
    MemberChange,
    /// Snapshots made.
    SnapshotMade,
    /// Snapshots received.
    SnapshotReceived,
    /// Crashes.
    Crash,
    /// Disk failures.
    DiskFailure,
    /// Torn logs.
    TornLog,
    /// Partitions.
    Partition,
    /// Writes that a learner has acknowledged.
    LearnerWrite,
    /// Reads that a learner has answered.
    LearnerRead,
}

const NAMES: [&str; 13] = [
    "entries applied",
    "writes acknowledged",
    "reads answered",
    "leaders elected",
    "changes of members",
    "snapshots made",
    "snapshots received",
    "crashes",
    "failures of disks",
    "torn logs",
    "partitions",
    "writes through learners",
    "reads at learners",
];

/// The counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts([u64; NAMES.len()]);

impl Counts {
    pub(crate) fn see(&mut self, what: Seen) {
        self.0[what as usize] += 1;
    }

    /// One count.
    pub fn of(&self, what: Seen) -> u64 {
        self.0[what as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Counts) {
        for (sum, more) in self.0.iter_mut().zip(other.0) {
            *sum += more;
        }
    }

    /// The smallest count.
    pub fn least(&self) -> u64 {
        self.0.into_iter().min().unwrap_or(0)
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<_> =
            self.0.iter().zip(NAMES).map(|(count, name)| format!("{count} {name}")).collect();
        to.write_str(&counts.join(", "))
    }
}

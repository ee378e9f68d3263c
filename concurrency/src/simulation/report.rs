//! What a run reports: its trace, and why it failed.

use super::Schedule;
use std::{fmt, time::Duration};

/// What happened in one run, with one line for each event. Print it with `{}`.
///
/// A call that was not disturbed is one event: the store applied it at once, and the response arrived a
/// millisecond later. Successful renewals of leases are left out. The wording may change in any release.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Trace(Vec<Line>);

#[derive(Clone, PartialEq, Eq)]
struct Line {
    time: Duration,
    actor: String,
    text: String,
}

/// A longer trace is printed without its middle, unless the format is `{:#}`.
const MAX_LINES_SHOWN: usize = 200;

impl Trace {
    /// Returns the number of events.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether nothing happened.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn push(&mut self, time: Duration, actor: &str, text: String) {
        self.0.push(Line { time, actor: actor.to_owned(), text });
    }
}

/// Prints at most 200 events. The format `{:#}` prints all of them.
impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.0.iter().map(|line| line.actor.chars().count()).max().unwrap_or(0);
        let hidden_count = if f.alternate() { 0 } else { self.len().saturating_sub(MAX_LINES_SHOWN) };
        let hidden = MAX_LINES_SHOWN / 2..MAX_LINES_SHOWN / 2 + hidden_count;
        for (at, Line { time, actor, text }) in self.0.iter().enumerate() {
            if !hidden.contains(&at) {
                writeln!(
                    f,
                    "{:4}. {:3}.{:03}s  {actor:width$}  {text}",
                    at + 1,
                    time.as_secs(),
                    time.subsec_millis()
                )?;
            } else if at == hidden.start {
                writeln!(f, "      ({hidden_count} events are not shown)")?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A run that failed. `Display` and `Debug` both print the whole report.
#[derive(Clone)]
#[non_exhaustive]
pub struct Failure {
    /// The panic and who raised it, or who waits for what in a test that cannot finish.
    pub reason: String,
    /// What happened up to the failure.
    pub trace: Trace,
    /// The schedule with which [`Simulation::run`](super::Simulation::run) repeats the failure.
    pub schedule: Schedule,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.trace.is_empty() {
            true => writeln!(f, "the simulation failed before any request reached the store:")?,
            false => writeln!(f, "the simulation failed after these events:")?,
        }
        self.trace.fmt(f)?;
        f.write_str(&self.reason)?;
        match self.schedule.seed() {
            Some(seed) => write!(f, "\n(before shrinking: Schedule::from_seed({seed}))"),
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

//! What a run reports: its trace, and why it failed.

use super::Schedule;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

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

impl Line {
    /// Returns what the line has in common with its repetitions: everything but its time and its numbers.
    fn pattern(&self) -> (&str, String) {
        (&self.actor, self.text.replace(|letter: char| letter.is_ascii_digit(), ""))
    }

    /// Returns whether the line reports a fault, which is written in capitals.
    fn is_fault(&self) -> bool {
        let mut words = self.text.split([' ', '(', ')', ',']);
        words.any(|word| word.len() >= 3 && word.bytes().all(|letter| letter.is_ascii_uppercase()))
    }
}

/// A row of a printed trace.
#[derive(Clone, Copy)]
enum Row {
    /// The event at this position.
    Event(usize),
    /// So many events that repeat earlier events.
    Folded(usize),
}

impl Row {
    fn events(&self) -> usize {
        match self {
            Row::Event(_) => 1,
            Row::Folded(count) => *count,
        }
    }
}

/// A longer trace is printed without its middle, unless the format is `{:#}`.
const MAX_ROWS_SHOWN: usize = 200;
/// A trace of at most so many events is printed whole, because lines that differ only in their numbers may be
/// what explains the failure.
const MAX_EVENTS_UNFOLDED: usize = 60;
/// How often a pattern of lines appears before its repetitions may be folded.
const REPETITIONS_SHOWN: usize = 2;
/// Fewer repetitions are not worth folding.
const MIN_LINES_FOLDED: usize = 4;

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

    /// Folds each stretch of lines that only repeat earlier lines, such as heartbeats. The last round of a stretch
    /// stays, because it shows the state before the next new event.
    fn folded_rows(&self) -> Vec<Row> {
        let patterns: Vec<_> = self.0.iter().map(Line::pattern).collect();
        let mut counts = BTreeMap::<_, usize>::new();
        let mut repeats = Vec::new();
        for (line, pattern) in self.0.iter().zip(&patterns) {
            let count = counts.entry(pattern).or_default();
            *count += 1;
            repeats.push(*count > REPETITIONS_SHOWN && !line.is_fault());
        }
        let mut rows = Vec::new();
        let mut start = 0;
        for stretch in repeats.chunk_by(|first, second| first == second) {
            let end = start + stretch.len();
            let round = BTreeSet::from_iter(&patterns[start..end]).len();
            let folded = stretch.len() - round;
            if stretch[0] && folded >= MIN_LINES_FOLDED {
                rows.push(Row::Folded(folded));
                start += folded;
            }
            rows.extend((start..end).map(Row::Event));
            start = end;
        }
        rows
    }

    fn write_rows(&self, f: &mut fmt::Formatter<'_>, rows: &[Row]) -> fmt::Result {
        let width = self.0.iter().map(|line| line.actor.chars().count()).max().unwrap_or(0);
        for row in rows {
            match *row {
                Row::Event(at) => {
                    let Line { time, actor, text } = &self.0[at];
                    let seconds = time.as_secs();
                    writeln!(
                        f,
                        "{:4}. {seconds:3}.{:03}s  {actor:width$}  {text}",
                        at + 1,
                        time.subsec_millis()
                    )?;
                }
                Row::Folded(count) => {
                    writeln!(f, "      ({count} events repeat earlier lines, apart from their numbers)")?
                }
            }
        }
        Ok(())
    }
}

/// Folds the repeated events of a long trace, and prints at most 200 lines. The format `{:#}` prints all events.
impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_whole = f.alternate() || self.len() <= MAX_EVENTS_UNFOLDED;
        let rows = if is_whole { (0..self.len()).map(Row::Event).collect() } else { self.folded_rows() };
        if is_whole || rows.len() <= MAX_ROWS_SHOWN {
            return self.write_rows(f, &rows);
        }
        let (first, rest) = rows.split_at(MAX_ROWS_SHOWN / 2);
        let (hidden, last) = rest.split_at(rows.len() - MAX_ROWS_SHOWN);
        self.write_rows(f, first)?;
        writeln!(f, "      ({} events are not shown)", hidden.iter().map(Row::events).sum::<usize>())?;
        self.write_rows(f, last)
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

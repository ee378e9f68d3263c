//! The table "Churning pods" of `docs/performance.md`, condensed from the figures of the phases.

use super::phases::Phase;
use crate::bench::page::table::{Figure, Table, number};
use std::fmt::Write;

const MAINTENANCE: &[Phase] = &[Phase::Compact, Phase::Defrag, Phase::List, Phase::Snapshot];
const MIB: f64 = 1024.0 * 1024.0;

/// The rows: a label, and the figure that it shows for some phases. Failures are summed over those phases.
/// Of any other figure, the row has the highest value.
const ROWS: [(&str, Figure, &[Phase]); 12] = [
    ("Unpaced updates/s", Figure::Rate, &[Phase::History]),
    ("Their watch lag (s)", Figure::WatchLag, &[Phase::History]),
    ("Compaction (s)", Figure::Seconds, &[Phase::Compact]),
    ("Defragmentation (s)", Figure::Seconds, &[Phase::Defrag]),
    ("List (s)", Figure::Seconds, &[Phase::List]),
    ("Snapshot (s)", Figure::Seconds, &[Phase::Snapshot]),
    ("Highest p99 during these four (ms)", Figure::P99, MAINTENANCE),
    ("Failed updates during these four", Figure::Failed, MAINTENANCE),
    ("Watch lag during these four (s)", Figure::WatchLag, MAINTENANCE),
    ("Restart after `kill -9` (s)", Figure::Seconds, &[Phase::Restart]),
    ("Database with the history (GB)", Figure::Database, &[Phase::Steady]),
    (
        "Peak memory without the page cache (MB)",
        Figure::AnonymousMemory,
        &[
            Phase::Fill,
            Phase::History,
            Phase::Steady,
            Phase::Compact,
            Phase::List,
            Phase::Snapshot,
            Phase::Defrag,
            Phase::Restart,
        ],
    ),
];

/// A Markdown table with a column for each server of `phases`, under `heads`. A cell is empty unless its
/// server has completed all phases of the row, and a row without any value is left out.
pub(super) fn markdown(phases: &Table, heads: &[String]) -> String {
    let mut text = format!("|Figure|{}|\n|---|{}\n", heads.join("|"), "--:|".repeat(heads.len()));
    for (label, figure, covered) in ROWS {
        let cells: Vec<String> = (0..heads.len())
            .map(|column| cell(phases, column, figure, covered).unwrap_or_default())
            .collect();
        if cells.iter().any(|cell| !cell.is_empty()) {
            writeln!(text, "|{label}|{}|", cells.join("|")).expect("writing to a string cannot fail");
        }
    }
    text
}

fn cell(phases: &Table, column: usize, figure: Figure, covered: &[Phase]) -> Option<String> {
    let median = |phase: &Phase| phases.median(&format!("{phase:?}"), figure, column);
    let values: Vec<f64> = covered.iter().map(median).collect::<Option<_>>()?;
    let highest = values.iter().copied().fold(0.0, f64::max);
    Some(match figure {
        Figure::Failed => figure.format(values.iter().sum()),
        Figure::Database => number(highest * MIB / 1e9),
        Figure::AnonymousMemory => number(highest * MIB / 1e6),
        _ => number(highest),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_combine_their_phases_and_are_empty_unless_all_have_run() {
        let heads = ["a".to_owned(), "b".to_owned()];
        let mut phases = Table::new("Phase", heads.to_vec());
        phases.add("History", Figure::Rate, 1, 2500.0);
        phases.add("Steady", Figure::Database, 0, 4096.0);
        phases.add("Compact", Figure::P99, 1, 5.0);
        for (phase, value) in [("Compact", 1.0), ("List", 4.0), ("Snapshot", 2.0), ("Defrag", 3.0)] {
            phases.add(phase, Figure::P99, 0, value);
            phases.add(phase, Figure::Failed, 0, value);
        }
        let expected = "|Figure|a|b|\n|---|--:|--:|\n\
            |Unpaced updates/s||2,500|\n\
            |Highest p99 during these four (ms)|4.00||\n\
            |Failed updates during these four|10||\n\
            |Database with the history (GB)|4.29||\n";
        assert_eq!(markdown(&phases, &heads), expected);
    }
}

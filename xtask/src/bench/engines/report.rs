//! A table of the page: a row for each figure, a column for each server.

use crate::bench::page::table::number;
use std::{collections::BTreeMap, fmt};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Figure {
    Puts,
    PutP99,
    Gets,
    GetP99,
    Lists,
    ListP99,
    Written,
    Disk,
    Memory,
    Restart,
}

impl Figure {
    /// In the order of the rows, which is that of the measurements.
    const ALL: [Figure; 10] = [
        Figure::Puts,
        Figure::PutP99,
        Figure::Gets,
        Figure::GetP99,
        Figure::Lists,
        Figure::ListP99,
        Figure::Written,
        Figure::Disk,
        Figure::Memory,
        Figure::Restart,
    ];

    pub(super) fn label(self) -> &'static str {
        match self {
            Figure::Puts => "Puts/s",
            Figure::PutP99 => "Put, p99 (ms)",
            Figure::Gets => "Gets/s",
            Figure::GetP99 => "Get, p99 (ms)",
            Figure::Lists => "Lists/s",
            Figure::ListP99 => "List, p99 (ms)",
            Figure::Written => "Written, with the WAL (MiB)",
            Figure::Disk => "Disk, without the WAL (MiB)",
            Figure::Memory => "Peak resident memory (MiB)",
            Figure::Restart => "Restart after a kill (s)",
        }
    }
}

#[derive(Default)]
pub(super) struct Run {
    figures: BTreeMap<Figure, f64>,
    /// Stands in place of the first figure that the run did not reach.
    pub(super) failure: Option<&'static str>,
}

impl Run {
    pub(super) fn record(&mut self, figure: Figure, value: f64) {
        self.figures.insert(figure, value);
    }
}

#[derive(Default)]
pub(super) struct Report {
    columns: Vec<(String, Vec<Run>)>,
}

impl Report {
    pub(super) fn add(&mut self, server: &str, run: Run) {
        match self.columns.iter_mut().find(|(name, _)| name == server) {
            Some((_, runs)) => runs.push(run),
            None => self.columns.push((server.to_owned(), vec![run])),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.columns.iter().map(|(name, _)| name.as_str()).collect();
        writeln!(out, "|Figure|{}|\n|---|{}", names.join("|"), "--:|".repeat(names.len()))?;
        for (row, figure) in Figure::ALL.into_iter().enumerate() {
            let cells: Vec<_> = self.columns.iter().map(|(_, runs)| cell(runs, row, figure)).collect();
            writeln!(out, "|{}|{}|", figure.label(), cells.join("|"))?;
        }
        Ok(())
    }
}

/// The median, or why a run ended at this row.
fn cell(runs: &[Run], row: usize, figure: Figure) -> String {
    if let Some(failure) = runs.iter().find_map(|run| run.failure.filter(|_| run.figures.len() == row)) {
        return failure.to_owned();
    }
    let mut values: Vec<f64> = runs.iter().filter_map(|run| run.figures.get(&figure).copied()).collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().map(number).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_medians_and_a_failure_follows_the_last_figure() {
        let run =
            |puts, failure| Run { figures: [(Figure::Puts, puts), (Figure::PutP99, 1.0)].into(), failure };
        let mut report = Report::default();
        report.add("a", run(9000.0, None));
        report.add("b", run(500.0, Some("killed")));
        report.add("a", run(1000.0, None));
        report.add("a", run(2000.0, None));
        let table = report.to_string();
        let rows =
            ["|Puts/s|2,000|500|", "|Put, p99 (ms)|1.00|1.00|", "|Gets/s||killed|", "|Get, p99 (ms)|||"];
        assert!(table.lines().skip(2).take(4).eq(rows), "{table}");
    }
}

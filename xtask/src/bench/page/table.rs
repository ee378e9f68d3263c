//! The figures of the page: a row for each load and figure, a column for each server.

use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Figure {
    Rate,
    P99,
    Longest,
    Cpu,
    Memory,
    AddedMemory,
    UntilHealthy,
    Seconds,
}

impl Figure {
    fn label(self) -> &'static str {
        match self {
            Figure::Rate => "requests/s",
            Figure::P99 => "p99, ms",
            Figure::Longest => "longest, ms",
            Figure::Cpu => "CPU, µs/request",
            Figure::Memory => "peak memory, MiB",
            Figure::AddedMemory => "added memory, MiB",
            Figure::Seconds => "time, s",
            Figure::UntilHealthy => "until healthy, s",
        }
    }
}

pub(super) struct Row {
    pub(super) load: String,
    pub(super) figure: Figure,
    /// For each server, the values of all rounds, sorted.
    rounds: Vec<Vec<f64>>,
}

impl Row {
    pub(super) fn medians(&self) -> impl Iterator<Item = f64> {
        self.rounds.iter().map(|values| values.get(values.len() / 2).copied().unwrap_or(f64::NAN))
    }
}

pub(super) struct Table {
    pub(super) servers: Vec<String>,
    pub(super) rows: Vec<Row>,
}

impl Table {
    pub(super) fn new(servers: Vec<String>) -> Table {
        Table { servers, rows: Vec::new() }
    }

    pub(super) fn add(&mut self, load: &str, figure: Figure, column: usize, value: f64) {
        let known = self.rows.iter().position(|row| row.load == load && row.figure == figure);
        let at = known.unwrap_or_else(|| {
            self.rows.push(Row {
                load: load.to_owned(),
                figure,
                rounds: vec![Vec::new(); self.servers.len()],
            });
            self.rows.len() - 1
        });
        let values = &mut self.rows[at].rounds[column];
        values.push(value);
        values.sort_by(f64::total_cmp);
    }
}

impl fmt::Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "| Load | Figure | {} |", self.servers.join(" | "))?;
        writeln!(out, "|---|---|{}", "--:|".repeat(self.servers.len()))?;
        let mut above = "";
        for row in &self.rows {
            let cells: Vec<String> = row.medians().map(number).collect();
            let load = if row.load == above { "" } else { &row.load };
            writeln!(out, "| {load} | {} | {} |", row.figure.label(), cells.join(" | "))?;
            above = &row.load;
        }
        Ok(())
    }
}

/// Small values get decimals, large ones thousands separators.
pub(super) fn number(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.2}"),
        10.0..100.0 => format!("{value:.1}"),
        _ => {
            let mut text = format!("{value:.0}");
            for at in (1..text.len()).rev().skip(2).step_by(3) {
                text.insert(at, ',');
            }
            text
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_medians_by_server() {
        let mut table = Table::new(vec!["a".into(), "b".into()]);
        for (a, b) in [(1_234_567.0, 0.1), (9e6, 9.0), (5.0, 0.25)] {
            table.add("put", Figure::Rate, 0, a);
            table.add("put", Figure::Rate, 1, b);
        }
        assert_eq!(table.to_string().lines().last(), Some("| put | requests/s | 1,234,567 | 0.25 |"));
    }
}

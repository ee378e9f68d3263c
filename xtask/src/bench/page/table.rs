//! The figures of the page: a row for each load and figure, a column for each server.

use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Figure {
    Rate,
    GreedyRate,
    P99,
    Longest,
    Cpu,
    Memory,
    AddedMemory,
    UntilHealthy,
    Seconds,
    Slowdown,
    Failed,
}

impl Figure {
    fn label(self) -> &'static str {
        match self {
            Figure::Rate => "requests/s",
            Figure::GreedyRate => "greedy client's requests/s",
            Figure::P99 => "p99, ms",
            Figure::Longest => "longest, ms",
            Figure::Cpu => "CPU, µs/request",
            Figure::Memory => "peak memory, MiB",
            Figure::AddedMemory => "added memory, MiB",
            Figure::Slowdown => "times its p99 alone",
            Figure::Failed => "failed requests",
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
        // Failures are recorded only where there are some.
        let none = if self.figure == Figure::Failed { 0.0 } else { f64::NAN };
        self.rounds.iter().map(move |values| values.get(values.len() / 2).copied().unwrap_or(none))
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

    /// A paragraph for each server that names the row in which it compares worst with the first.
    pub(super) fn worst_rows(&self) -> String {
        let mut text = String::new();
        for (column, server) in self.servers.iter().enumerate().skip(1) {
            let compared = self.rows.iter().filter(|row| row.figure != Figure::Slowdown).filter_map(|row| {
                let (base, own) = (row.medians().next()?, row.medians().nth(column)?);
                let handicap = if matches!(row.figure, Figure::Rate | Figure::GreedyRate) {
                    base / own
                } else {
                    own / base
                };
                (!handicap.is_nan()).then_some((handicap, row, base, own))
            });
            if let Some((_, row, base, own)) = compared.max_by(|a, b| a.0.total_cmp(&b.0)) {
                let (load, figure, first) = (&row.load, row.figure.label(), &self.servers[0]);
                let (own, base) = (number(own), number(base));
                text += &format!(
                    "**Worst row of {server}:** {load} ({figure}): {own}, where {first} has {base}.\n\n"
                );
            }
        }
        text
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
        table.add("put", Figure::Cpu, 0, 1.0);
        table.add("put", Figure::Cpu, 1, 2.0);
        assert_eq!(
            table.worst_rows(),
            "**Worst row of b:** put (requests/s): 0.25, where a has 1,234,567.\n\n"
        );
    }
}

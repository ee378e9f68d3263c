//! The Markdown table that every benchmark prints: a row for each load, and a column for each figure and
//! server. A cell shows the median of its rounds.

use super::Record;
use crate::target::Source;
use anyhow::{Context, Result};
use std::{collections::BTreeMap, fmt};

/// The most figures that fit side by side. More are printed as several tables, of two figures each.
const MAX_FIGURES: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Figure {
    /// The only figure of a table whose rows name their own units.
    Plain,
    Rate,
    GreedyRate,
    P99,
    Longest,
    Cpu,
    Memory,
    Seconds,
    Failed,
    LostLeases,
    WatchLag,
    AnonymousMemory,
    Database,
}

impl Figure {
    pub(in crate::bench) fn label(self) -> &'static str {
        match self {
            Figure::Plain => "",
            Figure::Rate => "Requests/s",
            Figure::GreedyRate => "Greedy requests/s",
            Figure::P99 => "p99 latency (ms)",
            Figure::Longest => "Longest put (ms)",
            Figure::Cpu => "CPU per request (µs)",
            Figure::Memory => "Peak memory (MiB)",
            Figure::Failed => "Failed requests",
            Figure::Seconds => "Time (s)",
            Figure::LostLeases => "Lost leases",
            Figure::WatchLag => "Watch lag (s)",
            Figure::AnonymousMemory => "Peak anonymous memory (MiB)",
            Figure::Database => "Database (MiB)",
        }
    }

    pub(in crate::bench) fn format(self, value: f64) -> String {
        if matches!(self, Figure::Failed | Figure::LostLeases) {
            format!("{value:.0}")
        } else {
            number(value)
        }
    }
}

struct Cells {
    load: String,
    figure: Figure,
    /// For each server, the values of all rounds, sorted.
    rounds: Vec<Vec<f64>>,
    /// Texts that stand in place of a number, by column.
    notes: BTreeMap<usize, String>,
}

impl Cells {
    /// Each server's median. Failure counts are recorded only when nonzero, so a missing value is 0.
    fn medians(&self) -> Vec<f64> {
        self.rounds.iter().map(|values| values.get(values.len() / 2).copied().unwrap_or(0.0)).collect()
    }

    /// The medians as text, which is empty for a server that has not reached this figure.
    fn texts(&self) -> Vec<String> {
        let text =
            |(median, values): (f64, &Vec<f64>)| match values.is_empty() && self.figure != Figure::Failed {
                true => String::new(),
                false => self.figure.format(median),
            };
        let mut texts: Vec<String> = self.medians().into_iter().zip(&self.rounds).map(text).collect();
        for (column, note) in &self.notes {
            texts[*column].clone_from(note);
        }
        texts
    }
}

pub(crate) struct Table {
    /// The head of the column that names the rows. With `|` in it and in those names, it is several columns.
    first_head: &'static str,
    servers: Vec<String>,
    cells: Vec<Cells>,
}

impl Table {
    pub(crate) fn new(first_head: &'static str, servers: Vec<String>) -> Table {
        Table { first_head, servers, cells: Vec::new() }
    }

    /// An empty table with a column for each of the `sources`.
    pub(crate) fn of(first_head: &'static str, sources: &[Source]) -> Table {
        Table::new(first_head, sources.iter().map(|source| source.name.clone()).collect())
    }

    /// Fills a table with what `measure` records for each of the `sources`.
    ///
    /// The servers take turns in each round (A B A B ...), so that a slowdown of the machine affects all
    /// alike.
    pub(in crate::bench) fn measure(
        first_head: &'static str,
        sources: &[Source],
        rounds: usize,
        measure: impl Fn(&Source, Record<'_>) -> Result<()>,
    ) -> Result<Table> {
        let mut table = Table::of(first_head, sources);
        for _ in 0..rounds.max(1) {
            for (column, source) in sources.iter().enumerate() {
                let mut record = |load: &str, figure: Figure, value| {
                    eprintln!("{}: {load}: {} {}", source.name, figure.label(), figure.format(value));
                    table.add(load, figure, column, value);
                };
                measure(source, &mut record).with_context(|| format!("on {}", source.name))?;
            }
        }
        Ok(table)
    }

    /// Adds the value of one round.
    pub(crate) fn add(&mut self, load: &str, figure: Figure, column: usize, value: f64) {
        let values = &mut self.cells_mut(load, figure).rounds[column];
        values.push(value);
        values.sort_by(f64::total_cmp);
    }

    /// Shows `text` in a cell of the figure [`Figure::Plain`].
    pub(crate) fn set_text(&mut self, load: &str, column: usize, text: String) {
        self.cells_mut(load, Figure::Plain).notes.insert(column, text);
    }

    fn cells_mut(&mut self, load: &str, figure: Figure) -> &mut Cells {
        let at = self.position(load, figure).unwrap_or_else(|| {
            let rounds = vec![Vec::new(); self.servers.len()];
            self.cells.push(Cells { load: load.to_owned(), figure, rounds, notes: BTreeMap::new() });
            self.cells.len() - 1
        });
        &mut self.cells[at]
    }

    /// One server's median over the rounds; `None` if it has not reached this figure.
    pub(in crate::bench) fn median(&self, load: &str, figure: Figure, column: usize) -> Option<f64> {
        let values = &self.cells[self.position(load, figure)?].rounds[column];
        values.get(values.len() / 2).copied()
    }

    fn position(&self, load: &str, figure: Figure) -> Option<usize> {
        self.cells.iter().position(|cells| cells.load == load && cells.figure == figure)
    }

    /// Names each figure in which another server beats the last.
    pub(in crate::bench) fn where_last_is_worse(&self) -> impl Iterator<Item = String> {
        self.cells.iter().filter_map(|cells| {
            let mut values = cells.medians();
            let sign = if matches!(cells.figure, Figure::Rate | Figure::GreedyRate) { -1.0 } else { 1.0 };
            let own = values.pop()?;
            let best = values.into_iter().min_by(|a, b| (sign * a).total_cmp(&(sign * b)))?;
            let text = || {
                let [own, best] = [own, best].map(|value| cells.figure.format(value));
                format!("{}. {}: {own} against {best}.", cells.load, cells.figure.label())
            };
            (sign * own > sign * best).then(text)
        })
    }

    /// The values of `key`, in the order of their first appearance.
    fn distinct<'a, T: PartialEq>(&'a self, key: impl Fn(&'a Cells) -> T) -> Vec<T> {
        self.cells.iter().map(key).fold(Vec::new(), |mut all, value| {
            all.extend((!all.contains(&value)).then_some(value));
            all
        })
    }

    /// Writes one Markdown table of `figures`, without the rows that have none of them.
    fn write(&self, figures: &[Figure], out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut heads = Vec::new();
        for figure in figures {
            let prefix =
                if *figure == Figure::Plain { String::new() } else { format!("{}, ", figure.label()) };
            heads.extend(self.servers.iter().map(|server| format!("{prefix}{server}")));
        }
        writeln!(out, "|{}|{}|", self.first_head, heads.join("|"))?;
        writeln!(
            out,
            "|{}{}",
            "---|".repeat(self.first_head.split('|').count()),
            "--:|".repeat(heads.len())
        )?;
        for load in self.distinct(|cells| &cells.load) {
            let cells = figures.iter().flat_map(|figure| match self.position(load, *figure) {
                Some(at) => self.cells[at].texts(),
                None => vec![String::new(); self.servers.len()],
            });
            let cells: Vec<String> = cells.collect();
            if cells.iter().any(|cell| !cell.is_empty()) {
                writeln!(out, "|{load}|{}|", cells.join("|"))?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let figures = self.distinct(|cells| cells.figure);
        let per_table = if figures.len() > MAX_FIGURES { 2 } else { MAX_FIGURES };
        for (index, figures) in figures.chunks(per_table).enumerate() {
            if index > 0 {
                writeln!(out)?;
            }
            self.write(figures, out)?;
        }
        Ok(())
    }
}

/// Small values get decimals, large ones thousands separators.
pub(in crate::bench) fn number(value: f64) -> String {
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
        let mut table = Table::new("Load", vec!["a".into(), "b".into()]);
        for (a, b) in [(1_234_567.0, 0.1), (9e6, 9.0), (5.0, 0.25)] {
            table.add("put", Figure::Rate, 0, a);
            table.add("put", Figure::Rate, 1, b);
        }
        assert_eq!(table.to_string().lines().last(), Some("|put|1,234,567|0.25|"));
        table.add("put", Figure::Cpu, 0, 3.0);
        table.add("put", Figure::Cpu, 1, 2.0);
        assert!(table.where_last_is_worse().eq(["put. Requests/s: 0.25 against 1,234,567."]));
    }

    #[test]
    fn figure_that_a_server_has_not_reached_is_empty() {
        let mut table = Table::new("Phase", vec!["a".into(), "b".into()]);
        table.add("join", Figure::Seconds, 1, 3.0);
        assert_eq!(table.to_string().lines().last(), Some("|join||3.00|"));
    }

    #[test]
    fn plain_table_has_only_servers_as_heads_and_may_hold_text() {
        let mut table = Table::new("Figure|Unit", vec!["a".into(), "b".into()]);
        table.set_text("puts|1/s", 0, "killed".into());
        table.add("puts|1/s", Figure::Plain, 1, 2000.0);
        assert_eq!(table.to_string(), "|Figure|Unit|a|b|\n|---|---|--:|--:|\n|puts|1/s|killed|2,000|\n");
    }

    #[test]
    fn wide_table_is_split_and_heads_name_figure_and_server() {
        let mut table = Table::new("Work", vec!["a".into()]);
        table.add("put", Figure::Rate, 0, 1.0);
        table.add("put", Figure::Failed, 0, 2.0);
        table.add("start", Figure::Seconds, 0, 3.0);
        table.add("start", Figure::Memory, 0, 4.0);
        let first = "|Work|Requests/s, a|Failed requests, a|\n|---|--:|--:|\n|put|1.00|2|\n";
        let second = "|Work|Time (s), a|Peak memory (MiB), a|\n|---|--:|--:|\n|start|3.00|4.00|\n";
        assert_eq!(table.to_string(), format!("{first}\n{second}"));
    }
}

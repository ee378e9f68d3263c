//! The figures of the page: a row for each load, a column for each figure and server.

use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::bench) enum Figure {
    Rate,
    GreedyRate,
    P99,
    Longest,
    Cpu,
    Memory,
    UntilHealthy,
    Seconds,
    Failed,
}

impl Figure {
    fn label(self) -> &'static str {
        match self {
            Figure::Rate => "requests/s",
            Figure::GreedyRate => "greedy requests/s",
            Figure::P99 => "p99, ms",
            Figure::Longest => "longest, ms",
            Figure::Cpu => "CPU, µs/request",
            Figure::Memory => "peak memory, MiB",
            Figure::Failed => "failed requests",
            Figure::Seconds => "time, s",
            Figure::UntilHealthy => "until healthy, s",
        }
    }
}

struct Cells {
    load: String,
    figure: Figure,
    /// For each server, the values of all rounds, sorted.
    rounds: Vec<Vec<f64>>,
}

impl Cells {
    /// Each server's median. Failure counts are recorded only when nonzero, so a missing value is 0.
    fn medians(&self) -> Vec<f64> {
        self.rounds.iter().map(|values| values.get(values.len() / 2).copied().unwrap_or(0.0)).collect()
    }
}

pub(in crate::bench) struct Table {
    servers: Vec<String>,
    cells: Vec<Cells>,
}

impl Table {
    pub(in crate::bench) fn new(servers: Vec<String>) -> Table {
        Table { servers, cells: Vec::new() }
    }

    pub(in crate::bench) fn add(&mut self, load: &str, figure: Figure, column: usize, value: f64) {
        let at = self.position(load, figure).unwrap_or_else(|| {
            self.cells.push(Cells {
                load: load.to_owned(),
                figure,
                rounds: vec![Vec::new(); self.servers.len()],
            });
            self.cells.len() - 1
        });
        let values = &mut self.cells[at].rounds[column];
        values.push(value);
        values.sort_by(f64::total_cmp);
    }

    fn position(&self, load: &str, figure: Figure) -> Option<usize> {
        self.cells.iter().position(|cells| cells.load == load && cells.figure == figure)
    }

    /// Names each figure in which another server beats the last.
    pub(in crate::bench) fn where_last_is_worse(&self) -> impl Iterator<Item = String> {
        self.cells.iter().filter_map(|cells| {
            let mut values = cells.medians();
            let sign = if matches!(cells.figure, Figure::Rate | Figure::GreedyRate) { -1.0 } else { 1.0 };
            let (own, best) =
                (values.pop()?, values.into_iter().min_by(|a, b| (sign * a).total_cmp(&(sign * b)))?);
            let text = || {
                format!("{} ({}), {} against {}", cells.load, cells.figure.label(), number(own), number(best))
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
}

impl fmt::Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (figures, servers) = (self.distinct(|cells| cells.figure), self.servers.join("|"));
        let heads: Vec<_> = figures.iter().map(|figure| format!("{}: {servers}", figure.label())).collect();
        writeln!(out, "| |{}|\n|---|{}", heads.join("|"), "--:|".repeat(figures.len() * self.servers.len()))?;
        for load in self.distinct(|cells| &cells.load) {
            let cells = figures.iter().flat_map(|figure| match self.position(load, *figure) {
                Some(at) => self.cells[at].medians().into_iter().map(number).collect(),
                None => vec![String::new(); self.servers.len()],
            });
            writeln!(out, "|{load}|{}|", cells.collect::<Vec<_>>().join("|"))?;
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
        let mut table = Table::new(vec!["a".into(), "b".into()]);
        for (a, b) in [(1_234_567.0, 0.1), (9e6, 9.0), (5.0, 0.25)] {
            table.add("put", Figure::Rate, 0, a);
            table.add("put", Figure::Rate, 1, b);
        }
        assert_eq!(table.to_string().lines().last(), Some("|put|1,234,567|0.25|"));
        table.add("put", Figure::Cpu, 0, 3.0);
        table.add("put", Figure::Cpu, 1, 2.0);
        assert!(table.where_last_is_worse().eq(["put (requests/s), 0.25 against 1,234,567"]));
    }
}

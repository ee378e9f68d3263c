//! Reads a member's metrics and its memory usage.

use anyhow::{Context, Result, ensure};
use oxetcd_testkit::usage;
use std::{
    collections::HashMap,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

/// The series of one scrape.
pub(crate) struct Scrape(HashMap<String, f64>);

impl Scrape {
    /// Scrapes the metrics at `address`.
    pub(crate) fn of(address: SocketAddr) -> Result<Scrape> {
        let mut socket = TcpStream::connect(address)?;
        socket.set_read_timeout(Some(Duration::from_secs(60)))?;
        // HTTP/1.0 has no chunks.
        write!(socket, "GET /metrics HTTP/1.0\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer)?;
        ensure!(answer.split(' ').nth(1) == Some("200"), "no metrics: {answer}");
        let lines = answer.lines().skip_while(|line| !line.is_empty()).filter(|line| !line.starts_with('#'));
        let series = lines.filter_map(|line| line.rsplit_once(' '));
        Ok(Scrape(series.filter_map(|(name, value)| Some((name.to_owned(), value.parse().ok()?))).collect()))
    }

    /// The value of a series, named with its labels.
    pub(crate) fn value(&self, series: &str) -> f64 {
        self.0.get(series).copied().unwrap_or(0.0)
    }

    /// All series, with their labels.
    pub(crate) fn series(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The sum of all series that `wanted` picks.
    pub(crate) fn sum(&self, wanted: impl Fn(&str) -> bool) -> f64 {
        self.0.iter().filter(|(name, _)| wanted(name)).map(|(_, value)| value).sum()
    }
}

impl Scrape {
    /// The upper bound, in milliseconds, of the longest time that a histogram in seconds has seen since `before`.
    pub(crate) fn longest_ms(&self, before: &Scrape, histogram: &str) -> f64 {
        let bound = |name: &str| {
            name.strip_prefix(histogram)?
                .strip_prefix("_bucket{le=\"")?
                .strip_suffix("\"}")?
                .parse::<f64>()
                .ok()
        };
        let mut buckets: Vec<(f64, f64)> = self
            .0
            .iter()
            .filter_map(|(name, count)| Some((bound(name)?, count - before.value(name))))
            .collect();
        buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        // Buckets are cumulative.
        let all = buckets.last().map_or(0.0, |(_, count)| *count);
        buckets.iter().find(|(_, count)| *count >= all).map_or(f64::NAN, |(bound, _)| bound * 1e3)
    }
}

/// The memory usage of a process, in KiB.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Memory {
    /// The resident set size.
    pub(crate) resident_kib: u64,
    /// The anonymous part of the resident memory. The rest varies as files are mapped.
    pub(crate) anonymous_kib: u64,
}

/// The current memory usage of a process.
pub(crate) fn memory(pid: u32) -> Result<Memory> {
    let resident_kib = usage::resident_kib(pid).context("the server has exited")?;
    Ok(Memory { resident_kib, anonymous_kib: usage::anonymous_kib(pid)? })
}

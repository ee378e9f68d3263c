//! Reads metrics in Prometheus' text format.

use crate::http::try_http;
use std::{collections::HashMap, io, net::SocketAddr, time::Duration};

/// The values of one scrape by series, which is a name with its labels: `requests_total{method="Put"}`.
pub struct Scrape(pub HashMap<String, f64>);

impl Scrape {
    /// Scrapes `/metrics` at `address`.
    ///
    /// # Errors
    /// On I/O errors, after a minute of silence, and if the status is not 200.
    pub fn of(address: SocketAddr) -> io::Result<Scrape> {
        let answer = try_http(address, ("GET", "/metrics"), &[], "", Duration::from_secs(60))?;
        if answer.status != 200 {
            return Err(io::Error::other(format!("no metrics: {answer:?}")));
        }
        Ok(Scrape::parse(&answer.body))
    }

    /// Parses a page of metrics.
    pub fn parse(page: &str) -> Scrape {
        let samples =
            page.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
        Scrape(samples.filter_map(|(series, value)| Some((series.to_owned(), value.parse().ok()?))).collect())
    }

    /// The value of a series, if it exists.
    pub fn get(&self, series: &str) -> Option<f64> {
        self.0.get(series).copied()
    }

    /// The value of a series, or zero.
    pub fn value(&self, series: &str) -> f64 {
        self.get(series).unwrap_or(0.0)
    }

    /// All series.
    pub fn series(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The sum of all series that `wanted` picks.
    pub fn sum(&self, wanted: impl Fn(&str) -> bool) -> f64 {
        self.0.iter().filter(|(series, _)| wanted(series)).map(|(_, value)| value).sum()
    }
}

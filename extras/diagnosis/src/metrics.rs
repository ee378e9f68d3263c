//! A scrape of `/metrics`, in Prometheus's text format.

/// The series of one scrape: name, labels without their braces, and value.
pub(super) struct Metrics(Vec<(String, String, f64)>);

impl Metrics {
    /// Skips lines that are not samples.
    pub(super) fn parse(text: &str) -> Metrics {
        let series = |line: &str| {
            let (series, value) = line.rsplit_once(' ').filter(|_| !line.starts_with('#'))?;
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            let value = value.parse().ok().filter(|value: &f64| value.is_finite())?;
            Some((name.to_owned(), labels.trim_end_matches('}').to_owned(), value))
        };
        Metrics(text.lines().filter_map(series).collect())
    }

    /// The labels and values of the series of `name` whose labels contain `filter`.
    fn series(&self, name: &str, filter: &str) -> impl Iterator<Item = (&str, f64)> {
        let found = self.0.iter().filter(move |(found, labels, _)| found == name && labels.contains(filter));
        found.map(|(_, labels, value)| (labels.as_str(), *value))
    }

    pub(super) fn value(&self, name: &str) -> Option<f64> {
        self.series(name, "").next().map(|(_, value)| value)
    }

    /// The sum of the series of `name` whose labels contain `filter`.
    pub(super) fn sum(&self, name: &str, filter: &str) -> f64 {
        self.series(name, filter).map(|(_, value)| value).sum()
    }

    /// A label of a metric whose value is 1.
    pub(super) fn info(&self, name: &str, key: &str) -> Option<String> {
        self.series(name, "").find(|(_, value)| *value == 1.0).and_then(|(labels, _)| label(labels, key))
    }

    /// The id of the member that was scraped.
    pub(super) fn member_id(&self) -> Option<u64> {
        u64::from_str_radix(&self.info("etcd_server_id", "server_id")?, 16).ok()
    }

    /// The histogram `name` whose labels contain `filter`; empty if there is none.
    pub(super) fn histogram(&self, name: &str, filter: &str) -> Histogram {
        let bucket = |(labels, count)| Some((label(labels, "le")?.parse().ok()?, count));
        Histogram(self.series(&format!("{name}_bucket"), filter).filter_map(bucket).collect())
    }
}

fn label(labels: &str, key: &str) -> Option<String> {
    let value = labels.split(',').find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='))?;
    Some(value.trim_matches('"').to_owned())
}

/// Upper bounds in ascending order, with cumulative counts.
#[derive(Default)]
pub(super) struct Histogram(Vec<(f64, f64)>);

impl Histogram {
    fn up_to(&self, limit: f64) -> f64 {
        self.0.iter().rfind(|(bound, _)| *bound <= limit).map_or(0.0, |(_, count)| *count)
    }

    pub(super) fn count(&self) -> f64 {
        self.up_to(f64::INFINITY)
    }

    /// The observations in the bucket of `limit` and in higher ones.
    pub(super) fn count_from(&self, limit: f64) -> f64 {
        self.count() - self.up_to(limit)
    }

    /// The observations since `earlier`; none if the member has restarted.
    pub(super) fn since(&self, earlier: &Histogram) -> Histogram {
        Histogram(
            self.0.iter().map(|&(bound, count)| (bound, (count - earlier.up_to(bound)).max(0.0))).collect(),
        )
    }

    /// The observations of both, which have the same bounds unless one is empty.
    pub(super) fn plus(&self, other: &Histogram) -> Histogram {
        let bounds = if self.0.is_empty() { &other.0 } else { &self.0 };
        Histogram(bounds.iter().map(|&(bound, _)| (bound, self.up_to(bound) + other.up_to(bound))).collect())
    }

    /// Interpolates as Prometheus's `histogram_quantile` does; 0 without observations.
    pub(super) fn quantile(&self, quantile: f64) -> f64 {
        let rank = quantile * self.count();
        let mut lower = 0.0;
        let mut below = 0.0;
        for &(bound, count) in self.0.iter().filter(|(bound, _)| rank > 0.0 && bound.is_finite()) {
            if count >= rank {
                return lower + (bound - lower) * (rank - below) / (count - below);
            }
            (lower, below) = (bound, count);
        }
        lower
    }
}

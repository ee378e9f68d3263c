//! `cargo xtask bench chart`: draws the charts of the manual from the tables of docs/performance.md.

mod svg;

use crate::paths;
use anyhow::{Context, Result};
use std::{
    fs,
    path::{Path, PathBuf},
};
use svg::Layout;

/// A chart of a table.
pub(super) struct Charted {
    /// The SVG file beside the page.
    file: &'static str,
    layout: Layout,
}

pub(super) const PERFORMANCE: Charted = Charted {
    file: "performance.svg",
    layout: Layout {
        title: "Requests per second on one member (more is better)",
        marker: "<!-- One member -->",
        column_prefix: "Requests/s, ",
        shows_row: |_| true,
        has_common_scale: true,
    },
};

pub(super) const ENGINES: Charted = Charted {
    file: "engines.svg",
    layout: Layout {
        title: "Engines beside etcd (for rates more is better, otherwise less)",
        marker: "<!-- Within memory -->",
        column_prefix: "",
        shows_row: |name| !name.contains("p99"),
        has_common_scale: false,
    },
};

pub(crate) fn run() -> Result<()> {
    [PERFORMANCE, ENGINES].iter().try_for_each(|charted| charted.write(&page()))
}

pub(super) fn page() -> PathBuf {
    paths::root().join("docs/performance.md")
}

impl Charted {
    /// Draws the chart beside `page`, which is [`page`] or a copy of it.
    pub(super) fn write(&self, page: &Path) -> Result<()> {
        let path = page.with_file_name(self.file);
        fs::write(&path, self.draw(page)?).with_context(|| format!("cannot write {}", path.display()))
    }

    fn draw(&self, page: &Path) -> Result<String> {
        let chart = fs::read_to_string(page).and_then(|text| svg::draw(&text, &self.layout));
        chart.with_context(|| format!("cannot draw the chart of {}", page.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_chart_matches_the_table() {
        for charted in [PERFORMANCE, ENGINES] {
            let page = page();
            let committed = fs::read_to_string(page.with_file_name(charted.file)).unwrap();
            assert!(
                committed == charted.draw(&page).unwrap(),
                "a chart is stale: run `cargo xtask bench chart`"
            );
        }
    }
}

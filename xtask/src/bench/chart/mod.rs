//! `cargo xtask bench-chart`: writes the chart of docs/performance.md beside that page.

mod svg;

use crate::paths;
use anyhow::{Context, Result};
use std::{fs, path::Path};

const PAGE: &str = "docs/performance.md";

pub(crate) fn run() -> Result<()> {
    write(&paths::root().join(PAGE))
}

/// Draws the chart of `page` into the SVG file of the same name.
pub(super) fn write(page: &Path) -> Result<()> {
    let path = page.with_extension("svg");
    fs::write(&path, draw(page)?).with_context(|| format!("cannot write {}", path.display()))
}

fn draw(page: &Path) -> Result<String> {
    let chart = fs::read_to_string(page).and_then(|text| svg::draw(&text));
    chart.with_context(|| format!("cannot draw the chart of {}", page.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_chart_matches_the_table() {
        let page = paths::root().join(PAGE);
        let committed = fs::read_to_string(page.with_extension("svg")).unwrap();
        assert!(committed == draw(&page).unwrap(), "the chart is stale: run `cargo xtask bench-chart`");
    }
}

//! The tables of docs/design/crate-rules.md.
//!
//! Each is a Markdown table between the comments `<!-- tidy: NAME -->` and `<!-- tidy: end -->`. Only names
//! in backticks are parsed.

use anyhow::{Context, Result, ensure};
use std::collections::{BTreeMap, BTreeSet};

/// Maps each name in a table's first column to those in the second. A directory that ends in `/*` matches all
/// below it.
pub(super) type Table = BTreeMap<String, BTreeSet<String>>;

/// For each crate's directory, the workspace crates that it may depend on.
pub(super) fn allowed(document: &str) -> Result<Table> {
    read(document, "arrows")
}

/// For each restricted third-party crate, the directories that may depend on it.
pub(super) fn restricted(document: &str) -> Result<Table> {
    read(document, "fences")
}

/// For each third-party crate, the features that change its behaviour for its other users.
pub(super) fn intrusive(document: &str) -> Result<Table> {
    read(document, "features")
}

/// For each core's directory, the files that are exempt from the rule against I/O.
pub(super) fn cores(document: &str) -> Result<Table> {
    read(document, "cores")
}

fn read(document: &str, name: &str) -> Result<Table> {
    let begin = format!("<!-- tidy: {name} -->");
    let after = document.split_once(&begin).with_context(|| format!("crate-rules.md has no {begin}"))?.1;
    let (table, _) = after.split_once("<!-- tidy: end -->").context("the table has no end")?;
    let rows = table.lines().filter(|line| line.starts_with('|')).skip(2);
    let mut out = Table::new();
    for row in rows {
        let cells: Vec<&str> = row.split('|').collect();
        ensure!(cells.len() >= 4, "a row of {name} needs two cells: {row}");
        for subject in quoted(cells[1]) {
            out.entry(subject).or_default().extend(quoted(cells[2]));
        }
    }
    ensure!(!out.is_empty(), "the table {name} is empty");
    Ok(out)
}

/// The words in backticks.
fn quoted(cell: &str) -> Vec<String> {
    cell.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_words_in_backticks() {
        let document = "x\n<!-- tidy: arrows -->\n\n| a | b | c |\n|---|---|---|\n| `api` | nothing | `x` |\n\
                        | `mvcc`, `lease` | `api`, `storage` | |\n\n<!-- tidy: end -->\n| `z` | `y` |\n";
        let allowed = allowed(document).unwrap();
        assert_eq!(allowed.keys().collect::<Vec<_>>(), ["api", "lease", "mvcc"]);
        assert!(allowed["api"].is_empty());
        assert_eq!(allowed["mvcc"].iter().collect::<Vec<_>>(), ["api", "storage"]);
        assert!(restricted(document).is_err());
    }
}

//! `cargo xtask tidy`: the project's rules for dependencies and source files.
//!
//! The allowed dependencies are read from docs/design/crate-rules.md, so that page cannot drift from the code.
//! `cargo test -p xtask` runs all rules on this checkout.

mod boundaries;
mod code_lines;
mod cycles;
mod dependencies;
mod deprecated;
mod manifests;
mod outline;
mod published;
mod safety_rules;
mod sources;
mod style;
mod tables;
mod tasks;
mod tiers;
mod unit_tests;
mod variables;

use crate::paths;
use anyhow::{Context, Result, bail};
use std::{fs, path::Path};

const RULES_PAGE: &str = "docs/design/crate-rules.md";

pub(crate) fn run() -> Result<()> {
    let violations = check(&paths::root())?;
    violations.iter().for_each(|violation| eprintln!("{violation}"));
    if violations.is_empty() {
        return Ok(());
    }
    bail!("tidy found {} violations", violations.len())
}

/// All violations, one line each.
fn check(root: &Path) -> Result<Vec<String>> {
    let document = fs::read_to_string(root.join(RULES_PAGE)).context(RULES_PAGE)?;
    let crates = manifests::read(root)?;
    let folders: Vec<_> = crates.iter().map(|one| one.folder.as_str()).collect();
    let sources = sources::read(root)?;
    Ok([
        dependencies::check(&crates, &tables::allowed(&document)?, &tables::restricted(&document)?),
        manifests::check(root, &crates)?,
        published::check(root, &crates, &sources)?,
        style::check(&sources, &tables::cores(&document)?),
        cycles::check(&folders, &sources),
        boundaries::check(&folders, &sources),
        tasks::check(&sources),
        deprecated::check(&sources),
        unit_tests::check(crates.iter().flat_map(|one| &one.untested), &sources),
        tiers::check(&sources),
        safety_rules::check(root, &sources)?,
        variables::check(
            &fs::read_to_string(root.join(variables::PAGE)).context(variables::PAGE)?,
            &sources,
        )?,
    ]
    .concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "full tier"]
    fn this_checkout_is_tidy() {
        if !oxetcd_testkit::require_program("git", &["rev-parse", "--git-dir"]) {
            return;
        }
        let violations = check(&paths::root()).unwrap();
        assert!(violations.is_empty(), "\n{}", violations.join("\n"));
    }
}

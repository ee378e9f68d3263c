//! `cargo xtask tidy`: checks the rules of the architecture that no compiler lint checks.
//!
//! The allowed dependencies are read from docs/design/crate-rules.md, so that page cannot drift from the
//! code. `cargo test -p xtask` runs all rules on this checkout.

mod cycles;
mod dependencies;
mod extras;
mod features;
mod forbidden;
mod manifests;
mod outline;
mod safety_rules;
mod sources;
mod tables;
mod tiers;
mod unit_tests;

use crate::paths;
use anyhow::{Context, Result, ensure};
use std::{fs, path::Path};

const RULES_PAGE: &str = "docs/design/crate-rules.md";

pub(crate) fn run() -> Result<()> {
    let violations = check(&paths::root())?;
    ensure!(violations.is_empty(), "tidy found {} violations:\n{}", violations.len(), violations.join("\n"));
    Ok(())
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
        extras::check(&crates, &sources),
        features::check(&crates, &tables::intrusive(&document)?)?,
        forbidden::check(&sources, &tables::cores(&document)?),
        cycles::check(&folders, &sources),
        unit_tests::check(crates.iter().flat_map(|one| &one.untested), &sources),
        tiers::check(&sources),
        safety_rules::check(root, &sources)?,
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

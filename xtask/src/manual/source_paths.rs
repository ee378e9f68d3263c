//! The paths that the developers' pages name in backticks must exist, so that moving a file cannot leave them
//! stale.
//!
//! In the design guide they must also be whole, from the root of the checkout: many files share a name.

use super::links::prose;
use crate::command;
use anyhow::{Context, Result, ensure};
use std::{fs, path::Path, process::Command};

const PAGES: [&str; 4] = ["ARCHITECTURE.md", "CONTRIBUTING.md", "docs/contributing/*.md", "docs/design/*.md"];

pub(super) fn check(root: &Path) -> Result<()> {
    let pages = command::output_of(Command::new("git").arg("ls-files").args(PAGES).current_dir(root))?;
    let mut broken = Vec::new();
    for name in pages.lines() {
        let text = fs::read_to_string(root.join(name)).with_context(|| format!("cannot read {name}"))?;
        let must_be_whole = name.starts_with("docs/design/");
        for quoted in prose(&text).split('`').skip(1).step_by(2) {
            if is_broken(root, quoted, must_be_whole) {
                broken.push(format!("{name}: {quoted}"));
            }
        }
    }
    ensure!(broken.is_empty(), "missing or partial paths:\n  {}", broken.join("\n  "));
    Ok(())
}

/// Whether `quoted` looks like a path in the checkout, and leads nowhere from its root.
fn is_broken(root: &Path, quoted: &str, must_be_whole: bool) -> bool {
    // Leaves out commands, patterns, and placeholders such as `storage/NAME`.
    let is_literal = quoted.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_' | '-' | '.' | '/'));
    let starts_at_root =
        quoted.split_once('/').is_some_and(|(first, _)| !first.is_empty() && root.join(first).is_dir());
    let names_source =
        quoted.ends_with(".rs") || quoted.split('/').any(|part| matches!(part, "src" | "tests"));
    let is_path = starts_at_root || (must_be_whole && names_source);
    is_literal && is_path && !quoted.starts_with("target/") && !root.join(quoted).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_missing_and_partial_paths() {
        let root = crate::paths::root();
        for good in ["xtask/src/main.rs", "xtask/src", "storage/NAME", "member/snap/db", "/v2/spoken"] {
            assert!(!is_broken(&root, good, true), "{good}");
        }
        assert!(is_broken(&root, "xtask/src/missing.rs", false));
        for partial in ["cache.rs", "node/src/log"] {
            assert!(is_broken(&root, partial, true), "{partial}");
            assert!(!is_broken(&root, partial, false), "{partial}");
        }
    }
}

//! Rules for published crates: one front page, no tests in the package, and siblings of the same version.

use super::{
    manifests::Crate,
    sources::{Source, Sources},
};
use anyhow::{Context, Result};
use regex::Regex;
use std::{fs, path::Path};

/// The first line of a published library, which takes the place of the `//!` header.
pub(super) const FRONT_PAGE: &str = "#![doc = include_str!(\"../README.md\")]\n";

pub(super) fn check(root: &Path, crates: &[Crate], sources: &Sources) -> Result<Vec<String>> {
    let read =
        |file: &str| fs::read_to_string(root.join(file)).with_context(|| format!("cannot read {file}"));
    let mut violations = check_pins(&read("Cargo.toml")?);
    for one in crates.iter().filter(|one| one.is_published) {
        let [manifest, library, readme] =
            ["Cargo.toml", "src/lib.rs", "README.md"].map(|file| format!("{}/{file}", one.folder));
        violations.extend(check_contents(&manifest, &read(&manifest)?));
        violations.extend(sources.get(&library).and_then(|source| check_library(&library, source)));
        violations.extend(check_readme(&readme, &read(&readme)?)?);
    }
    Ok(violations)
}

/// Checks the workspace's manifest. A sibling without a version is one that is not published.
fn check_pins(manifest: &str) -> Vec<String> {
    let version = manifest.lines().find_map(|line| line.strip_prefix("version = \"")).unwrap_or_default();
    let pin = format!("version = \"={}\"", version.trim_end_matches('"'));
    (1..)
        .zip(manifest.lines())
        .filter(|(_, line)| line.contains("path = ") && line.contains("version = ") && !line.contains(&pin))
        .map(|(number, _)| format!("Cargo.toml:{number}: our crates need the exact `{pin}`"))
        .collect()
}

fn check_contents(file: &str, manifest: &str) -> Option<String> {
    let inherits = manifest.lines().any(|line| line == "include.workspace = true");
    (!inherits).then(|| format!("{file}: lacks `include.workspace = true`, so its tests would be published"))
}

fn check_library(file: &str, source: &Source) -> Option<String> {
    // Each `//!` line is such an attribute too; `#![doc(hidden)]` is not.
    let is_text = |attribute: &&syn::Attribute| {
        attribute.path().is_ident("doc") && matches!(attribute.meta, syn::Meta::NameValue(_))
    };
    let texts = source.syntax.attrs.iter().filter(is_text).count();
    (texts != 1 || !source.text.starts_with(FRONT_PAGE)).then(|| {
        let first_line = FRONT_PAGE.trim_end();
        format!("{file}:1: the README is the whole front page: start with `{first_line}`, and add no //!")
    })
}

/// A README is shown by rustdoc, a registry and GitHub, so it may use only what all of them render alike.
fn check_readme(file: &str, text: &str) -> Result<Vec<String>> {
    let (code_span, link) = (Regex::new("`[^`]*`")?, Regex::new(r"\[[^\]]*\](\(https://)?")?);
    let mut violations = Vec::new();
    let mut language: Option<&str> = None;
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        let (is_wrong, rule) = match (language, line.strip_prefix("```")) {
            (None, Some(named)) => {
                language = Some(named);
                (named.is_empty(), "a code block needs a language")
            }
            (Some(_), Some(_)) => {
                language = None;
                continue;
            }
            (Some(named), None) => {
                let is_hidden = named.starts_with("rust") && (line == "#" || line.starts_with("# "));
                (is_hidden, "only rustdoc hides a line that starts with #")
            }
            (None, None) => {
                let prose = code_span.replace_all(line, "");
                let is_local = link.captures_iter(&prose).any(|found| found.get(1).is_none());
                (is_local, "only an https link works both in rustdoc and on a registry")
            }
        };
        if is_wrong {
            violations.push(format!("{file}:{number}: {rule}"));
        }
    }
    Ok(violations)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn siblings_need_the_exact_version() {
        let count = |entry: &str| check_pins(&format!("version = \"0.1.3\"\na = {{ {entry} }}\n")).len();
        for fine in ["path = \"a\", version = \"=0.1.3\"", "path = \"a\"", "version = \"1\""] {
            assert_eq!(count(fine), 0, "{fine}");
        }
        for version in ["0.1.3", "=0.1", "=0.1.30"] {
            assert_eq!(count(&format!("path = \"a\", version = \"{version}\"")), 1, "{version}");
        }
    }

    #[test]
    fn a_package_inherits_its_list_of_files() {
        assert!(check_contents("x", "[package]\ninclude.workspace = true\n").is_none());
        assert!(check_contents("x", "[package]\n").is_some());
    }

    #[test]
    fn finds_a_second_front_page() {
        let is_fine = |text: &str| {
            let sources = crate::tidy::sources::parse([("x".to_owned(), text.to_owned())]).unwrap();
            check_library("x", &sources["x"]).is_none()
        };
        assert!(is_fine(&format!("{FRONT_PAGE}#![doc(hidden)]\n// a\n/// b\nmod b {{\n//! c\n}}\n")));
        assert!(!is_fine("//! a\n"));
        assert!(!is_fine(&format!("{FRONT_PAGE}//! a\n")));
        assert!(!is_fine(&format!("{FRONT_PAGE}#![doc = include_str!(\"a.md\")]\n")));
    }

    #[test]
    fn finds_markdown_that_works_in_one_place_only() {
        let count = |text: &str| check_readme("x", text).unwrap().len();
        let fine = "# a\n`b[0]` [`c`](https://etcd.io)\n```rust\n#[test]\nd[0];\n```\n```sh\n# e\n```\n";
        assert_eq!(count(fine), 0);
        for wrong in ["[`Db`]", "[a](Db::a)", "[a](../a.md)", "```\n```", "```rust,no_run\n# a\n```"] {
            assert_eq!(count(wrong), 1, "{wrong}");
        }
    }
}

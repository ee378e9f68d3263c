//! Each safety rule of the design guide and of ARCHITECTURE.md names a test, and that test exists.
//!
//! A rule is a list item or a table row under one of [`HEADINGS`]. An item ends with "Test:" or "Tests:" and
//! the names in backticks; a row has them in its last cell. A name that several tests share needs a part of
//! its file's path in front, as in `node/tests/sim::seeds`.

use super::{
    sources::Sources,
    tiers::{Test, tests_in},
};
use anyhow::{Context, Result};
use std::{fs, path::Path};

/// How the headings of sections with rules begin.
const HEADINGS: [&str; 2] = ["Why it is safe", "Invariants"];

struct Rule {
    line: usize,
    text: String,
}

pub(super) fn check(root: &Path, sources: &Sources) -> Result<Vec<String>> {
    let tests: Vec<_> = sources.iter().flat_map(|(file, source)| tests_in(file, &source.text)).collect();
    let mut pages = vec!["ARCHITECTURE.md".to_owned()];
    for entry in fs::read_dir(root.join("docs/design")).context("cannot list docs/design")? {
        pages.push(format!("docs/design/{}", entry?.file_name().display()));
    }
    pages.sort();
    let mut violations = Vec::new();
    for page in pages.iter().filter(|page| page.ends_with(".md")) {
        let text = fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {page}"))?;
        violations.extend(check_page(&text, &tests).iter().map(|violation| format!("{page}:{violation}")));
    }
    Ok(violations)
}

fn check_page(page: &str, tests: &[Test<'_>]) -> Vec<String> {
    let mut violations = Vec::new();
    for Rule { line, text } in rules(page) {
        let names = match text.strip_suffix('|') {
            Some(row) => row.rsplit_once('|'),
            None => text.rsplit_once("Test: ").or_else(|| text.rsplit_once("Tests: ")),
        };
        let names: Vec<_> = names.unwrap_or_default().1.split('`').skip(1).step_by(2).collect();
        if names.is_empty() {
            violations.push(format!("{line}: name the test that fails without this rule: Test: `name`."));
        }
        for written in names {
            let (path, name) = written.rsplit_once("::").unwrap_or(("", written));
            match tests
                .iter()
                .filter(|test| test.is_in_a_tier() && test.name == name && test.file.contains(path))
                .count()
            {
                0 => violations.push(format!("{line}: no test `{written}` runs in `cargo test-all`")),
                1 => {}
                _ => {
                    violations.push(format!("{line}: `{written}` is ambiguous: write `part/of/path::{name}`"))
                }
            }
        }
    }
    violations
}

/// The rules of a page. A section without items or rows is one rule.
fn rules(page: &str) -> Vec<Rule> {
    let lines: Vec<_> = (1..).zip(page.lines()).collect();
    let mut all = Vec::new();
    for section in lines.chunk_by(|_, (_, next)| !next.starts_with('#')) {
        let (line, heading) = section[0];
        if !HEADINGS.iter().any(|start| heading.trim_start_matches(['#', ' ']).starts_with(start)) {
            continue;
        }
        let mut rules = Vec::new();
        for block in section.chunk_by(|_, (_, next)| next.starts_with(' ')) {
            let (line, first) = block[0];
            let marker = first.trim_start_matches(|letter: char| letter.is_ascii_digit());
            if first.starts_with("|-") {
                // The row before was the table's head.
                rules.pop();
            } else if ["* ", "- ", ". ", "|"].iter().any(|start| marker.starts_with(start)) {
                rules.push(Rule { line, text: joined(block) });
            }
        }
        if rules.is_empty() {
            rules.push(Rule { line, text: joined(section) });
        }
        all.extend(rules);
    }
    all
}

fn joined(lines: &[(usize, &str)]) -> String {
    lines.iter().map(|(_, line)| line.trim()).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_needs_one_test_that_runs() {
        let code = "#[test]\nfn one() {}\nfn helper() {}\n#[test]\n#[ignore = \"slow\"]\nfn slow() {}\n#[test]\nfn twice() {}";
        let mut tests = tests_in("a/x.rs", code);
        tests.extend(tests_in("b/x.rs", "#[tokio::test(flavor = \"f\")]\nasync fn twice() {}"));
        for (section, expected) in [
            ("* A `rule`. Test:\n  `one`.\n\nA remark.\n## Code\n* An item.", 0),
            ("* A rule with `one`.\n1. Another.", 2),
            ("* A rule. Tests: `one`, `helper`, `slow`, `gone`.", 3),
            ("* A rule. Tests: `twice`, `b/x::twice`.", 1),
            ("| Rule | Test |\n|---|---|\n| `code` | `one` |\n| `one` | |", 1),
            ("Only prose.", 1),
            ("Only prose. Test: `one`.", 0),
        ] {
            let violations = check_page(&format!("# Title\n## Why it is safe\n{section}"), &tests);
            assert_eq!(violations.len(), expected, "{section}: {violations:?}");
        }
    }
}

//! Keeps the table of findings in `docs/troubleshooting.md` equal to the findings that the checks report.
//!
//! No single cluster has every problem, so the findings are read from the source of the checks.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

const BEGIN: &str = "<!-- findings: begin -->\n";
const END: &str = "<!-- findings: end -->\n";

/// The meanings of the findings whose summary is not a string literal.
const COMPUTED: [(&str, &str); 3] = [
    ("endpoint", "Endpoints do not lead to a member."),
    ("no-leader", "Some or all members have no leader, and accept no writes."),
    ("way-back", "Says whether a rollback to etcd is possible."),
];

/// Splits `text`, which must begin with a string literal without escapes, into the literal's content and the rest.
fn split_literal(text: &str) -> Option<(&str, &str)> {
    let (content, rest) = text.trim_start().strip_prefix('"')?.split_once('"')?;
    (!content.contains(['\\', '|', '\n'])).then_some((content, rest))
}

/// Reads the name and the meaning from the text that follows `finding(`, or returns `None` for an unknown form.
fn read_call(arguments: &str) -> Option<(&str, &str)> {
    let (severity, rest) = arguments.split_once(',')?;
    if !severity.trim().chars().all(|letter| letter.is_ascii_alphabetic() || "_:".contains(letter)) {
        return None;
    }
    let (name, rest) = split_literal(rest)?;
    match split_literal(rest.strip_prefix(',')?) {
        Some((summary, rest)) if rest.starts_with([',', ')']) => Some((name, summary)),
        _ => COMPUTED.into_iter().find(|(computed, _)| *computed == name),
    }
}

fn in_crate(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Builds the table, sorted by name. A name with several summaries gets one row that has all of them.
fn table() -> String {
    let entries = fs::read_dir(in_crate("src/checks")).expect("the checks can be listed");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("the entry can be read").path()).collect();
    paths.retain(|path| !path.to_string_lossy().ends_with("tests.rs"));
    paths.sort();

    let mut meanings: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for path in paths {
        let file = path.display();
        let source = fs::read_to_string(&path).unwrap_or_else(|error| panic!("cannot read {file}: {error}"));
        assert!(!source.contains("findings.add("), "{file} must add its findings with Report::finding");
        for arguments in source.split("finding(").skip(1) {
            let Some((name, meaning)) = read_call(arguments) else {
                panic!(
                    "{file}: write finding(SEVERITY, \"name\", \"summary\"), not finding({arguments:.100}"
                );
            };
            let known = meanings.entry(name.to_owned()).or_default();
            if !known.iter().any(|other| other == meaning) {
                known.push(meaning.to_owned());
            }
        }
    }

    let mut lines = vec!["| Name | Meaning |".to_owned(), "|---|---|".to_owned()];
    lines.extend(meanings.iter().map(|(name, all)| format!("| `{name}` | {} |", all.join("<br>"))));
    lines.join("\n") + "\n"
}

/// `OXETCD_BLESS=1` regenerates the table.
#[test]
fn table_of_findings_is_up_to_date() {
    let path = in_crate("../../docs/troubleshooting.md");
    let page = fs::read_to_string(&path).expect("the page can be read");
    let (before, rest) = page.split_once(BEGIN).expect("the table begins somewhere");
    let (written, after) = rest.split_once(END).expect("the table ends somewhere");
    let table = table();
    if std::env::var_os("OXETCD_BLESS").is_some() {
        fs::write(&path, [before, BEGIN, &table, END, after].concat()).expect("the page can be written");
    } else {
        assert!(
            written == table,
            "docs/troubleshooting.md is out of date: OXETCD_BLESS=1 cargo test -p oxetcd-diagnosis --lib"
        );
    }
}

#[test]
fn call_of_unknown_form_is_refused() {
    assert_eq!(read_call(r#"Severity::Ok, "name", "One, two.")"#), Some(("name", "One, two.")));
    for arguments in [
        r#"Warning, name, "Summary.")"#,
        r#"Warning, "name", summary)"#,
        r#"Warning, "name", "A \"quoted\" word.")"#,
        r#"Warning, "name", "Summary. ".trim())"#,
        r#"severity_of(one, "other", "third"), "name", "Summary.")"#,
    ] {
        assert_eq!(read_call(arguments), None, "{arguments}");
    }
}

//! Rules for single files: a header, size limits, no unfinished work, and no I/O in cores.

use super::{
    ratchet,
    sources::{Source, Sources, is_below},
    tables::Table,
};
use anyhow::Result;
use std::{collections::BTreeMap, path::Path};

/// A longer file probably has several responsibilities.
pub(super) const MAX_LINES: usize = 400;
/// A longer function does not fit on a screen.
const MAX_FUNCTION_LINES: usize = 70;
/// Paths that a core must not use: threads, clocks, files and sockets belong to its driver.
const FORBIDDEN_IN_CORES: [&str; 6] =
    ["std::thread", "std::net", "std::fs", "Instant::now", "SystemTime::now", "tokio"];

/// Markers of unfinished work. They are split here, or this file would break its own rule.
const UNFINISHED: [&str; 4] =
    [concat!("to", "do!("), concat!("unimple", "mented!("), concat!("FIX", "ME"), concat!("TO", "DO")];

/// Checks every file.
pub(super) fn check(root: &Path, sources: &Sources, cores: &Table) -> Result<Vec<String>> {
    let limits = ratchet::read(root)?;
    let mut violations = Vec::new();
    for (file, source) in sources {
        violations.extend(check_file(file, source, &limits));
        if is_core(file, cores) {
            violations.extend(check_core(file, source));
        }
    }
    let missing = limits.keys().filter(|path| !sources.contains_key(*path));
    violations.extend(missing.map(|path| format!("xtask/ratchet.txt lists {path}, which does not exist")));
    Ok(violations)
}

fn check_file(file: &str, source: &Source, limits: &BTreeMap<String, usize>) -> Vec<String> {
    let mut violations = Vec::new();
    if !source.text.starts_with("//!") {
        violations.push(format!("{file}:1: missing //! module header"));
    }
    let lines = source.text.lines().count();
    match limits.get(file) {
        None if lines > MAX_LINES => {
            violations.push(format!("{file}: {lines} lines, the limit is {MAX_LINES}"));
        }
        Some(limit) if lines > *limit => {
            violations.push(format!("{file}: grew to {lines} lines from {limit}"))
        }
        Some(limit) if lines < *limit => violations
            .push(format!("{file}: shrank to {lines} lines from {limit}; run `cargo xtask tidy --update`")),
        _ => {}
    }
    for (first, last) in &source.outline.functions {
        let lines = last - first + 1;
        if lines > MAX_FUNCTION_LINES {
            violations.push(format!(
                "{file}:{first}: a function of {lines} lines, the limit is {MAX_FUNCTION_LINES}"
            ));
        }
    }
    for (number, line) in (1..).zip(source.text.lines()) {
        if let Some(word) = UNFINISHED.iter().find(|word| line.contains(**word)) {
            violations.push(format!("{file}:{number}: {word} marks unfinished work"));
        }
    }
    violations
}

/// Whether `file` is source of a core, and not one of its exceptions.
fn is_core(file: &str, cores: &Table) -> bool {
    cores.iter().any(|(core, exceptions)| {
        is_below(file, &format!("{core}/src"))
            && !exceptions.iter().any(|path| path == file || is_below(file, path))
    })
}

fn check_core(file: &str, source: &Source) -> Vec<String> {
    let violations = source.outline.mentions.iter().filter_map(|mention| {
        let path = format!("::{}::", mention.path.join("::"));
        let used = FORBIDDEN_IN_CORES.iter().find(|forbidden| path.contains(&format!("::{forbidden}::")))?;
        Some(format!("{file}:{}: a core does no I/O and reads no clock, but this uses {used}", mention.line))
    });
    violations.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        crate::tidy::sources::parse([(String::new(), text.to_owned())]).unwrap().pop_first().unwrap().1
    }

    fn count(file: &str, text: &str) -> usize {
        check_file(file, &source(text), &BTreeMap::from([("big.rs".to_owned(), 500)])).len()
    }

    #[test]
    fn finds_missing_headers_stubs_and_growth() {
        let lines = |n: usize| "//! x\n".repeat(n);
        assert_eq!(count("a.rs", "//! x\nfn a() {}\n"), 0);
        assert_eq!(count("a.rs", "fn a() {}\n"), 1);
        assert_eq!(count("a.rs", &format!("//! x\n{});\n", UNFINISHED[0])), 1);
        assert_eq!((count("a.rs", &lines(400)), count("a.rs", &lines(401))), (0, 1));
        assert_eq!((count("big.rs", &lines(500)), count("big.rs", &lines(501))), (0, 1));
        assert_eq!(count("big.rs", &lines(450)), 1);
        assert_eq!(count("a/src/deprecated.rs", &lines(401)), 1);
    }

    #[test]
    fn finds_long_functions() {
        let function =
            |lines: usize| format!("//! x\npub async fn a(\nx: u8,\n) {{\n{}}}\n", "x;\n".repeat(lines));
        assert_eq!((count("a.rs", &function(66)), count("a.rs", &function(67))), (0, 1));
    }

    #[test]
    fn finds_clocks_and_threads_in_cores() {
        let cores = Table::from([("core".to_owned(), ["core/src/disk/os.rs".to_owned()].into())]);
        assert!(is_core("core/src/a.rs", &cores) && !is_core("core/src/disk/os.rs", &cores));
        assert!(!is_core("core/tests/a.rs", &cores) && !is_core("core2/src/a.rs", &cores));
        let text = "// Instant::now\nuse std::{fmt, fs};\nfn a() { let x = Instant::now(); }";
        assert_eq!(check_core("a.rs", &source(text)).len(), 2);
    }
}

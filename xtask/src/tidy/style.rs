//! Rules for single files: a header, size limits, no unfinished work, and no I/O in cores.

use super::{
    published::FRONT_PAGE,
    sources::{Source, Sources, is_below},
    tables::Table,
};

/// The most lines of code in a file. A longer file probably has several responsibilities.
const MAX_LINES: usize = 400;
/// The most lines of code in a function. A longer function is hard to follow.
const MAX_FUNCTION_LINES: usize = 70;
/// Paths that a core must not use: threads, clocks, files and sockets belong to its driver.
const FORBIDDEN_IN_CORES: [&str; 6] =
    ["std::thread", "std::net", "std::fs", "Instant::now", "SystemTime::now", "tokio"];

/// Markers of unfinished work. They are split here, or this file would break its own rule.
const UNFINISHED: [&str; 4] =
    [concat!("to", "do!("), concat!("unimple", "mented!("), concat!("FIX", "ME"), concat!("TO", "DO")];

/// Checks every file.
pub(super) fn check(sources: &Sources, cores: &Table) -> Vec<String> {
    let mut violations = Vec::new();
    for (file, source) in sources {
        violations.extend(check_file(file, source));
        if is_core(file, cores) {
            violations.extend(check_core(file, source));
        }
    }
    violations
}

fn check_file(file: &str, source: &Source) -> Vec<String> {
    let mut violations = Vec::new();
    if !source.text.starts_with("//!") && !source.text.starts_with(FRONT_PAGE) {
        violations.push(format!("{file}:1: missing //! module header"));
    }
    let lines = source.code_lines.len();
    if lines > MAX_LINES {
        violations.push(format!("{file}: {lines} lines of code, the limit is {MAX_LINES}"));
    }
    for (first, last) in &source.outline.functions {
        let lines = source.code_lines.range(*first..=*last).count();
        if lines > MAX_FUNCTION_LINES {
            violations.push(format!(
                "{file}:{first}: a function of {lines} lines of code, the limit is {MAX_FUNCTION_LINES}"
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
        // A core is a crate, or one module of a crate.
        let folder = if core.contains("/src/") { core.clone() } else { format!("{core}/src") };
        is_below(file, &folder) && !exceptions.iter().any(|path| path == file || is_below(file, path))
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
        check_file(file, &source(text)).len()
    }

    #[test]
    fn finds_missing_headers_stubs_and_long_files() {
        let lines = |n: usize| format!("//! x\n{}", "use a;\n".repeat(n));
        assert_eq!(count("a.rs", "//! x\nfn a() {}\n"), 0);
        assert_eq!(count("a.rs", "fn a() {}\n"), 1);
        assert_eq!(count("a/src/lib.rs", FRONT_PAGE), 0);
        assert_eq!(count("a.rs", &format!("//! x\n{});\n", UNFINISHED[0])), 1);
        assert_eq!((count("a.rs", &lines(400)), count("a.rs", &lines(401))), (0, 1));
        assert_eq!(count("a/src/deprecated.rs", &lines(401)), 1);
    }

    #[test]
    fn finds_long_functions() {
        let function =
            |lines: usize| format!("//! x\npub async fn a(\nx: u8,\n) {{\n{}}}\n", "x;\n".repeat(lines));
        assert_eq!((count("a.rs", &function(66)), count("a.rs", &function(67))), (0, 1));
    }

    #[test]
    fn limits_ignore_comments_and_blank_lines() {
        let padding = "// x\n\n/// x\n".repeat(MAX_LINES);
        let function = |lines: usize| format!("//! x\nfn a() {{\n{padding}{}}}\n", "use a;\n".repeat(lines));
        assert_eq!(count("a.rs", &function(68)), 0);
        assert_eq!(count("a.rs", &function(69)), 1);
    }

    #[test]
    fn finds_clocks_and_threads_in_cores() {
        let cores = Table::from([("core".to_owned(), ["core/src/disk/os.rs".to_owned()].into())]);
        assert!(is_core("core/src/a.rs", &cores) && !is_core("core/src/disk/os.rs", &cores));
        assert!(!is_core("core/tests/a.rs", &cores) && !is_core("core2/src/a.rs", &cores));
        let module = Table::from([("host/src/core".to_owned(), [].into())]);
        assert!(is_core("host/src/core/a.rs", &module) && !is_core("host/src/a.rs", &module));
        let text = "// Instant::now\nuse std::{fmt, fs};\nfn a() { let x = Instant::now(); }";
        assert_eq!(check_core("a.rs", &source(text)).len(), 2);
    }
}

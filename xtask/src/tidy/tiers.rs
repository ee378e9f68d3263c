//! Each test is in one tier, so that none is left out by accident.
//!
//! `cargo test` runs the tests that are not ignored. `cargo test-all` adds the ignored ones, and skips every
//! test whose path contains [`EXTERNAL`].

use super::sources::Sources;

const FULL_TIER: &str = r#"#[ignore = "full tier"]"#;
/// Ends the name of a test that a task or another test runs.
const EXTERNAL: &str = "_external";

pub(super) struct Test<'a> {
    pub(super) file: &'a str,
    pub(super) name: &'a str,
    /// Its attribute `ignore`.
    ignore: Option<&'a str>,
}

impl Test<'_> {
    /// Whether `cargo test-all` is meant to run it.
    pub(super) fn is_in_a_tier(&self) -> bool {
        self.ignore.is_none_or(|attribute| attribute == FULL_TIER)
    }
}

pub(super) fn check(sources: &Sources) -> Vec<String> {
    sources.iter().flat_map(|(file, source)| check_file(file, &source.text)).collect()
}

fn check_file(file: &str, text: &str) -> Vec<String> {
    let has_skipped_module = text.lines().any(|line| line.contains("mod ") && line.contains(EXTERNAL));
    let violation = |test: &Test<'_>| match (
        test.is_in_a_tier(),
        test.name.contains(EXTERNAL) || file.contains(EXTERNAL),
    ) {
        (true, true) => Some(format!("{file}: `cargo test-all` would skip `{}` for {EXTERNAL}", test.name)),
        (false, false) if !has_skipped_module => {
            Some(format!("{file}: `{}` needs {FULL_TIER}, or a name that ends in {EXTERNAL}", test.name))
        }
        _ => None,
    };
    tests_in(file, text).iter().filter_map(violation).collect()
}

/// The tests of a file. They are found in the text, because some are inside macros.
pub(super) fn tests_in<'a>(file: &'a str, text: &'a str) -> Vec<Test<'a>> {
    let mut tests = Vec::new();
    let mut is_test = false;
    let mut ignore = None;
    for line in text.lines().map(str::trim) {
        is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
        if line.starts_with("#[ignore") {
            ignore = Some(line);
        }
        if let Some(signature) = line.trim_start_matches("async ").strip_prefix("fn ") {
            if is_test {
                tests.extend(signature.split_once('(').map(|(name, _)| Test { file, name, ignore }));
            }
            (is_test, ignore) = (false, None);
        }
    }
    tests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_and_its_attribute_must_agree() {
        for (attribute, name, violations) in [
            ("", "quick", 0),
            (FULL_TIER, "slow", 0),
            ("#[ignore = \"needs Go\"]", "go_external", 0),
            ("#[ignore]", "forgotten", 1),
            (FULL_TIER, "an_external_database", 1),
            ("", "an_external_database", 1),
        ] {
            let found = check_file("x.rs", &format!("#[test]\n{attribute}\nfn {name}() {{}}"));
            assert_eq!(found.len(), violations, "{attribute} {name}");
        }
    }
}

//! Every environment variable of ours that the code names must be on one page of the manual.

use super::sources::Sources;
use anyhow::Result;
use regex::Regex;
use std::collections::BTreeSet;

pub(super) const PAGE: &str = "docs/test-variables.md";

pub(super) fn check(page: &str, sources: &Sources) -> Result<Vec<String>> {
    let variable = Regex::new("OXETCD_[A-Z0-9_]+")?;
    let names = |text| variable.find_iter(text).map(|name| name.as_str()).collect::<BTreeSet<_>>();
    let documented = names(page);
    let mut violations = Vec::new();
    for (file, source) in sources {
        violations.extend(
            names(&source.text)
                .difference(&documented)
                .map(|name| format!("{file}: {name} is not in {PAGE}")),
        );
    }
    Ok(violations)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_must_be_documented_by_its_whole_name() {
        let code = r#"const NAME: &str = "OXETCD_KILLS";"#;
        let sources = crate::tidy::sources::parse([("a.rs".to_owned(), code.to_owned())]).unwrap();
        assert_eq!(check("`OXETCD_KILLS=3`", &sources).unwrap().len(), 0);
        assert_eq!(check("`OXETCD_KILLS_DIR`", &sources).unwrap().len(), 1);
    }
}

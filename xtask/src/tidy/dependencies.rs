//! Checks the crates' dependencies against the tables of crate-rules.md.

use super::{manifests::Crate, tables::Table};
use std::collections::BTreeSet;

/// Every crate must be in the table, every dependency within the workspace must be allowed directly or
/// transitively, and a restricted third-party crate may be used only where it is listed.
pub(crate) fn check(crates: &[Crate], allowed: &Table, restricted: &Table) -> Vec<String> {
    let mut violations = Vec::new();
    for one in crates {
        let Some(_) = allowed.get(&one.folder) else {
            violations.push(format!("{}: not in crate-rules.md's table of crates", one.folder));
            continue;
        };
        let permitted = reachable(&one.folder, allowed);
        for used in &one.ours {
            if *used != one.folder && !matches(&permitted, used) {
                violations.push(format!("{} uses {used}, which crate-rules.md does not allow", one.folder));
            }
        }
        for used in &one.others {
            if restricted.get(used).is_some_and(|inside| !matches(inside, &one.folder)) {
                violations.push(format!(
                    "{} uses {used}, which crate-rules.md restricts to other crates",
                    one.folder
                ));
            }
        }
    }
    let missing = allowed.keys().filter(|folder| crates.iter().all(|one| one.folder != **folder));
    violations.extend(missing.map(|folder| format!("crate-rules.md lists {folder}, which is not a crate")));
    violations
}

/// The transitive closure of a directory's row.
fn reachable(folder: &str, allowed: &Table) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut open = vec![folder.to_owned()];
    while let Some(folder) = open.pop() {
        let named = allowed.iter().filter(|(key, _)| covers(&folder, key)).flat_map(|(_, used)| used);
        for used in named {
            if found.insert(used.clone()) {
                open.push(used.clone());
            }
        }
    }
    found
}

fn matches(patterns: &BTreeSet<String>, folder: &str) -> bool {
    patterns.iter().any(|pattern| covers(pattern, folder))
}

/// Whether `pattern`, which may end in `/*`, matches `folder`.
fn covers(pattern: &str, folder: &str) -> bool {
    match pattern.strip_suffix("/*") {
        Some(parent) => folder.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/')),
        None => pattern == folder,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(rows: &[(&str, &[&str])]) -> Table {
        let row = |(key, used): &(&str, &[&str])| {
            ((*key).to_owned(), used.iter().map(|name| (*name).to_owned()).collect())
        };
        rows.iter().map(row).collect()
    }

    fn one(folder: &str, ours: &[&str], others: &[&str]) -> Crate {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        Crate { folder: folder.to_owned(), ours: owned(ours), others: owned(others), ..Crate::default() }
    }

    #[test]
    fn finds_forbidden_dependencies() {
        let allowed =
            table(&[("api", &[]), ("s", &["api"]), ("s/a", &["s"]), ("top", &["s/*"]), ("gone", &[])]);
        let restricted = table(&[("heavy", &["s/*"])]);
        let crates = [
            one("api", &["s"], &["heavy"]),
            one("s", &["api"], &[]),
            one("s/a", &["api", "s/a"], &["heavy"]),
            one("top", &["s/a", "s", "api"], &["light"]),
            one("new", &[], &[]),
        ];
        let violations = check(&crates, &allowed, &restricted);
        assert_eq!(violations.len(), 4, "{violations:?}");
        assert!(violations[0].starts_with("api uses s,") && violations[1].starts_with("api uses heavy"));
        assert!(violations[2].starts_with("new: not in") && violations[3].contains("lists gone"));
    }
}

//! Checks which features of third-party crates our manifests enable, directly or through other crates.
//!
//! Cargo gives a crate the union of the features that its users ask for. So a feature that we enable also
//! reaches the other users of that crate in an application, and a feature that only the tests enable makes
//! them compile that crate again.

use super::{manifests::Crate, tables::Table};
use crate::command;
use anyhow::Result;
use std::collections::{BTreeMap, BTreeSet};

/// For each crate's name and version, its sets of features. Build scripts and macros may get a second set.
type Builds = BTreeMap<(String, String), BTreeSet<BTreeSet<String>>>;

/// Features that let a test break a member.
const ONLY_FOR_TESTS: [&str; 2] = ["failpoints", "sabotage"];

/// `intrusive` lists the features that no published crate may enable by default.
pub(super) fn check(crates: &[Crate], intrusive: &Table) -> Result<Vec<String>> {
    let published = crates.iter().filter(|one| one.is_published).map(|one| format!("--package={}", one.name));
    let of_users = builds(published.chain(["--edges=no-dev".to_owned()]))?;
    let of_run = builds(["--edges=no-dev".to_owned()])?;
    let of_tests = builds(["--workspace".to_owned()])?;
    let is_ours = |name: &str| crates.iter().any(|one| one.name == name);
    Ok([check_intrusive(&of_users, intrusive), check_shared(&of_run, &of_tests, is_ours)].concat())
}

/// Asks Cargo for the features with which it builds a selection of packages.
fn builds(selection: impl IntoIterator<Item = String>) -> Result<Builds> {
    let mut tree = command::cargo(&["tree", "--color=never", "--prefix=none", "--format={p}|{f}|"]);
    Ok(parse(&command::output_of(tree.args(selection))?))
}

fn parse(tree: &str) -> Builds {
    let mut builds = Builds::new();
    for line in tree.lines() {
        let [package, features, _] = line.split('|').collect::<Vec<_>>()[..] else { continue };
        let [name, version, ..] = package.split(' ').collect::<Vec<_>>()[..] else { continue };
        let features = features.split_terminator(',').map(str::to_owned).collect();
        builds.entry((name.to_owned(), version.to_owned())).or_default().insert(features);
    }
    builds
}

fn check_intrusive(of_users: &Builds, intrusive: &Table) -> Vec<String> {
    let mut violations = Vec::new();
    for ((name, _), sets) in of_users {
        for feature in intrusive.get(name).into_iter().flatten() {
            if sets.iter().any(|set| set.contains(feature)) {
                violations.push(format!(
                    "a published crate enables `{name}/{feature}`, which crate-rules.md forbids; \
                     `cargo tree --edges=features --invert={name}` shows which"
                ));
            }
        }
    }
    violations
}

/// The tests must reuse every third-party crate that `cargo run` has compiled.
fn check_shared(of_run: &Builds, of_tests: &Builds, is_ours: impl Fn(&str) -> bool) -> Vec<String> {
    let mut violations = Vec::new();
    for (package, sets) in of_run {
        let (name, version) = package;
        let in_tests = of_tests.get(package).cloned().unwrap_or_default();
        for set in sets {
            if is_ours(name) {
                let enabled = ONLY_FOR_TESTS.iter().filter(|feature| set.contains(**feature));
                violations.extend(enabled.map(|feature| format!("`cargo run` enables `{name}/{feature}`")));
            } else if !in_tests.contains(set) {
                let added: BTreeSet<_> = in_tests.iter().flat_map(|other| other.difference(set)).collect();
                violations.push(format!(
                    "the tests compile {name} {version} again: enable {added:?} in xtask/features/Cargo.toml"
                ));
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_intrusive_feature_is_found() {
        let intrusive = Table::from([("rustls".to_owned(), BTreeSet::from(["ring".to_owned()]))]);
        assert!(check_intrusive(&parse("rustls v0.23.0|std|\nrcgen v0.14.0|ring|"), &intrusive).is_empty());
        assert_eq!(check_intrusive(&parse("rustls v0.23.0|ring,std| (*)"), &intrusive).len(), 1);
    }

    #[test]
    fn only_our_crates_may_have_other_features_in_the_tests() {
        let check = |run, tests| check_shared(&parse(run), &parse(tests), |name| name == "ours");
        assert!(
            check("ours v1.0.0 (/path)||\na v1.0.0|x|", "ours v1.0.0|failpoints|\na v1.0.0|x|").is_empty()
        );
        assert!(check("a v1.0.0|x|", "a v1.0.0|x,y|")[0].contains(r#"a v1.0.0 again: enable {"y"}"#));
        assert_eq!(check("ours v1.0.0|failpoints|", ""), ["`cargo run` enables `ours/failpoints`"]);
    }
}

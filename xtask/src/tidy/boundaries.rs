//! Rules for what crosses a crate's boundary: not the member's internal state, and no errors that are strings.

use super::{
    outline::Mention,
    sources::{self, Source, Sources, is_below, is_deprecated_layer},
};
use std::collections::{BTreeMap, BTreeSet};

const NODE_FOLDER: &str = "server/node";
const NODE_CRATE: &str = "oxetcd_node";
/// The node's internal state.
const STATE: &str = "Shared";
/// Development tools, whose errors nobody matches on.
const TOOLS: [&str; 2] = ["xtask", "common/testkit"];

pub(super) fn check(folders: &[&str], sources: &Sources) -> Vec<String> {
    let mut violations = Vec::new();
    for folder in folders.iter().filter(|folder| **folder != NODE_FOLDER) {
        let files = sources.iter().filter(|(file, _)| sources::crate_of(file, folders) == Some(folder));
        violations.extend(uses_of_node_state(&files.collect()));
    }
    violations.extend(string_errors(sources));
    violations
}

/// Checks the files of one crate, tests included. Other types called `Shared` are allowed.
fn uses_of_node_state(files: &BTreeMap<&String, &Source>) -> Vec<String> {
    // The node crate, and every name under which this crate imports it or one of its modules.
    let mut aliases = BTreeSet::from([NODE_CRATE]);
    loop {
        let mentions = files.values().flat_map(|source| &source.outline.mentions);
        let imports =
            mentions.filter(|mention| mention.path.first().is_some_and(|first| aliases.contains(&**first)));
        let mut names = imports.filter_map(|mention| mention.binds.as_deref());
        let Some(new) = names.find(|name| !aliases.contains(name)) else { break };
        aliases.insert(new);
    }
    let is_of_node = |path: &[String]| path.iter().any(|segment| aliases.contains(&**segment));
    let mut violations = Vec::new();
    for (file, source) in files.iter().filter(|(file, _)| !is_deprecated_layer(file)) {
        let mentions = &source.outline.mentions;
        let has_glob = mentions.iter().any(|mention| {
            mention.path.split_last().is_some_and(|(last, path)| last == "*" && is_of_node(path))
        });
        let names_state = |mention: &&Mention| match mention.path.iter().position(|segment| segment == STATE)
        {
            Some(0) => has_glob,
            Some(at) => is_of_node(&mention.path[..at]),
            None => false,
        };
        violations.extend(mentions.iter().filter(names_state).map(|mention| {
            format!(
                "{file}:{}: {STATE} is internal to {NODE_FOLDER}; use the node's typed handles",
                mention.line
            )
        }));
    }
    violations
}

/// Checks the files that libraries and programs are built from.
fn string_errors(sources: &Sources) -> Vec<String> {
    let is_root = |file: &str| {
        file.ends_with("/src/lib.rs") || file.ends_with("/src/main.rs") || file.contains("/src/bin/")
    };
    let mut files = BTreeMap::new();
    for (root, source) in sources.iter().filter(|(file, _)| is_root(file)) {
        files.insert(root, source);
        files.extend(sources::modules(root, sources).into_iter().filter_map(|(_, file)| file));
    }
    files.retain(|file, _| !is_deprecated_layer(file) && !TOOLS.iter().any(|tool| is_below(file, tool)));
    let violations = files.into_iter().flat_map(|(file, source)| {
        let lines = source.outline.string_errors.iter();
        lines.map(move |line| format!("{file}:{line}: Result<_, String>; use an error enum"))
    });
    violations.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(files: &[(&str, &str)]) -> usize {
        let sources = sources::parse(files.iter().map(|(file, text)| (file.to_string(), text.to_string())));
        check(&["server", "server/node", "client", "xtask"], &sources.unwrap()).len()
    }

    #[test]
    fn node_state_use_is_detected_through_any_import() {
        for text in [
            "use oxetcd_node::{state::Shared, status};",
            "use oxetcd_node::Shared as State;",
            "fn f(_: &oxetcd_node::state::Shared) {}",
            "use oxetcd_node::state; fn f() { state::Shared::new(); }",
            "use node::state as s; use oxetcd_node as node; type A = s::Shared;",
            "use oxetcd_node::state::*; struct A(Shared);",
            "#[cfg(test)] use oxetcd_node::state::Shared;",
        ] {
            assert_eq!(count(&[("server/src/a.rs", text), ("server/tests/a.rs", text)]), 2, "{text}");
            assert_eq!(
                count(&[("server/src/deprecated.rs", text), ("server/node/tests/a.rs", text)]),
                0,
                "{text}"
            );
        }
        let root = ("server/src/lib.rs", "use oxetcd_node::state;");
        assert_eq!(count(&[root, ("server/src/a.rs", "use crate::state::Shared;")]), 1);
        assert_eq!(count(&[root, ("client/src/a.rs", "use crate::state::Shared;")]), 0);
    }

    #[test]
    fn unrelated_types_named_shared_are_allowed() {
        for text in
            ["use futures::future::Shared; type A = Shared<B>;", "struct Shared; use self::Shared as A;"]
        {
            assert_eq!(count(&[("server/src/a.rs", &format!("use oxetcd_node::Node; {text}"))]), 0, "{text}");
        }
    }

    #[test]
    fn string_errors_are_found_in_product_code_only() {
        let root = "mod a; mod deprecated; #[cfg(test)] mod fake;";
        for text in [
            "fn f() -> Result<(u8, u8), String> {}",
            "type A = Sender<std::result::Result<Vec<u8>, std::string::String>>;",
            "fn f() { Result::<u8, String>::Ok(1); }",
            "fn f() { assert!(a.collect::<Result<Vec<_>, String>>().is_ok()); }",
        ] {
            let count_in = |file| count(&[("client/src/lib.rs", root), (file, text)]);
            for file in ["client/src/a.rs", "client/src/a/mod.rs", "client/src/bin/b.rs", "server/src/lib.rs"]
            {
                assert_eq!(count_in(file), 1, "{file}: {text}");
            }
            for file in
                ["client/src/deprecated.rs", "client/src/fake.rs", "client/tests/a.rs", "xtask/src/main.rs"]
            {
                assert_eq!(count_in(file), 0, "{file}: {text}");
            }
            assert_eq!(count(&[("client/src/lib.rs", &format!("#[cfg(test)] mod tests {{ {text} }}"))]), 0);
        }
        assert_eq!(
            count(&[("client/src/lib.rs", "type A = (Result<String, E>, Result<String>, Map<A, String>);")]),
            0
        );
    }
}

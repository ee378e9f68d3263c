//! Imports between a crate's top-level modules must form no cycle.
//!
//! An edge is a path from one top-level module into another. Method calls name no path and are not seen. Test
//! modules are left out.

use super::{
    outline::{Mention, Outline},
    sources::{self, Sources},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// For each top-level module, those that it uses, each with one file that does so.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, &'a str>>;

/// Checks the crates in `directories`.
pub(super) fn check(directories: &[&str], sources: &Sources) -> Vec<String> {
    let mut violations = Vec::new();
    for directory in directories {
        for root in ["lib.rs", "main.rs"] {
            let graph = graph(&format!("{directory}/src/{root}"), sources, &mut violations);
            violations.extend(cycles(&graph).iter().map(|cycle| describe(directory, cycle, &graph)));
        }
    }
    violations
}

/// The edges of the crate with the root file `root`. Reports constructs that would hide an edge.
fn graph<'a>(root: &str, sources: &'a Sources, violations: &mut Vec<String>) -> Graph<'a> {
    let mut graph = Graph::new();
    let Some(source) = sources.get(root) else { return graph };
    let owners = root_names(&source.outline);
    if let Some(module) = owners.get("*") {
        violations.push(format!("{root}: the glob import from {module} hides which modules use it"));
    }
    for (module, found) in sources::modules(root, sources) {
        let Some((file, source)) = found else {
            violations.push(format!("{root}: module {} has no file of its name", module.join("::")));
            continue;
        };
        let mentions = source.outline.mentions.iter().filter(|mention| !mention.in_test);
        for name in mentions.filter_map(|mention| name_in_root(mention, module.len())) {
            if name == "*" {
                violations
                    .push(format!("{file}: the glob import from the crate root hides which modules it uses"));
            } else if let Some(used) = owners.get(name).filter(|used| **used != module[0]) {
                graph.entry(module[0]).or_default().entry(used).or_insert(file);
            }
        }
    }
    graph
}

/// The top-level module behind each name in a crate's root: the modules themselves, and what is imported from
/// them.
fn root_names(root: &Outline) -> BTreeMap<&str, &str> {
    let modules = root.modules.iter().map(|module| module[0].as_str());
    let mut owners: BTreeMap<_, _> = modules.map(|name| (name, name)).collect();
    for mention in root.mentions.iter().filter(|mention| mention.depth == 0 && !mention.in_test) {
        let first = mention.path.iter().map(String::as_str).find(|part| !["crate", "self"].contains(part));
        if let (Some(name), Some(&owner)) = (&mention.binds, first.and_then(|first| owners.get(first))) {
            owners.entry(name).or_insert(owner);
        }
    }
    owners
}

/// The name that a path looks up in the crate's root, if it reaches the root from a file `depth` modules
/// below.
fn name_in_root(mention: &Mention, depth: usize) -> Option<&str> {
    if mention.path.first()? == "crate" {
        return mention.path.get(1).map(String::as_str);
    }
    let ups = mention.path.iter().take_while(|part| *part == "super").count();
    mention.path.get(ups).map(String::as_str).filter(|_| ups == depth + mention.depth)
}

/// The shortest cycle through each edge that lies on one, beginning with its alphabetically first module.
fn cycles<'a>(graph: &Graph<'a>) -> BTreeSet<Vec<&'a str>> {
    let edges = graph.iter().flat_map(|(from, used)| used.keys().map(move |to| (*from, *to)));
    let cycles = edges.filter_map(|(from, to)| {
        let mut cycle = shortest_path(graph, to, from)?;
        let first = (0..cycle.len()).min_by_key(|at| cycle[*at])?;
        cycle.rotate_left(first);
        Some(cycle)
    });
    cycles.collect()
}

fn shortest_path<'a>(graph: &Graph<'a>, from: &'a str, to: &str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::from([from]);
    let mut paths = VecDeque::from([vec![from]]);
    loop {
        let path = paths.pop_front()?;
        let last = *path.last()?;
        if last == to {
            return Some(path);
        }
        let next = graph.get(last).into_iter().flat_map(BTreeMap::keys).filter(|module| seen.insert(module));
        paths.extend(next.map(|module| [&path[..], &[*module]].concat()));
    }
}

fn describe(directory: &str, cycle: &[&str], graph: &Graph<'_>) -> String {
    let edges = cycle.iter().zip(cycle.iter().cycle().skip(1));
    let edges: Vec<_> = edges.map(|(from, to)| format!("{from} -> {to} ({})", graph[from][to])).collect();
    format!("{directory}: import cycle: {}", edges.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Violations in a crate in which `a` uses `b`, with `files` added or replaced.
    fn violations(files: &[(&str, &str)]) -> Vec<String> {
        let root = "mod a; pub mod b; mod c; pub use self::a::{A, deep::Old as New}; use std::fmt;";
        let base = [("lib.rs", root), ("a.rs", "use crate::b::B;"), ("b/mod.rs", ""), ("c.rs", "")];
        let files = base.iter().chain(files).map(|(file, text)| (format!("x/src/{file}"), text.to_string()));
        check(&["x"], &sources::parse(files).unwrap())
    }

    #[test]
    fn a_cycle_is_named_once_with_a_file_for_each_edge() {
        let files = [("b/mod.rs", "mod d;"), ("b/d.rs", "use super::super::c;"), ("c.rs", "use crate::A;")];
        assert_eq!(
            violations(&files),
            ["x: import cycle: a -> b (x/src/a.rs), b -> c (x/src/b/d.rs), c -> a (x/src/c.rs)"]
        );
        assert_eq!(violations(&[("b/mod.rs", "use crate::{a, c};"), ("c.rs", "use crate::b;")]).len(), 2);
    }

    #[test]
    fn every_form_of_path_is_an_edge() {
        for text in [
            "use crate::{c::{C, D}, a::{self}};",
            "use crate::New;",
            "use super::A;",
            "fn f() { g::<crate::a::T>() }",
            "macro_rules! m { () => { $crate::a::f() } }",
            "mod inner { use super::super::a; }",
            "mod inner { fn f() {} } fn f() { super::a::f() }",
        ] {
            assert_eq!(violations(&[("b/mod.rs", text)]).len(), 1, "{text}");
        }
    }

    #[test]
    fn tests_and_local_names_add_no_edges() {
        for text in [
            "use crate::{b::B, c, fmt};",
            "use other::a;",
            "mod inner { use super::a; }",
            "#[cfg(test)] mod fake;",
            "mod tests;",
        ] {
            let files =
                [("b/mod.rs", text), ("b/fake.rs", "use crate::a;"), ("b/tests/mod.rs", "use crate::a;")];
            assert_eq!(violations(&files), [""; 0], "{text}");
        }
    }

    #[test]
    fn globs_and_unresolved_modules_are_refused() {
        for file in
            [("c.rs", "use crate::*;"), ("c.rs", "mod elsewhere;"), ("lib.rs", "mod a; pub use a::*;")]
        {
            assert_eq!(violations(&[file]).len(), 1, "{file:?}");
        }
    }
}

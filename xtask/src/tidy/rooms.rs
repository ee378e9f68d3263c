//! Rules for the shape of crates: no circle of imports between rooms, and no crate that dominates the workspace.
//!
//! A room is a top-level module of a crate. Its files are found by following `mod` declarations, which leaves out those of
//! test modules. An arrow is a path into another room; method calls name no path and are not seen.

use super::imports::{self, Mention};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The text of every Rust file, by its path from the workspace's root.
pub(super) type Sources = BTreeMap<String, String>;
/// For each room, the rooms that it uses, each with one file that does so.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, &'a str>>;

/// Checks the crates in `folders`.
pub(super) fn check(folders: &[&str], sources: &Sources) -> Vec<String> {
    let mut complaints = oversized(folders, sources);
    for folder in folders {
        for root in ["lib.rs", "main.rs"] {
            let Some(root) = sources.get(&format!("{folder}/src/{root}")) else { continue };
            let graph = graph(folder, root, sources, &mut complaints);
            complaints.extend(circles(&graph).iter().map(|circle| describe(folder, circle, &graph)));
        }
    }
    complaints
}

/// Complains of each crate with more than a quarter of all lines. A file counts for the innermost crate around it.
fn oversized(folders: &[&str], sources: &Sources) -> Vec<String> {
    let mut sizes = BTreeMap::<&str, usize>::new();
    for (file, text) in sources {
        let around = folders.iter().filter(|folder| file.starts_with(&format!("{folder}/")));
        if let Some(folder) = around.max_by_key(|folder| folder.len()) {
            *sizes.entry(folder).or_default() += text.lines().count();
        }
    }
    let total: usize = sizes.values().sum();
    let large = sizes.into_iter().filter(|(_, lines)| lines * 4 > total);
    large
        .map(|(folder, lines)| format!("{folder}: {lines} of {total} Rust lines, the limit is a quarter"))
        .collect()
}

/// The arrows of the crate whose root file has the text `root`. Complains of what would hide an arrow.
fn graph<'a>(folder: &str, root: &'a str, sources: &'a Sources, complaints: &mut Vec<String>) -> Graph<'a> {
    let root = imports::read(root);
    let rooms = root_names(&root);
    if let Some(room) = rooms.get("*") {
        complaints.push(format!("{folder}: the root imports * from {room}, which hides who uses it"));
    }
    let mut graph = Graph::new();
    let mut modules = VecDeque::from(root.modules);
    while let Some(module) = modules.pop_front() {
        if module.contains(&"tests") {
            continue;
        }
        let stem = format!("{folder}/src/{}", module.join("/"));
        let file = |end: &str| sources.get_key_value(&format!("{stem}{end}"));
        let Some((file, text)) = file(".rs").or_else(|| file("/mod.rs")) else {
            complaints.push(format!("{stem}: a module is declared, but has no file of its name"));
            continue;
        };
        let imports = imports::read(text);
        modules.extend(imports.modules.iter().map(|child| [&module[..], child].concat()));
        for name in imports.mentions.iter().filter_map(|mention| name_in_root(mention, module.len())) {
            if name == "*" {
                complaints.push(format!("{file}: imports * from the root, which hides the rooms it uses"));
            } else if let Some(room) = rooms.get(name).filter(|room| **room != module[0]) {
                graph.entry(module[0]).or_default().entry(room).or_insert(file);
            }
        }
    }
    graph
}

/// The room behind each name in a crate's root: the rooms themselves, and what is imported from them.
fn root_names<'a>(root: &imports::Imports<'a>) -> BTreeMap<&'a str, &'a str> {
    let mut rooms: BTreeMap<_, _> = root.modules.iter().map(|module| (module[0], module[0])).collect();
    for mention in root.mentions.iter().filter(|mention| mention.within.is_empty()) {
        let first = mention.path.iter().find(|part| !["crate", "self"].contains(part));
        if let (Some(name), Some(&room)) = (mention.binds, first.and_then(|first| rooms.get(first))) {
            rooms.entry(name).or_insert(room);
        }
    }
    rooms
}

/// The name that a path looks up in the crate's root, if it gets there from a file `depth` modules below.
fn name_in_root<'a>(mention: &Mention<'a>, depth: usize) -> Option<&'a str> {
    if let ["crate", name, ..] = mention.path[..] {
        return Some(name);
    }
    let ups = mention.path.iter().take_while(|part| **part == "super").count();
    mention.path.get(ups).copied().filter(|_| ups == depth + mention.within.len())
}

/// The shortest circle through each arrow that lies on one, beginning with its alphabetically first room.
fn circles<'a>(graph: &Graph<'a>) -> BTreeSet<Vec<&'a str>> {
    let arrows = graph.iter().flat_map(|(from, used)| used.keys().map(move |to| (*from, *to)));
    let circles = arrows.filter_map(|(from, to)| {
        let mut circle = shortest_path(graph, to, from)?;
        let first = (0..circle.len()).min_by_key(|at| circle[*at])?;
        circle.rotate_left(first);
        Some(circle)
    });
    circles.collect()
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
        let next = graph.get(last).into_iter().flat_map(BTreeMap::keys).filter(|room| seen.insert(room));
        paths.extend(next.map(|room| [&path[..], &[*room]].concat()));
    }
}

fn describe(folder: &str, circle: &[&str], graph: &Graph<'_>) -> String {
    let arrows = circle.iter().zip(circle.iter().cycle().skip(1));
    let arrows: Vec<_> = arrows.map(|(from, to)| format!("{from} -> {to} ({})", graph[from][to])).collect();
    format!("{folder}: a circle of imports: {}", arrows.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Complaints about a crate in which `a` uses `b`, with `files` added or replaced.
    fn complaints(files: &[(&str, &str)]) -> Vec<String> {
        let root = "mod a; pub mod b; mod c; pub use self::a::{A, deep::Old as New}; use std::fmt;";
        let base = [("lib.rs", root), ("a.rs", "use crate::b::B;"), ("b/mod.rs", ""), ("c.rs", "")];
        let sources =
            base.iter().chain(files).map(|(file, text)| (format!("x/src/{file}"), text.to_string()));
        check(&["x"], &sources.collect()).into_iter().filter(|line| !line.contains("quarter")).collect()
    }

    #[test]
    fn a_circle_is_named_once_with_a_file_for_each_arrow() {
        let files = [("b/mod.rs", "mod d;"), ("b/d.rs", "use super::super::c;"), ("c.rs", "use crate::A;")];
        assert_eq!(
            complaints(&files),
            ["x: a circle of imports: a -> b (x/src/a.rs), b -> c (x/src/b/d.rs), c -> a (x/src/c.rs)"]
        );
        assert_eq!(complaints(&[("b/mod.rs", "use crate::{a, c};"), ("c.rs", "use crate::b;")]).len(), 2);
    }

    #[test]
    fn every_form_of_path_is_an_arrow() {
        for text in [
            "use crate::{c::{C, D}, a::{self}};",
            "use crate::New;",
            "use super::A;",
            "fn f() { g::<crate::a::T>() }",
            "macro_rules! m { () => { $crate::a::f() } }",
            "mod inner { use super::super::a; }",
            "mod inner { fn f() {} } fn f() { super::a::f() }",
        ] {
            assert_eq!(complaints(&[("b/mod.rs", text)]).len(), 1, "{text}");
        }
    }

    #[test]
    fn tests_and_local_names_are_no_arrows() {
        for text in [
            "use crate::{b::B, c, fmt};",
            "use other::a;",
            "mod inner { use super::a; }",
            "#[cfg(test)] mod fake;",
            "mod tests;",
        ] {
            let files =
                [("b/mod.rs", text), ("b/fake.rs", "use crate::a;"), ("b/tests/mod.rs", "use crate::a;")];
            assert_eq!(complaints(&files), [""; 0], "{text}");
        }
    }

    #[test]
    fn what_would_hide_an_arrow_is_refused() {
        for file in
            [("c.rs", "use crate::*;"), ("c.rs", "mod elsewhere;"), ("lib.rs", "mod a; pub use a::*;")]
        {
            assert_eq!(complaints(&[file]).len(), 1, "{file:?}");
        }
    }

    #[test]
    fn a_crate_may_hold_a_quarter_with_its_tests_and_without_nested_crates() {
        let folders = ["a", "a/nested", "ab", "c"];
        let mut sources =
            Sources::from(folders.map(|folder| (format!("{folder}/src/lib.rs"), "\n".repeat(10))));
        assert_eq!(check(&folders, &sources), [""; 0]);
        sources.insert("a/tests/t.rs".to_owned(), "\n".to_owned());
        assert_eq!(check(&folders, &sources), ["a: 11 of 41 Rust lines, the limit is a quarter"]);
    }
}

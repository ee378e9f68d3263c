//! Paths that some parts of the code must not name.

use super::{
    outline::Mention,
    sources::{Sources, is_below},
    tables::Table,
};

/// Threads, clocks, files and sockets belong to a core's host.
const IO: [&str; 6] = ["std::thread", "std::net", "std::fs", "Instant::now", "SystemTime::now", "tokio"];
/// Calls that start work whose panic nobody has to see.
const SPAWNS: [&str; 4] = ["tokio::spawn", "task::spawn", "thread::spawn", "thread::Builder"];
/// The module that starts a member's tasks and threads, and decides what a panic ends.
const TASKS: &str = "server/node/src/tasks";
/// The code of a member.
const MEMBER: [&str; 7] = [
    "server/node/src",
    "server/src",
    "extras/archive/member/src",
    "extras/autopilot/member/src",
    "extras/console/src",
    "extras/postgres/member/src",
    "extras/timeline/src",
];
/// Its parts that run outside a member, or after its end.
const OUTSIDE_MEMBER: [&str; 4] = [
    "server/src/testing/",
    "server/src/runtime.rs",
    "extras/archive/member/src/prepared.rs",
    "extras/postgres/member/src/load.rs",
];

pub(super) fn check(sources: &Sources, cores: &Table) -> Vec<String> {
    let mut violations = Vec::new();
    for (file, source) in sources {
        let is_core = is_core(file, cores);
        let is_member = is_member(file);
        for mention in &source.outline.mentions {
            let rule = if is_core && names_any(mention, &IO) {
                "a core does no I/O and reads no clock"
            } else if is_member && !mention.in_test && names_any(mention, &SPAWNS) {
                "a member starts its tasks and threads through server/node/src/tasks"
            } else {
                continue;
            };
            violations.push(format!("{file}:{}: {}: {rule}", mention.line, mention.path.join("::")));
        }
    }
    violations
}

/// Whether one of `parts` occurs in the path, as whole segments.
fn names_any(mention: &Mention, parts: &[&str]) -> bool {
    let path = format!("::{}::", mention.path.join("::"));
    parts.iter().any(|part| path.contains(&format!("::{part}::")))
}

/// Whether `file` is source of a core, and not one of its exceptions.
fn is_core(file: &str, cores: &Table) -> bool {
    cores.iter().any(|(core, exceptions)| {
        // A core is a crate, or one module of a crate.
        let dir = if core.contains("/src/") { core.clone() } else { format!("{core}/src") };
        is_below(file, &dir) && !exceptions.iter().any(|path| path == file || is_below(file, path))
    })
}

/// Whether `file` runs inside a member, and so has to start its tasks through [`TASKS`].
fn is_member(file: &str) -> bool {
    let is_exempt = is_below(file, TASKS)
        || file.ends_with("tests.rs")
        || OUTSIDE_MEMBER.iter().any(|path| file.starts_with(path));
    MEMBER.iter().any(|dir| is_below(file, dir)) && !is_exempt
}

#[cfg(test)]
mod tests {
    use super::{super::sources, *};

    #[test]
    fn forbidden_paths_are_reported_only_where_they_are_forbidden() {
        let cores = Table::from([("core".to_owned(), ["core/src/os.rs".to_owned()].into())]);
        for (file, text, expected) in [
            ("core/src/a.rs", "use std::{fmt, fs}; fn a() { Instant::now(); } // Instant::now", 2),
            ("core/src/os.rs", "use std::fs;", 0),
            ("core/tests/a.rs", "use std::fs;", 0),
            ("server/node/src/a.rs", "fn f() { tokio::spawn(g()); std::thread::Builder::new(); }", 2),
            ("server/src/a.rs", "#[cfg(test)] mod tests { fn f() { tokio::spawn(g()); } }", 0),
            ("server/node/src/tasks/mod.rs", "fn f() { tokio::spawn(g()); }", 0),
        ] {
            let sources = sources::parse([(file.to_owned(), text.to_owned())]).unwrap();
            assert_eq!(check(&sources, &cores).len(), expected, "{file}: {text}");
        }
    }
}

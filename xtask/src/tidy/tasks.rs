//! The member starts its tasks and threads in one module, which decides what a panic ends.

use super::sources::{Sources, is_below, is_deprecated_layer};

const TASKS: &str = "server/node/src/tasks";
/// Calls that start work whose panic nobody has to see.
const SPAWNS: [[&str; 2]; 4] =
    [["tokio", "spawn"], ["task", "spawn"], ["thread", "spawn"], ["thread", "Builder"]];
const MEMBER: [&str; 2] = ["server/node/src", "server/src"];
/// What runs outside a member, or after its end.
const OUTSIDE: [&str; 3] = ["server/src/check_move/", "server/src/testing/", "server/src/member/runtime.rs"];

pub(super) fn check(sources: &Sources) -> Vec<String> {
    let mut violations = Vec::new();
    for (file, source) in sources {
        let is_exempt = is_below(file, TASKS)
            || is_deprecated_layer(file)
            || file.ends_with("tests.rs")
            || OUTSIDE.iter().any(|path| file.starts_with(path));
        if is_exempt || !MEMBER.iter().any(|folder| is_below(file, folder)) {
            continue;
        }
        for mention in source.outline.mentions.iter().filter(|mention| !mention.in_test) {
            if mention.path.windows(2).any(|pair| SPAWNS.iter().any(|spawn| pair == spawn)) {
                violations.push(format!("{file}:{}: start tasks and threads through {TASKS}", mention.line));
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::{super::sources, *};

    #[test]
    fn only_the_members_own_spawns_are_reported() {
        for (file, text, expected) in [
            ("server/node/src/a.rs", "fn f() { tokio::spawn(g()); std::thread::Builder::new(); }", 2),
            ("server/src/a.rs", "use tokio::task::spawn;", 1),
            ("server/src/a.rs", "#[cfg(test)] mod tests { fn f() { tokio::spawn(g()); } }", 0),
            ("server/node/src/tasks/mod.rs", "fn f() { tokio::spawn(g()); }", 0),
            ("client/src/a.rs", "fn f() { tokio::spawn(g()); }", 0),
        ] {
            let sources = sources::parse([(file.to_owned(), text.to_owned())]).unwrap();
            assert_eq!(check(&sources).len(), expected, "{file}: {text}");
        }
    }
}

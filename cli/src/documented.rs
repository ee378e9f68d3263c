//! Generates the flag tables of docs/commands.md from the help texts, and checks that it names every command.
//!
//! In that file a heading names a command, and the table below it lists its flags. Prose and the column of differences are
//! written by hand; `OXETCD_BLESS=1` rewrites the rest. The test in `xtask/src/compat/coverage.rs` takes its
//! list of commands and flags from there, so that it need not know this crate.

use crate::{
    args::{Command, Flag},
    ctl::ETCDCTL,
    utl::ETCDUTL,
    v2ctl::ETCDCTL2,
};
use std::{collections::BTreeMap, env, fs};

/// `name` is the command's own, with those above it.
fn walk(name: &str, command: &'static Command, found: &mut BTreeMap<String, &'static Command>) {
    found.insert(name.to_owned(), command);
    for child in command.commands {
        walk(&format!("{name} {}", child.name), child, found);
    }
}

/// The names in a row: `--flag`, and `-f` if it has a short form.
fn names(flag: &Flag) -> String {
    let short = flag.short.map(|short| format!(", `-{short}`")).unwrap_or_default();
    format!("`--{}`{short}", flag.name)
}

fn escape(help: &str) -> String {
    help.replace('\n', " ").replace('|', "\\|").replace('<', "\\<").replace('*', "\\*")
}

/// The table of a command, with the differences of its `old` one. That column is left out if it would be empty.
fn table(command: &Command, old: &str) -> String {
    let has_differences = old.lines().next().is_some_and(|head| head.ends_with("| difference |"));
    let cells = old.lines().skip(2).filter(|_| has_differences).filter_map(|row| {
        let row = row.strip_prefix("| ")?.strip_suffix('|')?;
        Some((row.split_once(" |")?.0, row.rsplit_once(" |")?.1.trim()))
    });
    let mut differences: BTreeMap<_, _> = cells.filter(|(_, difference)| !difference.is_empty()).collect();
    let is_wide = !differences.is_empty();
    let mut table = String::from(match is_wide {
        true => "| flag | meaning | difference |\n|---|---|---|",
        false => "| flag | meaning |\n|---|---|",
    });
    let mut flags: Vec<_> = command.flags.iter().chain(command.shared_flags).collect();
    flags.sort_by_key(|flag| flag.name);
    for flag in flags {
        let has_default = !matches!(flag.default, "" | "0" | "0s" | "false" | "[]");
        let default = if has_default { format!(" (default `{}`)", flag.default) } else { String::new() };
        table += &format!("\n| {} | {}{default} |", names(flag), escape(flag.help));
        if is_wide {
            table += &format!(" {} |", differences.remove(&*names(flag)).unwrap_or_default());
        }
    }
    assert!(differences.is_empty(), "{} has no such flags: {differences:?}", command.name);
    table
}

/// Regenerates the section of `command`: its heading, what it does, the prose, and its flags.
fn section(command: &Command, old: &str) -> String {
    let (tables, mut blocks): (Vec<_>, Vec<_>) =
        old.trim().split("\n\n").map(str::to_owned).partition(|block| block.starts_with("| flag |"));
    blocks.retain(|block| !block.starts_with("> "));
    blocks.insert(1, format!("> {}", escape(command.about)));
    if command.flags.len() + command.shared_flags.len() > 0 {
        blocks.push(table(command, tables.first().map_or("", String::as_str)));
    }
    blocks.join("\n\n") + "\n"
}

#[test]
fn the_documentation_describes_every_command_and_flag_and_no_other() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/commands.md");
    let text = fs::read_to_string(path).expect("docs/commands.md can be read");
    let mut commands = BTreeMap::new();
    // Two programs are called etcdctl: with ETCDCTL_API=2 it is another one.
    for (name, root) in [("etcdctl", &ETCDCTL), ("etcdutl", &ETCDUTL), ("etcdctl2", &ETCDCTL2)] {
        walk(name, root, &mut commands);
    }
    let sections = text.split("\n#").map(|old| {
        let name = old.lines().next().unwrap_or_default().trim_start_matches(['#', ' ']);
        match commands.remove(name) {
            Some(command) => section(command, old),
            None if name.starts_with("etcd") => panic!("docs/commands.md names the unknown command {name}"),
            None => old.to_owned(),
        }
    });
    let generated = sections.collect::<Vec<_>>().join("\n#");
    assert!(commands.is_empty(), "docs/commands.md lacks headings: {:?}", commands.keys());
    if env::var_os("OXETCD_BLESS").is_some() {
        fs::write(path, &generated).expect("docs/commands.md can be written");
    } else {
        assert!(
            text == generated,
            "docs/commands.md is out of date: OXETCD_BLESS=1 cargo test -p oxetcd-cli --lib"
        );
    }
}

//! Generates docs/commands.md from the commands' definitions, and checks that it names every command.
//!
//! In that file a heading names a command. Its description, synopsis, example and flags are generated with
//! `OXETCD_BLESS=1`; the prose and the column of differences are written by hand. xtask reads the file to
//! check that every command and flag is tested, and that those which etcd lacks are marked.

use crate::{
    args::{Command, Flag},
    ctl::ETCDCTL,
    utl::ETCDUTL,
    v2ctl::ETCDCTL2,
};
use std::{collections::BTreeMap, env, fs};

/// Adds `command`, whose full name is `name`, and all its subcommands to `found`.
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

/// The table of a command, with the differences of its `old` one. That column is left out if it would be
/// empty.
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

/// The synopsis and the example of a command that has a handler.
fn usage(name: &str, command: &Command) -> String {
    let typed = name.replace("etcdctl2", "ETCDCTL_API=2 etcdctl");
    let synopsis = format!("{typed} {}", command.usage);
    let mut example = command.example.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    // A command that needs no input is its own example.
    if example.is_empty() {
        let needs_flag = command.flags.iter().any(|flag| flag.help.contains("(required"));
        assert!(!command.usage.contains('<') && !needs_flag, "{name} needs an example");
        example = format!("{typed} {}", command.choices.first().unwrap_or(&""));
    }
    assert!(example.contains(&typed), "the example of {name} does not call it");
    format!("Usage: `{}`\n\n```sh\n{}\n```", synopsis.trim_end(), example.trim_end())
}

/// Regenerates the section of `command`, and keeps the heading and the prose of the `old` one.
fn section(name: &str, command: &Command, old: &str) -> String {
    let (tables, mut blocks): (Vec<_>, Vec<_>) =
        old.trim().split("\n\n").map(str::to_owned).partition(|block| block.starts_with("| flag |"));
    blocks.retain(|block| !["> ", "Usage: ", "```sh"].iter().any(|generated| block.starts_with(generated)));
    blocks.insert(1, format!("> {}", escape(command.about)));
    if command.run.is_some() && command.commands.is_empty() {
        blocks.insert(2, usage(name, command));
    }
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
    // `etcdctl2` stands for etcdctl with ETCDCTL_API=2, which has different commands.
    for (name, root) in [("etcdctl", &ETCDCTL), ("etcdutl", &ETCDUTL), ("etcdctl2", &ETCDCTL2)] {
        walk(name, root, &mut commands);
    }
    let sections = text.split("\n#").map(|old| {
        let name = old.lines().next().unwrap_or_default().trim_start_matches(['#', ' ']);
        match commands.remove(name) {
            Some(command) => section(name, command, old),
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

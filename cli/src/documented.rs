//! Generates docs/commands.md from the commands' definitions, and checks that it names every command.
//!
//! In that file a heading names a command. Its description, synopsis, example and flags are generated with
//! `OXETCD_BLESS=1`, and so is the table of the v2 commands. The prose and the marks on what etcd lacks are
//! written by hand. A flag is only named, unless the page has a list item for it: to have a flag described,
//! add an item with its name, and regenerate. xtask reads the file to check that every command and flag is
//! tested, and that those which etcd lacks are marked.

use crate::{
    args::{Command, Flag},
    ctl::ETCDCTL,
    utl::ETCDUTL,
    v2ctl::ETCDCTL2,
};
use std::{collections::BTreeMap, env, fs};

/// The page's name for etcdctl with `ETCDCTL_API=2`, which has different commands.
const V2: &str = "etcdctl2";
/// The mark on a flag that etcd lacks.
const MARK: &str = " (not in etcd)";
/// How a list item that describes a flag begins.
const FLAG_ITEM: &str = "* `--";
/// How the generated paragraphs begin.
const GENERATED: [&str; 7] = ["> ", "Usage: ", "```sh", FLAG_ITEM, "Flags: ", "Other flags: ", "| Command |"];

/// Adds `command`, whose full name is `name`, and all its subcommands to `found`.
fn walk(name: &str, command: &'static Command, found: &mut BTreeMap<String, &'static Command>) {
    found.insert(name.to_owned(), command);
    for child in command.commands {
        walk(&format!("{name} {}", child.name), child, found);
    }
}

/// The flags that `command` defines, sorted by name.
fn flags(command: &Command) -> Vec<&'static Flag> {
    let mut flags: Vec<_> = command.flags.iter().chain(command.shared_flags).copied().collect();
    flags.sort_by_key(|flag| flag.name);
    flags
}

/// `--flag`, or `--flag`/`-f` if it has a short form.
fn names(flag: &Flag) -> String {
    let short = flag.short.map(|short| format!("/`-{short}`")).unwrap_or_default();
    format!("`--{}`{short}", flag.name)
}

fn escape(help: &str) -> String {
    help.replace('\n', " ").replace('|', "\\|").replace('<', "\\<").replace('*', "\\*")
}

/// Whether the command does something itself, instead of grouping others.
fn is_leaf(command: &Command) -> bool {
    command.run.is_some() && command.commands.is_empty()
}

/// The paragraphs on a command's flags: a list item for each flag that has one in the `old` section, and
/// then the names of the others.
fn flag_paragraphs(command: &Command, old: &str) -> Vec<String> {
    let old_items = old.lines().filter_map(|line| line.strip_prefix(FLAG_ITEM)?.split_once('`'));
    let mut old_items: BTreeMap<_, _> = old_items.collect();
    let mut items = Vec::new();
    let mut others = Vec::new();
    for flag in flags(command) {
        let Some(old_item) = old_items.remove(flag.name) else {
            others.push(names(flag));
            continue;
        };
        let mark = if old_item.contains(MARK) { MARK } else { "" };
        let has_default = !matches!(flag.default, "" | "0" | "0s" | "false" | "[]");
        let default = if has_default { format!(" (default `{}`)", flag.default) } else { String::new() };
        items.push(format!("* {}{mark}: {}{default}", names(flag), escape(flag.help)));
    }
    assert!(old_items.is_empty(), "{} has no such flags: {:?}", command.name, old_items.keys());
    let mut paragraphs = Vec::new();
    if !items.is_empty() {
        paragraphs.push(items.join("\n"));
    }
    if !others.is_empty() {
        let label = if items.is_empty() { "Flags" } else { "Other flags" };
        paragraphs.push(format!("{label}: {}", others.join(", ")));
    }
    paragraphs
}

/// Checks that the help of a command that needs input has an example, and that the example calls it.
fn check_example(name: &str, command: &Command) {
    if command.example.is_empty() {
        let needs_flag = command.flags.iter().any(|flag| flag.help.contains("(required"));
        assert!(!command.usage.contains('<') && !needs_flag, "{name} needs an example");
    } else {
        let typed = name.replace(V2, "ETCDCTL_API=2 etcdctl");
        assert!(command.example.contains(&typed), "the example of {name} does not call it");
    }
}

/// The paragraphs with a command's description, and with its synopsis and example if it has them.
fn summary(name: &str, command: &Command) -> Vec<String> {
    let mut paragraphs = vec![format!("> {}", escape(command.about))];
    if !command.usage.is_empty() {
        paragraphs.push(format!("Usage: `{name} {}`", command.usage));
    }
    if let Some(example) = command.example.lines().next() {
        paragraphs.push(format!("```sh\n{}\n```", example.trim()));
    }
    paragraphs
}

/// The table of all v2 commands.
fn v2_table() -> String {
    let mut commands = BTreeMap::new();
    for command in ETCDCTL2.commands {
        walk(command.name, command, &mut commands);
    }
    let mut table = String::from("| Command | Description | Flags |\n|---|---|---|");
    for (name, command) in commands {
        let mut synopsis = name.clone();
        if is_leaf(command) {
            check_example(&format!("{V2} {name}"), command);
            synopsis = format!("{name} {}", command.usage);
        }
        let flag_names: Vec<_> = flags(command).into_iter().map(names).collect();
        let about = escape(command.about);
        table += &format!("\n| `{}` | {about} | {} |", synopsis.trim_end(), flag_names.join(", "));
    }
    table
}

/// Regenerates the section of `command`, and keeps the heading and the prose of the `old` one.
fn section(name: &str, command: &Command, old: &str) -> String {
    let mut written = old.trim().split("\n\n").map(str::to_owned);
    let mut paragraphs = Vec::from_iter(written.next());
    if is_leaf(command) {
        check_example(name, command);
        paragraphs.extend(summary(name, command));
    }
    paragraphs.extend(written.filter(|text| !GENERATED.iter().any(|start| text.starts_with(start))));
    paragraphs.extend(flag_paragraphs(command, old));
    if name == V2 {
        paragraphs.push(v2_table());
    }
    paragraphs.join("\n\n") + "\n"
}

#[test]
fn the_documentation_describes_every_command_and_flag_and_no_other() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/commands.md");
    let text = fs::read_to_string(path).expect("docs/commands.md can be read");
    let mut commands = BTreeMap::new();
    walk("etcdctl", &ETCDCTL, &mut commands);
    walk("etcdutl", &ETCDUTL, &mut commands);
    commands.insert(V2.to_owned(), &ETCDCTL2);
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

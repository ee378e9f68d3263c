//! Reads the commands and flags from docs/commands.md, which a test of the CLI keeps in sync with the code.

use crate::paths;
use anyhow::{Context, Result};
use std::fs;

/// A command as the page has it.
pub(super) struct Command {
    /// Its full name: `etcdctl lease list`.
    pub(super) name: String,
    /// Whether its section says that etcd lacks it.
    pub(super) is_marked: bool,
    pub(super) flags: Vec<Flag>,
}

/// A flag as the page has it.
pub(super) struct Flag {
    /// `--write-out`, and perhaps `-w`.
    pub(super) names: Vec<String>,
    /// Whether its list item says that etcd lacks it.
    pub(super) is_marked: bool,
}

pub(super) fn read() -> Result<Vec<Command>> {
    let path = paths::root().join("docs/commands.md");
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(parse(&text))
}

/// A heading names a command. The v2 commands are the rows of a table under the heading `etcdctl2`.
pub(super) fn parse(page: &str) -> Vec<Command> {
    let mut commands = Vec::new();
    for section in page.split("\n#") {
        let name = section.lines().next().unwrap_or_default().trim_start_matches(['#', ' ']);
        if !name.starts_with("etcd") {
            continue;
        }
        let is_marked = section.contains("**Not in etcd");
        let flags = section.lines().flat_map(flags_in_line).collect();
        commands.push(Command { name: name.to_owned(), is_marked, flags });
        if name == "etcdctl2" {
            commands.extend(section.lines().filter_map(v2_command));
        }
    }
    commands
}

/// The flag that a list item describes, or the flags that a line only names.
fn flags_in_line(line: &str) -> Vec<Flag> {
    match line.split_once(": ") {
        Some(("Flags" | "Other flags", list)) => named_flags(list),
        Some((head, _)) if head.starts_with("* `--") => {
            vec![Flag { names: names(head), is_marked: head.ends_with("(not in etcd)") }]
        }
        _ => Vec::new(),
    }
}

/// Parses a row with a synopsis, a description and flags.
fn v2_command(row: &str) -> Option<Command> {
    let (synopsis, rest) = row.strip_prefix("| `")?.split_once('`')?;
    let (_, list) = rest.strip_suffix('|')?.rsplit_once('|')?;
    let words: Vec<_> = synopsis.split(' ').take_while(|word| word.starts_with(char::is_lowercase)).collect();
    Some(Command { name: format!("etcdctl2 {}", words.join(" ")), is_marked: true, flags: named_flags(list) })
}

fn named_flags(list: &str) -> Vec<Flag> {
    list.split_whitespace().map(|flag| Flag { names: names(flag), is_marked: false }).collect()
}

/// The contents of the code spans in `text`.
fn names(text: &str) -> Vec<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_described_and_named_flags_marks_and_v2_rows() {
        let page = "# Commands\n## etcdctl get\n* `--at` (not in etcd): a `time`\n* `--rev`/`-r`: a revision\n\
                    Other flags: `--limit`, `--prefix`/`-p`\n## etcdctl2\n**Not in etcd.**\nFlags: `--debug`\n\
                    | `role grant <role>` | grants | `--path`, `--read` |\n| `role list` | lists |  |\n";
        let mark = |is_marked| if is_marked { "!" } else { "" };
        let mut found = Vec::new();
        for command in parse(page) {
            found.push(format!("{}{}", command.name, mark(command.is_marked)));
            found.extend(command.flags.iter().map(|flag| flag.names.join("/") + mark(flag.is_marked)));
        }
        assert_eq!(
            found.join(" "),
            "etcdctl get --at! --rev/-r --limit --prefix/-p etcdctl2! --debug \
             etcdctl2 role grant! --path --read etcdctl2 role list!"
        );
    }
}

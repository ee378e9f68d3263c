//! Tests that every command and flag is compared with the official binaries, or has a test of its own.
//!
//! docs/commands.md lists the commands and flags; a test of the CLI keeps it in sync with the code. The
//! scripts show which are called. Features that a script cannot compare (locks between terminals, our own
//! additions) have tests, which name them in their comments: `covers: etcdctl lock --ttl`.

use super::{
    documented,
    script::{Call, Script},
};
use crate::paths;
use anyhow::{Context, Result, bail};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// Commands with their flags, by full name: `etcdctl get`.
struct Table(BTreeMap<String, Vec<Names>>);

/// A flag: `--write-out`, and perhaps `-w`.
type Names = Vec<String>;

/// A command, or a flag of it by its long name.
type Item = (String, Option<String>);

impl Table {
    fn new(commands: Vec<documented::Command>) -> Table {
        let mut table = BTreeMap::new();
        for command in commands {
            table.insert(command.name, command.flags.into_iter().map(|flag| flag.names).collect());
        }
        Table(table)
    }

    fn items(&self) -> BTreeSet<Item> {
        let flags = |(command, flags): (&String, &Vec<Names>)| {
            let own = flags.iter().map(|names| (command.clone(), Some(names[0].clone()))).collect::<Vec<_>>();
            own.into_iter().chain([(command.clone(), None)])
        };
        self.0.iter().flat_map(flags).collect()
    }

    /// The command and flags that a call of `program` uses.
    fn used(&self, program: &str, call: &Call) -> BTreeSet<Item> {
        let mut path = vec![program.to_owned()];
        for word in call.args.iter().filter(|word| !word.starts_with('-')) {
            match self.below(&path[path.len() - 1], word) {
                Some(next) => path.push(next),
                // A word before the first command is a flag's value; after the last, an argument.
                None if path.len() == 1 => {}
                None => break,
            }
        }
        let mut used: BTreeSet<Item> = path.iter().map(|command| (command.clone(), None)).collect();
        let variables = call.env.iter().filter_map(|(name, _)| name.strip_prefix("ETCDCTL_"));
        let variables = variables.map(|name| format!("--{}", name.to_lowercase().replace('_', "-")));
        let words = call.args.iter().take_while(|word| *word != "--");
        let words = words.map(|word| word.split('=').next().unwrap_or_default().to_owned());
        for word in words.chain(variables) {
            let owner = path.iter().rev().find_map(|command| {
                let flag = self.0.get(command)?.iter().find(|names| names.contains(&word))?;
                Some((command.clone(), Some(flag[0].clone())))
            });
            used.extend(owner);
        }
        used
    }

    /// The subcommand with this name or unique prefix.
    fn below(&self, above: &str, word: &str) -> Option<String> {
        let exact = format!("{above} {word}");
        if self.0.contains_key(&exact) {
            return Some(exact);
        }
        let starting = |name: &&String| name.starts_with(&exact) && !name[above.len() + 1..].contains(' ');
        let mut found = self.0.keys().filter(starting);
        found.next().filter(|_| found.next().is_none()).cloned()
    }
}

/// The commands and flags that neither a script nor a test covers.
fn uncovered(scripts: &[Script]) -> Result<Vec<String>> {
    let table = Table::new(documented::read()?);
    let mut covered = BTreeSet::new();
    for (program, call) in scripts.iter().flat_map(Script::calls) {
        covered.extend(table.used(program, call));
    }
    for dir in ["cli/tests", "cli/src", "server/tests", "extras", "xtask/src/mixed"] {
        for line in covers(&paths::root().join(dir))? {
            covered.extend(claimed(&table, &line)?);
        }
    }
    Ok(table.items().difference(&covered).map(show).collect())
}

/// Parses a test's coverage claim; an unknown command or flag is an error.
fn claimed(table: &Table, line: &str) -> Result<BTreeSet<Item>> {
    let mut words = line.split_whitespace().map(str::to_owned);
    let program = words.next().unwrap_or_default();
    let call = Call { args: words.collect(), ..Call::default() };
    let used = table.used(&program, &call);
    let unknown = |word: &&String| {
        let long = |names: &Names| names.contains(*word);
        let flag = table.0.values().flatten().any(long);
        let command = used.iter().any(|(command, _)| command.split(' ').any(|part| part == *word));
        !flag && !command
    };
    match call.args.iter().find(unknown) {
        Some(word) => bail!("a test claims to cover {line:?}, but there is no {word}"),
        None => Ok(used),
    }
}

/// Collects the text after `covers:` in the comments under a directory.
fn covers(directory: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(covers(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path)?;
            let lines = text
                .lines()
                .filter_map(|line| line.trim_start_matches(['/', '!', ' ']).strip_prefix("covers: "));
            found.extend(lines.map(str::to_owned));
        }
    }
    Ok(found)
}

fn show((command, flag): &Item) -> String {
    flag.as_ref().map_or_else(|| command.clone(), |flag| format!("{command} {flag}"))
}

mod tests {
    use super::*;

    const TEXT: &str = "# Commands\n## etcdctl\n* `--write-out`/`-w`: format\n\nOther flags: `--hex`\n\
                        ### etcdctl lease\n#### etcdctl lease list\n### etcdctl get\nFlags: `--prefix`\n";

    fn used(line: &str) -> Vec<String> {
        let script = Script::parse("t", &format!("case c\n$ {line}\n")).unwrap();
        let (program, call) = script.calls().next().unwrap();
        Table::new(documented::parse(TEXT)).used(program, call).iter().map(show).collect()
    }

    #[test]
    fn finds_commands_and_flags_wherever_they_stand() {
        assert_eq!(
            used("-w json get a --prefix"),
            ["etcdctl", "etcdctl --write-out", "etcdctl get", "etcdctl get --prefix"]
        );
        assert_eq!(
            used("ETCDCTL_HEX=1 lea l"),
            ["etcdctl", "etcdctl --hex", "etcdctl lease", "etcdctl lease list"]
        );
        assert_eq!(used("get -- --prefix lease"), ["etcdctl", "etcdctl get"]);
    }

    #[test]
    fn claim_of_unknown_command_or_flag_fails() {
        let table = Table::new(documented::parse(TEXT));
        assert!(claimed(&table, "etcdctl get --prefix").is_ok());
        assert!(claimed(&table, "etcdctl get --suffix").is_err() && claimed(&table, "etcdctl got").is_err());
    }

    #[test]
    fn all_commands_and_flags_are_covered() {
        assert_eq!(uncovered(&super::super::scripts("").unwrap()).unwrap(), [""; 0]);
    }
}

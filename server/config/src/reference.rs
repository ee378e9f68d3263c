//! Generates the configuration reference and the sample file from the table of flags.
//!
//! Both are committed, as `docs/configuration.md` and `packaging/etcd.conf.yml`; tests check that they are up
//! to date.

use crate::{
    flag::{Effect, Flag, Kind, deprecation_summary},
    gates::GATES,
    table::{FIELDS, LEGACY, Role, Successor, Table, all::FILE_ONLY_FLAGS},
};
use oxetcd_gotext::duration::GoDuration;
use std::{collections::BTreeSet, fmt::Write as _};

const INTRODUCTION: &str = "\
# Configuration of `etcd`

<!-- Generated from the declarations of the flags. After changing one, run
OXETCD_BLESS=1 cargo test -p oxetcd-server --lib -->

This page lists every setting of the server, with its default after the `=`. Flags that etcd 3.7.5 rejects are marked \"Not a flag of etcd\".
Before you roll back to etcd, remove those flags, and the feature gates that are marked in the same way.

You can give a setting in three ways:

* As a flag, such as `--data-dir=x`.
* As an environment variable, such as `ETCD_DATA_DIR=x`. Its name is always `ETCD_` and the flag's name in capitals, with underscores.
  Setting both a flag and its variable is an error.
* As a key in the YAML file that `--config-file` names, such as `data-dir: x`. The key is the flag's name, unless the flag's entry below
  gives another, in which `a.b` stands for the key `b` in the section `a`. **If you use a file, all other flags and variables are ignored**, except for the root password.

A member applies the settings that are marked \"Reloads\" when it [reloads its file](operations.md#change-a-setting). All others need a restart.

[The sample file](../packaging/etcd.conf.yml) has every key at its default. The file is parsed as etcd parses it: YAML 1.1 or JSON, with
case-insensitive keys. If a key appears twice, the last value wins, and the values that a YAML merge key (`<<`) brings in override the keys
above it. Unlike in etcd, you can write a number where a string is expected, and a duration as `10m` instead of in nanoseconds.

An unknown flag, a value of the wrong type and conflicting settings stop the member at startup. An unknown key in the file only causes a
warning.

`etcd check-config FILE` or `etcd check-config FLAGS` validates the settings, the files that they name, and the data of a stopped member.
It exits with 1 if the member could not start, or if the file has an unknown key that does not define a YAML anchor. It writes nothing,
except for a test object at `--archive-url`, which it deletes again.
";

/// The reference of all settings, in Markdown.
pub fn reference(table: Table) -> String {
    let mut out = INTRODUCTION.to_owned();
    for group in table.groups() {
        let Some(title) = group.title else { continue };
        // Writing to a string cannot fail.
        let _ = writeln!(out, "\n## {title}");
        for flag in group.flags {
            item(flag, &mut out);
        }
    }
    out.push_str("\n## Feature gates\nSet these with `--feature-gates=Name=true,Other=false`.\n\n");
    for gate in GATES {
        let name = gate.name;
        let stage = gate.stage.name();
        let default = gate.default;
        let _ = writeln!(out, "* `{name}={default}` ({stage}): {}", sentence(gate.help, gate.effect));
    }
    out.push_str("\n## Ignored flags\nFlags of old releases, accepted with any value: ");
    let ignored = table.groups().filter(|group| group.title.is_none()).flat_map(|group| group.flags);
    let ignored: Vec<String> =
        ignored.filter(|flag| flag.kind == Kind::Ignored).map(|flag| format!("`--{}`", flag.name)).collect();
    let _ = writeln!(out, "{}.", ignored.join(", "));
    legacy(&mut out);
    file_keys(&mut out);
    out
}

const LEGACY_INTRODUCTION: &str = "
## Settings of 3.5 and 3.6
etcd 3.7 has removed these settings. oxetcd still accepts each as a flag, a variable or a key, and logs a warning.
Setting both the old and the new name is an error, as in etcd 3.6,
unless the old one is a variable or key and the values agree.
`--discovery-fallback=proxy` is accepted. The flag `--v2-deprecation=not-yet` needs existing data or `--enable-v2`.

";

fn legacy(out: &mut String) {
    out.push_str(LEGACY_INTRODUCTION);
    let mut renamed = Vec::new();
    let mut others = Vec::new();
    for legacy in LEGACY {
        let Flag { name, help, .. } = legacy.flag;
        match legacy.successor {
            Successor::Flag(new) if name.strip_prefix("experimental-") == Some(new.name) => {
                renamed.push(format!("`--{}`", new.name));
            }
            _ => others.push((name, help.to_owned())),
        }
    }
    let _ =
        writeln!(out, "These flags also work with the prefix `--experimental-`: {}.\n", renamed.join(", "));
    grouped("--", &others, out);
}

fn file_keys(out: &mut String) {
    out.push_str("\n## Keys without a flag\n");
    out.push_str(
        "etcd also reads the Go names of some fields from the file, and older releases had other keys.\n\n",
    );
    for flag in FILE_ONLY_FLAGS {
        let _ = writeln!(out, "* `{}`: {}", flag.file_key().unwrap_or_default(), flag.help);
    }
    let mut aliases = Vec::new();
    let mut fallbacks = Vec::new();
    let mut others = Vec::new();
    for &(key, role) in FIELDS {
        match role {
            Role::Alias(other) => aliases.push((key, format!("`{other}`"))),
            Role::Fallback(other) => fallbacks.push((key, format!("`{other}`"))),
            Role::Inert(why) => others.push((key, format!("No effect: {why}."))),
            Role::Unsupported(why) => others.push((key, format!("An error unless empty: {why}."))),
        }
    }
    grouped("", &others, out);
    out.push_str("\nThese keys stand for the key after the colon, and setting both is an error:\n\n");
    grouped("", &aliases, out);
    out.push_str("\nThese keys stand for the key after the colon, which overrides them:\n\n");
    grouped("", &fallbacks, out);
}

/// Writes one list item for each description, with all the names that have it. Each name gets `prefix`.
fn grouped(prefix: &str, described: &[(&str, String)], out: &mut String) {
    let mut written = BTreeSet::new();
    for (_, description) in described {
        if written.insert(description) {
            let same = described.iter().filter(|(_, other)| other == description);
            let names: Vec<_> = same.map(|(name, _)| format!("`{prefix}{name}`")).collect();
            let _ = writeln!(out, "* {}: {description}", names.join(", "));
        }
    }
}

/// Writes a flag's list item. It has the type only where the default does not show it, and the key only
/// where that differs from the flag's name.
fn item(flag: &Flag, out: &mut String) {
    let default = if flag.name == "data-dir" { "${name}.etcd" } else { flag.default };
    let equals = if default.is_empty() { "" } else { "=" };
    let kind = match flag.kind {
        Kind::List | Kind::Set | Kind::Urls | Kind::Origins | Kind::Choice(_) | Kind::Choices(_) => {
            format!(" ({})", flag.kind.noun())
        }
        _ => String::new(),
    };
    let key = match flag.file_key() {
        Some(key) if key == flag.name => String::new(),
        Some(key) => format!(" Key: `{key}`."),
        None => " It has no key.".to_owned(),
    };
    let description = sentence(flag.help, flag.effect);
    let _ =
        writeln!(out, "* `--{}{equals}{default}`{kind}: {description}{key}{}", flag.name, reload_mark(flag));
}

fn reload_mark(flag: &Flag) -> &'static str {
    if flag.reloads { " Reloads." } else { "" }
}

fn sentence(help: &str, effect: Effect) -> String {
    match effect {
        Effect::Works => help.to_owned(),
        Effect::Never(why) => format!("{help} **No effect: {why}.**"),
        Effect::Deprecated(message) => format!("{help} **{}.**", deprecation_summary(message)),
    }
}

/// A sample configuration file with every key at its default, commented out.
///
/// Lines with exactly one space after the `#` are descriptions; all others can be uncommented.
pub fn sample(table: Table) -> String {
    let mut out = "\
# Configuration of etcd, for `etcd --config-file FILE`. Every key is listed with its default: uncomment those that you
# set, and their section if they have one. `etcd check-config FILE` validates a file.
# Durations are in nanoseconds.
"
    .to_owned();
    level(table, "", 0, &mut out);
    out
}

/// Writes the keys that begin with `prefix`, its sections last.
fn level(table: Table, prefix: &str, depth: usize, out: &mut String) {
    let indent = "  ".repeat(depth);
    let mut sections = Vec::new();
    let listed = table.groups().filter(|group| group.title.is_some()).flat_map(|group| group.flags);
    for flag in listed.chain(FILE_ONLY_FLAGS) {
        let Some(rest) = flag.file_key().and_then(|key| key.strip_prefix(prefix)) else { continue };
        match rest.split_once('.') {
            None => {
                let _ = write!(
                    out,
                    "\n# {}{}\n#{indent}{rest}: {}\n",
                    flag.help,
                    reload_mark(flag),
                    in_file(flag)
                );
            }
            Some((section, _)) if !sections.contains(&section) => sections.push(section),
            Some(_) => {}
        }
    }
    for section in sections {
        let _ = write!(out, "\n#{indent}{section}:\n");
        level(table, &format!("{prefix}{section}."), depth + 1, out);
    }
}

/// A flag's default in YAML syntax.
fn in_file(flag: &Flag) -> String {
    match flag.kind {
        Kind::Bool | Kind::Int | Kind::Uint | Kind::Uint32 => flag.default.to_owned(),
        Kind::Duration => match GoDuration::from_bytes(flag.default.as_bytes()).ok() {
            Some(GoDuration(0)) | None => "0".to_owned(),
            Some(GoDuration(nanos)) => format!("{nanos} # {}", flag.default),
        },
        _ if flag.list_in_file => format!("[{}]", flag.default),
        _ => format!("'{}'", flag.default),
    }
}

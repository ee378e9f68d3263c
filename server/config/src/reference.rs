//! Generates the configuration reference and the sample file from the table of flags.
//!
//! Both are committed, as `docs/configuration.md` and `packaging/etcd.conf.yml`; tests check that they are up
//! to date.

use crate::{
    flag::{Effect, Flag, Kind, deprecation_summary},
    gates::GATES,
    table::{FIELDS, FILE_ONLY, GROUPS, LEGACY, Role},
};
use oxetcd_gotext::duration::GoDuration;
use std::fmt::Write as _;

const INTRODUCTION: &str = "\
# Configuration of `etcd`

<!-- Generated from the table of flags in server/config. After changing the table, run
OXETCD_BLESS=1 cargo test -p oxetcd-config --lib -->

This page lists every setting of the server. Flags that etcd 3.7.1 rejects are marked \"Not a flag of etcd\". Before you roll back to etcd,
remove those flags, and the feature gates that are marked in the same way.

You can give a setting as a flag (`--name=x` or `-name=x`), as an environment variable, or as a key in the YAML file that `--config-file`
names. If you use a file, all other flags and variables are ignored. Setting both a flag and its variable is an error. The
[settings of etcd 3.5 and 3.6](#settings-of-35-and-36) work under their old names.

An unknown flag, a value of the wrong type and conflicting settings stop the member at startup. For an error in the file, the message
includes the line number. An unknown key in the file does not stop the member, which logs a warning that suggests a correction.
`etcd check-config` reports such a key as an error, unless its value defines a YAML anchor (`&name`) for other keys to use.

The file is parsed as etcd parses it: YAML 1.1 or JSON, in UTF-8 or UTF-16, first document only, with case-insensitive keys. If a key
appears twice, the last value wins, and the values that a YAML merge key (`<<`) brings in override the keys above it. There are two
extensions: you can write a duration as `10m`, where etcd needs a number of nanoseconds (600000000000), and you can write a number where a
string is expected.

In the tables below, the column \"key\" gives the name in the file. `a.b` stands for the key `b` in the section `a`.

`etcd check-config FILE` or `etcd check-config FLAGS` validates the settings and the files and directories that they name, and exits with 1
if a member could not start. It also [checks the data of a stopped member](rehearsal.md#what-check-config-sees). It writes nothing, with one
exception: if `--archive-url` names a store for continuous backups, it writes a test object there and deletes it again.

`packaging/etcd.conf.yml` is a sample configuration file with every key at its default.
";

/// The reference of all settings, in Markdown.
pub fn reference() -> String {
    let mut out = INTRODUCTION.to_owned();
    for group in GROUPS {
        let Some(title) = group.title else { continue };
        // Writing to a string cannot fail.
        let _ = write!(
            out,
            "\n## {title}\n| flag | type | default | variable | key | description |\n|---|---|---|---|---|---|\n"
        );
        for flag in group.flags {
            row(flag, &mut out);
        }
    }
    out.push_str("\n## Feature gates\n`--feature-gates=Name=true,Other=false`.\n\n");
    out.push_str("| gate | stage | default | description |\n|---|---|---|---|\n");
    for gate in GATES {
        let name = gate.name;
        let stage = gate.stage.name();
        let default = gate.default;
        let _ = writeln!(out, "| `{name}` | {stage} | {default} | {} |", sentence(gate.help, gate.effect));
    }
    out.push_str("\n## Ignored flags\nFlags of old releases, accepted with any value: ");
    let ignored = GROUPS.iter().filter(|group| group.title.is_none()).flat_map(|group| group.flags);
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

| flag | |
|---|---|
";

fn legacy(out: &mut String) {
    out.push_str(LEGACY_INTRODUCTION);
    for legacy in LEGACY {
        let _ = writeln!(out, "| `--{}` | {} |", legacy.flag.name, legacy.flag.help);
    }
}

fn file_keys(out: &mut String) {
    out.push_str("\n## Keys without a flag\n");
    out.push_str(
        "etcd also reads the Go names of some fields from the file, and older releases had other keys.\n\n",
    );
    out.push_str("| key | |\n|---|---|\n");
    for flag in FILE_ONLY {
        let _ = writeln!(out, "| `{}` | {} |", flag.file_key().unwrap_or_default(), flag.help);
    }
    for (key, role) in FIELDS {
        let meaning = match role {
            Role::Alias(other) => format!("Same as `{other}`; setting both is an error."),
            Role::Fallback(other) => format!("Same as `{other}`, which overrides it."),
            Role::Inert(why) => format!("No effect: {why}."),
            Role::Unsupported(why) => format!("An error unless empty: {why}."),
        };
        let _ = writeln!(out, "| `{key}` | {meaning} |");
    }
}

fn row(flag: &Flag, out: &mut String) {
    let code = |text: &str| if text.is_empty() { String::new() } else { format!("`{text}`") };
    let default = if flag.name == "data-dir" { "${name}.etcd" } else { flag.default };
    let _ = writeln!(
        out,
        "| `--{}` | {} | {} | `{}` | {} | {} |",
        flag.name,
        flag.kind.noun(),
        code(default),
        flag.env(),
        code(flag.file_key().unwrap_or_default()),
        sentence(flag.help, flag.effect),
    );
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
pub fn sample() -> String {
    let mut out = "\
# Configuration of etcd, for `etcd --config-file FILE`. Every key is listed with its default: uncomment those that you
# set, and their section if they have one. `etcd check-config FILE` validates a file.
# Durations are in nanoseconds.
"
    .to_owned();
    level("", 0, &mut out);
    out
}

/// Writes the keys that begin with `prefix`, its sections last.
fn level(prefix: &str, depth: usize, out: &mut String) {
    let indent = "  ".repeat(depth);
    let mut sections = Vec::new();
    let listed = GROUPS.iter().filter(|group| group.title.is_some()).flat_map(|group| group.flags);
    for flag in listed.chain(FILE_ONLY) {
        let Some(rest) = flag.file_key().and_then(|key| key.strip_prefix(prefix)) else { continue };
        match rest.split_once('.') {
            None => {
                let _ = write!(out, "\n# {}\n#{indent}{rest}: {}\n", flag.help, in_file(flag));
            }
            Some((section, _)) if !sections.contains(&section) => sections.push(section),
            Some(_) => {}
        }
    }
    for section in sections {
        let _ = write!(out, "\n#{indent}{section}:\n");
        level(&format!("{prefix}{section}."), depth + 1, out);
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

//! Every flag of etcd 3.7.5 is read, with its kind, default, variable and key.

use super::find;
use crate::{
    GATES, Kind, REMOVED, SUBCOMMANDS, Table, arguments, flag::Flag, settings::Settings, value::Value,
};
use std::collections::BTreeSet;

/// Name, type, default, variable and key of all flags of etcd, and of those it once had.
const ETCD: &str = include_str!("etcd.tsv");

/// Defaults that differ from etcd's: corruption and browsers are checked unless the operator disables that.
const ENABLED_BY_DEFAULT: [&str; 5] =
    ["corrupt-check-time", "CompactHashCheck", "InitialCorruptCheck", "cors", "host-whitelist"];

struct Row {
    name: &'static str,
    kind: &'static str,
    default: &'static str,
    env: &'static str,
    key: &'static str,
}

fn rows(start: &str) -> Vec<Row> {
    let row = |line: &'static str| {
        let mut cells = line.split('\t');
        let mut cell = || cells.next().unwrap_or("");
        Row { name: cell(), kind: cell(), default: cell(), env: cell(), key: cell() }
    };
    let mut rows: Vec<Row> = ETCD.lines().skip(1).map(row).collect();
    rows.retain(|row| row.name.starts_with(start));
    for row in &mut rows {
        row.name = &row.name[start.len()..];
    }
    rows
}

/// A value of each type, as one types it.
fn sample(kind: &str) -> &'static str {
    match kind.split('(').next().unwrap_or(kind) {
        "bool" => "false",
        "int" | "int64" => "-7",
        "uint" | "uint32" | "uint64" => "7",
        "duration" => "1h2m3s",
        "string" | "ignored" => "text",
        "string-list" | "string-set" | "stringSlice" => "b,a",
        "url-list" => "http://127.0.0.1:1,http://127.0.0.1:2",
        "gate-list" => "AllAlpha=true",
        "enum" => "",
        other => panic!("the table of etcd has an unexpected type {other:?}"),
    }
}

/// The value that [`sample`] should parse to.
fn expected(kind: &str, flag: &Flag) -> Value {
    let texts = |texts: &[&str]| Value::List(texts.iter().map(|text| (*text).to_owned()).collect());
    match kind.split('(').next().unwrap_or(kind) {
        "bool" => Value::Bool(false),
        "int" | "int64" => Value::Int(-7),
        "uint" | "uint32" | "uint64" => Value::Uint(7),
        "duration" => Value::parse(Kind::Duration, "3723s", None).expect("a duration"),
        "string-set" => texts(&["a", "b"]),
        "string-list" | "stringSlice" => texts(&["b", "a"]),
        "url-list" if flag.kind == Kind::Origins => texts(&["http://127.0.0.1:1", "http://127.0.0.1:2"]),
        "url-list" => Value::parse(Kind::Urls, sample("url-list"), None).expect("URLs"),
        "gate-list" => Value::parse(Kind::Gates, "AllAlpha=true", None).expect("gates"),
        _ => Value::Text(sample(kind).to_owned()),
    }
}

fn is_enum(flag: &Flag) -> bool {
    matches!(flag.kind, Kind::Choice(_) | Kind::Choices(_))
}

#[test]
fn every_flag_is_read_with_its_kind() {
    for row in rows("--") {
        let flag = find(row.name).unwrap_or_else(|| panic!("--{} is missing", row.name));
        assert_eq!(row.kind == "enum", is_enum(flag), "--{}", row.name);
        let given = if is_enum(flag) { flag.default } else { sample(row.kind) };
        let mut settings = Settings::default();
        let args = [format!("--{}={given}", row.name)];
        if given.is_empty() {
            continue;
        }
        assert_eq!(arguments::parse(&args, &mut settings).expect("valid flags").len(), 0, "{args:?}");
        let expected = if is_enum(flag) { Value::Text(given.to_owned()) } else { expected(row.kind, flag) };
        assert_eq!(settings.given(flag), Some(&expected), "{args:?}");
    }
}

#[test]
fn flags_have_the_default_variable_and_key_of_etcd() {
    for row in rows("--") {
        let flag = find(row.name).unwrap_or_else(|| panic!("--{} is missing", row.name));
        if !ENABLED_BY_DEFAULT.contains(&row.name) {
            assert_eq!(flag.default, row.default, "default of --{}", row.name);
        }
        if row.env != "-" {
            assert_eq!(flag.env(), row.env, "variable of --{}", row.name);
        }
        assert_eq!(flag.file_key().unwrap_or("-"), row.key, "key of --{}", row.name);
    }
}

#[test]
fn flags_beyond_etcd_match_the_expected_list() {
    let known: BTreeSet<&str> = rows("--").iter().map(|row| row.name).collect();
    let extra: Vec<&str> =
        Table::default().flags().map(|flag| flag.name).filter(|name| !known.contains(name)).collect();
    assert_eq!(
        extra,
        [
            "backend",
            "container-defaults",
            "enable-v2",
            "root-password-file",
            "metrics-prefixes",
            "audit-log",
            "auto-defrag-free-percent",
            "auto-defrag-free-megabytes",
            "auto-disarm-nospace",
            "stop-export-timeout",
            "memory-budget-bytes",
            "replica",
            "raise-cluster-version"
        ]
    );
}

/// CI's comparison `surface` checks the same marks against the official binary.
#[test]
fn exactly_the_flags_and_feature_gates_that_etcd_lacks_are_marked() {
    let etcd_flags = rows("--");
    for flag in Table::default().flags() {
        let etcd_has_it = etcd_flags.iter().any(|row| row.name == flag.name);
        assert_eq!(flag.help.ends_with(" Not a flag of etcd."), !etcd_has_it, "--{}", flag.name);
    }
    let etcd_gates = rows("feature-gate:");
    for gate in GATES {
        let etcd_has_it = etcd_gates.iter().any(|row| row.name == gate.name);
        assert_eq!(gate.help.ends_with(" Not a feature gate of etcd."), !etcd_has_it, "{}", gate.name);
    }
}

#[test]
fn names_and_keys_are_unique() {
    let mut names = BTreeSet::new();
    let mut keys = BTreeSet::new();
    for flag in Table::default().flags() {
        assert!(names.insert(flag.name), "--{} stands twice", flag.name);
        assert!(
            flag.file_key().is_none_or(|key| keys.insert(key)),
            "the key of --{} stands twice",
            flag.name
        );
        assert!(flag.help.ends_with('.'), "--{} has no sentence", flag.name);
    }
}

#[test]
fn every_gate_is_known_with_its_stage_and_default() {
    let rows = rows("feature-gate:");
    let names = GATES.iter().map(|gate| gate.name);
    let own: Vec<_> = names.filter(|name| rows.iter().all(|row| row.name != *name)).collect();
    assert_eq!(own, ["NonBlockingDefrag", "RedirectClients", "SlowDiskHandover"]);
    for row in rows {
        let gate = GATES.iter().find(|gate| gate.name == row.name).expect(row.name);
        let on = gate.default != ENABLED_BY_DEFAULT.contains(&row.name);
        assert_eq!(on.to_string(), row.default, "{}", row.name);
    }
}

#[test]
fn every_flag_of_the_subcommands_is_read_with_its_kind() {
    for command in SUBCOMMANDS {
        let rows = rows(&format!("etcd {} start --", command.name));
        assert_eq!(rows.len(), command.flags.len(), "flags of {}", command.name);
        for row in rows {
            let flag = command.flags.iter().find(|flag| flag.name == row.name).expect(row.name);
            let value = Value::parse(flag.kind, sample(row.kind), None);
            assert_eq!(value.ok(), Some(expected(row.kind, flag)), "--{} of {}", row.name, command.name);
            let default = row.default.trim_start_matches('[').trim_end_matches(']');
            assert_eq!(flag.default, default, "--{} of {}", row.name, command.name);
        }
    }
}

#[test]
fn removed_flags_are_unlisted_and_suggest_valid_replacements() {
    let rows = rows("removed:--");
    assert_eq!(rows.len(), REMOVED.len());
    for row in rows {
        assert!(Table::default().flags().all(|flag| flag.name != row.name), "--{} is listed", row.name);
        let removed = REMOVED.iter().find(|removed| removed.name == row.name).expect(row.name);
        let named =
            removed.instead.split("--").skip(1).map(|rest| rest.split([' ', '=']).next().unwrap_or(rest));
        for name in named {
            assert!(find(name).is_some(), "--{} is to be replaced by --{name}, which is none", row.name);
        }
    }
}

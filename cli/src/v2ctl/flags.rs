//! The command line of etcdctl's v2 mode: a reordering pass, then Go's `flag`.
//!
//! Scripts depend on its quirks. Global flags precede the command. After it, flags may appear anywhere,
//! because they are moved to the front before parsing; but that pass does not know which flags take a value,
//! and moves the following word with any of them. So in `rm key --dir other` the key is `other`.

use crate::{
    args::{Flag, Kind, Matches, Value, ValueError},
    go::quote::quote,
    hide::shown_argument,
};
use oxetcd_gotext::flags::{self, Given, next_flag};

/// An invalid flag, with the messages of Go's `flag`.
#[derive(Debug, thiserror::Error)]
pub(super) enum FlagError {
    #[error(transparent)]
    Syntax(#[from] flags::FlagError),
    #[error("invalid boolean value {} for -{name}: parse error", quote(.value))]
    Boolean { name: String, value: Vec<u8> },
    #[error("invalid value {} for flag -{name}: {}", quote(.value), summary(.source))]
    Value { name: String, value: Vec<u8>, source: ValueError },
}

fn summary(error: &ValueError) -> &'static str {
    match error {
        ValueError::Number(error) if error.is_out_of_range() => "value out of range",
        _ => "parse error",
    }
}

/// Every command's `--help`.
pub(super) static HELP: Flag = Flag::switch("help", "show help").short('h');

/// Moves the flags of a command to the front, each with the following word unless it has `=value`.
pub(super) fn reorder(flags: &[&'static Flag], args: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let mut front = Vec::new();
    let mut rest = Vec::new();
    let mut value_may_follow = false;
    for (at, arg) in args.iter().enumerate() {
        if value_may_follow && !arg.starts_with(b"-") {
            value_may_follow = false;
            front.push(arg.clone());
        } else if arg == b"--" {
            rest.extend_from_slice(&args[at..]);
            break;
        } else if is_flag(flags, arg) {
            value_may_follow = !arg.contains(&b'=');
            front.push(arg.clone());
        } else {
            rest.push(arg.clone());
        }
    }
    front.append(&mut rest);
    front
}

fn is_flag(flags: &[&'static Flag], arg: &[u8]) -> bool {
    if matches!(arg, b"-" | b"--") {
        return false;
    }
    let Some(name) = arg.strip_prefix(b"--").or(arg.strip_prefix(b"-")) else { return false };
    let name = name.split(|byte| *byte == b'=').next().unwrap_or_default();
    named(flags, name).is_some()
}

fn named(flags: &[&'static Flag], name: &[u8]) -> Option<&'static Flag> {
    let is = |flag: &&&'static Flag| {
        flag.name.as_bytes() == name || matches!(name, [short] if flag.short == Some(char::from(*short)))
    };
    flags.iter().find(is).copied()
}

/// Parses flags up to the first non-flag; the rest are positional arguments.
///
/// # Errors
/// For an unknown flag, or a missing or invalid value.
pub(super) fn parse(flags: &[&'static Flag], mut args: &[Vec<u8>]) -> Result<Matches, FlagError> {
    let mut matches = Matches::default();
    let find = |name: &str| named(flags, name.as_bytes()).map(|flag| (flag, !flag.takes_next()));
    while let Some(Given { flag, name, value }) = next_flag(&mut args, find, shown_argument)? {
        matches.set(flag, parse_value(flag, &name, value)?);
    }
    matches.args = args.to_vec();
    Ok(matches)
}

/// `name` is the flag as it was typed.
fn parse_value(flag: &Flag, name: &str, text: &[u8]) -> Result<Value, FlagError> {
    if flag.kind == Kind::List {
        // Each occurrence adds one item, even if it contains commas.
        return Ok(Value::List(vec![text.to_vec()]));
    }
    flag.parse_value(text).map_err(|source| {
        let name = name.to_owned();
        let value = text.to_vec();
        match flag.kind {
            Kind::Bool => FlagError::Boolean { name, value },
            _ => FlagError::Value { name, value, source },
        }
    })
}

#[cfg(test)]
mod tests {
    use super::{Flag, Kind, parse, reorder};

    static DIR: Flag = Flag::switch("dir", "");
    static TTL: Flag = Flag::int("ttl", "").short('t');
    static ROLES: Flag = Flag::new("roles", Kind::List, "", "");
    const ALL: &[&Flag] = &[&DIR, &TTL, &ROLES];

    fn words(line: &str) -> Vec<Vec<u8>> {
        line.split_whitespace().map(|word| word.as_bytes().to_vec()).collect()
    }

    fn reordered(line: &str) -> String {
        String::from_utf8(reorder(ALL, &words(line)).join(&b' ')).expect("was text")
    }

    #[test]
    fn flags_and_their_values_move_before_arguments() {
        assert_eq!(reordered("foo bar --ttl 5"), "--ttl 5 foo bar");
        assert_eq!(reordered("foo --ttl=5 bar"), "--ttl=5 foo bar");
        assert_eq!(reordered("foo --dir bar"), "--dir bar foo");
        assert_eq!(reordered("-t 5 -- foo --dir"), "-t 5 -- foo --dir");
        assert_eq!(reordered("foo --dir -- echo hi"), "--dir foo -- echo hi");
        assert_eq!(reordered("foo bar --ttl -5"), "--ttl foo bar -5");
        assert_eq!(reordered("--other foo"), "--other foo");
    }

    #[test]
    fn reads_flags_up_to_the_first_argument() {
        let matches =
            parse(ALL, &words("-dir --ttl 0x10 --roles a,b --roles=c foo --ttl 3")).expect("is fine");
        assert!(matches.bool(&DIR));
        assert_eq!((matches.int(&TTL), matches.list(&ROLES)), (16, vec!["a,b".to_owned(), "c".to_owned()]));
        assert_eq!(matches.args, words("foo --ttl 3"));
        assert_eq!(parse(ALL, &words("-- --dir")).expect("is fine").args, words("--dir"));
    }

    #[test]
    fn errors_match_go() {
        let message = |line| parse(ALL, &words(line)).map(|_| ()).expect_err("is wrong").to_string();
        assert_eq!(message("--nonsense"), "flag provided but not defined: -nonsense");
        assert_eq!(message("--ttl"), "flag needs an argument: -ttl");
        assert_eq!(message("--ttl=x"), "invalid value \"x\" for flag -ttl: parse error");
        assert_eq!(message("--dir=x"), "invalid boolean value \"x\" for -dir: parse error");
        assert_eq!(message("---x"), "bad flag syntax: ---x");
    }
}

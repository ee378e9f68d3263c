//! Parses flags.

use super::{Flag, Matches, UsageError};
use crate::hide::shown_argument;
use oxetcd_gotext::flags::parse_pflags;

/// Every command's `--help`.
pub(super) static HELP: Flag = Flag::switch("help", "help for this command").short('h');

/// Parses a command's arguments against `flags`. Everything after `--` is positional.
///
/// # Errors
/// For an unknown flag, a missing value, or an invalid one.
pub fn parse_flags(flags: &[&'static Flag], args: &[Vec<u8>]) -> Result<Matches, UsageError> {
    let mut matches = Matches::default();
    let all = || flags.iter().map(|flag| (*flag, !flag.takes_next()));
    let find = |name: &str| all().find(|(flag, _)| flag.name == name);
    let find_shorthand = |letter| all().find(|(flag, _)| flag.short == Some(letter));
    let set =
        |flag: &'static Flag, value: &[u8]| flag.parse_argument(value).map(|value| matches.set(flag, value));
    let positional = parse_pflags(args, find, find_shorthand, shown_argument, set)?;
    matches.args = positional.args;
    matches.args_before_dashes = positional.before_dashes;
    Ok(matches)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Kind;

    static PREFIX: Flag = Flag::switch("prefix", "");
    static LIMIT: Flag = Flag::int("limit", "");
    static FORMAT: Flag = Flag::text("write-out", "simple", "").short('w');
    static QUIET: Flag = Flag::switch("quiet", "").short('q');
    static HOSTS: Flag = Flag::new("hosts", Kind::List, "a", "");

    fn read(args: &[&str]) -> Result<Matches, String> {
        let args: Vec<_> = args.iter().map(|arg| arg.as_bytes().to_vec()).collect();
        parse_flags(&[&PREFIX, &LIMIT, &FORMAT, &QUIET, &HOSTS], &args).map_err(|error| error.to_string())
    }

    #[test]
    fn flags_may_stand_anywhere_and_the_last_wins() {
        let m = read(&["k", "--prefix", "--limit", "3", "--limit=-0x10", "end", "-wjson"]).expect("valid");
        assert!(m.bool(&PREFIX) && m.is_set(&LIMIT) && !m.is_set(&QUIET));
        assert_eq!((m.int(&LIMIT), m.text(&FORMAT)), (-16, "json".to_owned()));
        assert_eq!(m.args, [b"k".to_vec(), b"end".to_vec()]);
    }

    #[test]
    fn boolean_values_need_an_equals_sign() {
        let m = read(&["--prefix=false", "-q", "true", "-qw=x"]).expect("valid");
        assert!(!m.bool(&PREFIX) && m.bool(&QUIET));
        assert_eq!((m.text(&FORMAT), m.args), ("x".to_owned(), vec![b"true".to_vec()]));
    }

    #[test]
    fn two_dashes_end_the_flags_and_lists_are_joined() {
        let m = read(&["--hosts", "a,b", "--hosts=c", "-", "--", "--prefix", "--"]).expect("valid");
        assert_eq!(m.list(&HOSTS), ["a", "b", "c"]);
        assert_eq!(m.args, [b"-".to_vec(), b"--prefix".to_vec(), b"--".to_vec()]);
    }

    #[test]
    fn errors_are_those_of_pflag() {
        let error = |args: &[&str]| read(args).map(|_| ()).expect_err("invalid");
        assert_eq!(error(&["--nope=1"]), "unknown flag: --nope");
        assert_eq!(error(&["-qx"]), "unknown shorthand flag: 'x' in -x");
        assert_eq!(error(&["--limit"]), "flag needs an argument: --limit");
        assert_eq!(error(&["-w"]), "flag needs an argument: 'w' in -w");
        assert_eq!(error(&["---x"]), "bad flag syntax: ---x");
        assert_eq!(
            error(&["--prefix=maybe"]),
            "invalid argument \"maybe\" for \"--prefix\" flag: strconv.ParseBool: parsing \"maybe\": invalid syntax"
        );
    }
}

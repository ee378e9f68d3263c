//! Released functions that the programs no longer use.
#![allow(deprecated)]

use crate::{
    args::{Command, Flag, Found, Matches, Value, find_command, parse_flags},
    ctl::Session,
    go::scan::split_line,
    print::Output,
};

// Hidden by its module and its re-export: rustdoc omits the auto traits of a hidden type, which fails
// cargo-semver-checks.
#[deprecated(note = "use `UsageError`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError(pub String);

#[deprecated(note = "use `parse_flags`")]
#[doc(hidden)]
pub fn parse(flags: &[&'static Flag], args: &[Vec<u8>]) -> Result<Matches, ParseError> {
    parse_flags(flags, args).map_err(|error| ParseError(error.to_string()))
}

#[deprecated(note = "use `find_command`")]
#[doc(hidden)]
pub fn find(root: &'static Command, args: &[Vec<u8>]) -> Result<Found, String> {
    find_command(root, args).map_err(|error| error.to_string())
}

#[deprecated(note = "use `split_line`")]
#[doc(hidden)]
pub fn split_words(line: &[u8]) -> Result<Vec<Vec<u8>>, &'static str> {
    split_line(line).map_err(|_| "invalid syntax")
}

#[deprecated(note = "use `ProgressBar::suspend`")]
#[doc(hidden)]
pub fn show_position(bar: &indicatif::ProgressBar, out: &Output) {
    // Read first: the bar is locked while it is suspended.
    let position = bar.position();
    bar.suspend(|| {
        out.line(position);
        out.flush();
    });
}

impl Flag {
    #[deprecated(note = "use `Flag::parse_value`")]
    #[doc(hidden)]
    pub fn read(&self, text: &[u8]) -> Result<Value, String> {
        self.parse_value(text).map_err(|error| error.to_string())
    }

    #[deprecated(note = "use `Flag::parse_value` or `parse_flags`")]
    #[doc(hidden)]
    pub fn read_named(&self, text: &[u8]) -> Result<Value, String> {
        self.parse_argument(text).map_err(|error| error.to_string())
    }
}

impl Session {
    #[deprecated(note = "use `Session::fetch`")]
    #[doc(hidden)]
    pub async fn http_get(&self, endpoint: &str, path: &str) -> Result<bytes::Bytes, String> {
        self.fetch(endpoint, path).await.map_err(|error| error.to_string())
    }
}

#[deprecated(note = "use `oxetcd_gotext::url`")]
#[doc(hidden)]
pub mod url {
    #[deprecated(note = "use `oxetcd_gotext::url::Url::parse_member`")]
    #[doc(hidden)]
    pub fn check_member_url(text: &str) -> Result<(), String> {
        oxetcd_gotext::url::Url::parse_member(text).map(drop).map_err(|error| error.to_string())
    }
}

#[test]
fn released_paths_return_messages() {
    use crate::{args, ctl::ETCDCTL, go};

    let unknown = args::parse(&[], &[b"--x".to_vec()]).map(drop);
    assert_eq!(unknown, Err(args::ParseError("unknown flag: --x".to_owned())));
    let unknown = args::find(&ETCDCTL, &[b"frobnicate".to_vec()]).map(drop);
    assert_eq!(unknown, Err("unknown command \"frobnicate\" for \"etcdctl\"".to_owned()));
    assert_eq!(Flag::int("n", "").read(b"1"), Ok(Value::Int(1)));
    assert_eq!(go::scan::split_words(br#""\q""#), Err("invalid syntax"));
    let path = go::url::check_member_url("http://h:1/p");
    assert_eq!(path, Err("URL must not contain a path: http://h:1/p".to_owned()));
}

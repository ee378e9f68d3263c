//! Secret settings, which must appear neither in the log nor where the command line is reported.

use oxetcd_gotext::os::shown_password_file;
use std::{borrow::Cow, ops::Range, path::Path};

/// Stands for a secret in a message.
pub(super) const HIDDEN: &str = "***";

/// The value of a flag or environment variable, with any password redacted.
pub(super) fn redacted<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    let name = name.trim_start_matches('-').to_ascii_lowercase().replace('_', "-");
    match value.split_once(':') {
        _ if name.ends_with("password-file") => shown_password_file(Path::new(value)),
        _ if name.contains("password") => HIDDEN.into(),
        // Both are refused, but only after the command line was logged.
        _ if value.contains("AGE-SECRET-KEY-") => HIDDEN.into(),
        _ if name.ends_with("archive-url") && value.contains(['@', '?']) => HIDDEN.into(),
        // The value may be `name:password`.
        Some((user, _)) if name.ends_with("user") || name.ends_with("username") => {
            format!("{user}:{HIDDEN}").into()
        }
        _ if name.contains("datastore") || is_database_url(value) => redacted_url(value).into(),
        // A value that is itself a flag is redacted by its own name.
        _ if value.contains("://") && value.contains('@') && !value.starts_with('-') => {
            redacted_url(value).into()
        }
        _ => value.into(),
    }
}

fn is_database_url(text: &str) -> bool {
    text.starts_with("postgres:") || text.starts_with("postgresql:")
}

/// Redacts the password of a database URL or connection string. The text may be malformed, so every part that
/// could belong to a password is redacted.
pub fn redacted_url(url: &str) -> String {
    let parameter = url.match_indices('=').map(|(at, _)| at).find(|at| {
        let name = url[..*at].trim_end().rsplit(['?', '&', ' ']).next().unwrap_or_default();
        let name = name.to_ascii_lowercase();
        (name.contains("pass") && name != "passfile") || name.ends_with("pwd") || name.contains('%')
    });
    // The value of a parameter may have an unescaped `&`, so it extends to the end.
    let (end, suffix) = parameter.map_or((url.len(), ""), |at| (at + 1, HIDDEN));
    match password_in_authority(url).filter(|password| password.start < end) {
        Some(password) if password.end >= end => format!("{}{HIDDEN}", &url[..password.start]),
        Some(password) => format!("{}{HIDDEN}{}{suffix}", &url[..password.start], &url[password.end..end]),
        None => format!("{}{suffix}", &url[..end]),
    }
}

/// From the first colon after the scheme to the last `@`; without an `@`, to the end unless a port follows.
fn password_in_authority(url: &str) -> Option<Range<usize>> {
    let scheme = url.split_once("://").filter(|(scheme, _)| !scheme.contains(':'));
    let start = scheme.map_or(0, |(scheme, _)| scheme.len() + "://".len());
    let colon = start + url[start..].find(':')? + 1;
    if let Some(at) = url.rfind('@') {
        return (colon <= at).then_some(colon..at);
    }
    let port = url[colon..].split([',', '/', '?']).next().unwrap_or_default();
    (!url[start..colon].contains('[') && port.parse::<u16>().is_err()).then_some(colon..url.len())
}

/// One argument, which may be `--flag=value`, with any password redacted.
pub(super) fn redacted_argument(argument: &str) -> String {
    match argument.split_once('=') {
        _ if is_database_url(argument) => redacted_url(argument),
        Some((name, value)) => format!("{name}={}", redacted(name, value)),
        None => argument.to_owned(),
    }
}

/// A command line with its passwords redacted.
pub fn shown_arguments(arguments: &[String]) -> Vec<String> {
    let mut previous = "";
    let mut shown = Vec::new();
    for argument in arguments {
        // A boolean flag is followed by another flag instead of its value.
        let may_be_value = previous.starts_with('-') && !previous.contains('=');
        shown.push(match redacted(if may_be_value { previous } else { "" }, argument) {
            value if value == argument.as_str() => redacted_argument(argument),
            value => value.into_owned(),
        });
        previous = argument;
    }
    shown
}

/// The byte ranges of the passwords in `line`, a list of NUL-terminated arguments.
pub fn password_ranges(line: &[u8]) -> Vec<Range<usize>> {
    let arguments = || line.split(|byte| *byte == 0);
    let texts: Vec<String> =
        arguments().map(|argument| String::from_utf8_lossy(argument).into_owned()).collect();
    let mut ranges = Vec::new();
    let mut start = 0;
    for (argument, shown) in arguments().zip(shown_arguments(&texts)) {
        let kept = |part: Option<&str>| part.unwrap_or_default().as_bytes().to_vec();
        let (before, after) = (kept(shown.split(HIDDEN).next()), kept(shown.rsplit(HIDDEN).next()));
        if shown.contains(HIDDEN) && shown.as_bytes() != argument {
            let rest = argument.strip_prefix(&before[..]).unwrap_or(argument);
            let first = start + argument.len() - rest.len();
            ranges.push(first..first + rest.strip_suffix(&after[..]).unwrap_or(rest).len());
        }
        start += argument.len() + 1;
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden_however_they_are_given() {
        let given = "etcd --name=m --discovery-password=secret -discovery-password secret --discovery-user root:secret \
                     --discovery-user=root:secret --initial-cluster m=http://h:1 --cors";
        let given: Vec<String> = given.split_whitespace().map(str::to_owned).collect();
        let redacted = shown_arguments(&given).join(" ");
        assert_eq!(
            redacted,
            "etcd --name=m --discovery-password=*** -discovery-password *** --discovery-user root:*** \
             --discovery-user=root:*** --initial-cluster m=http://h:1 --cors"
        );
        assert_eq!(super::redacted("ETCD_ROOT_PASSWORD", "secret"), HIDDEN);
        assert_eq!(super::redacted("discovery-proxy", "http://me:secret@proxy:1"), "http://me:***@proxy:1");
    }
}

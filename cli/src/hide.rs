//! Hides command-line passwords from `ps`, and from messages.
//!
//! Any local user can read `/proc/PID/cmdline`, so password arguments are overwritten once they have been
//! copied, as psql and mysql do. They are visible for a few milliseconds before that; a prompt,
//! `ETCDCTL_PASSWORD` or a certificate avoids even this.

use std::ops::Range;

/// Stands for a secret in a message.
pub(crate) const HIDDEN: &str = "***";

/// Flags whose value is a password or a token.
const PASSWORDS: [&[u8]; 4] =
    [b"--password", b"--new-user-password", b"--dest-password", b"--auth-jwt-token"];
/// Flags whose value is `user:password`, or a user alone.
const USERS: [&[u8]; 5] = [b"--user", b"--dest-user", b"--from-user", b"--username", b"-u"];

/// The value of the flag `name` as a message may show it.
pub(crate) fn shown_value(name: &str, value: &str) -> String {
    let flag = format!("--{}", name.trim_start_matches('-'));
    match value.split_once(':') {
        _ if PASSWORDS.contains(&flag.as_bytes()) && !value.is_empty() => HIDDEN.to_owned(),
        Some((user, _)) if USERS.contains(&flag.as_bytes()) || flag == "--u" => format!("{user}:{HIDDEN}"),
        _ => value.to_owned(),
    }
}

/// A flag with the wrong number of hyphens, such as `-password=secret`, as a message may show it.
pub(crate) fn shown_argument(argument: &str) -> String {
    match argument.split_once('=') {
        // A URL may hold a password.
        Some((name, value)) if value.contains("://") && value.contains('@') => format!("{name}={HIDDEN}"),
        Some((name, value)) => format!("{name}={}", shown_value(name, value)),
        None => argument.to_owned(),
    }
}

/// Overwrites this process's passwords. To be called once the arguments have been copied.
pub fn passwords() {
    oxetcd_gotext::os::overwrite_arguments(ranges);
}

/// The byte ranges of the passwords in `line`, a list of NUL-terminated arguments.
fn ranges(line: &[u8]) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut start: usize = 0;
    let mut before: &[u8] = b"";
    let mut words: Vec<&[u8]> = Vec::new();
    for argument in line.split(|byte| *byte == 0) {
        let end = start + argument.len();
        let equals = argument.iter().position(|byte| *byte == b'=');
        let (flag, value_at) = match equals {
            Some(at) if argument.starts_with(b"-") => (&argument[..at], at + 1),
            _ => (before, 0),
        };
        let user = after_colon(&argument[value_at..]).map(|at| start + value_at + at..end);
        if PASSWORDS.contains(&flag) {
            found.push(start + value_at..end);
        } else if USERS.contains(&flag) {
            found.extend(user);
        } else if !argument.starts_with(b"-") {
            // `user add NAME:PASSWORD`
            if words.ends_with(&[b"user", b"add"]) {
                found.extend(user);
            }
            words.push(argument);
        }
        (before, start) = (argument, end + 1);
    }
    found.retain(|range| !range.is_empty());
    found
}

fn after_colon(value: &[u8]) -> Option<usize> {
    value.iter().position(|byte| *byte == b':').map(|at| at + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The command line, with the hidden parts as asterisks.
    fn shown(line: &str) -> String {
        let mut bytes = line.replace(' ', "\0").into_bytes();
        for range in ranges(&bytes) {
            bytes[range].fill(b'*');
        }
        String::from_utf8(bytes).expect("ASCII").replace('\0', " ")
    }

    #[test]
    fn only_passwords_are_masked() {
        for (line, expected) in [
            ("etcdctl --user root:pw get a:b", "etcdctl --user root:** get a:b"),
            ("etcdctl --user=root:p:w get a", "etcdctl --user=root:*** get a"),
            ("etcdctl --user root get a:b", "etcdctl --user root get a:b"),
            ("etcdctl --user root --password pw get a", "etcdctl --user root --password ** get a"),
            ("etcdctl get a --password=a=b", "etcdctl get a --password=***"),
            ("etcdctl user add alice:secret", "etcdctl user add alice:******"),
            (
                "etcdctl user add alice --new-user-password secret",
                "etcdctl user add alice --new-user-password ******",
            ),
            ("etcdctl user --user root:pw add alice:secret", "etcdctl user --user root:** add alice:******"),
            (
                "etcdctl make-mirror --dest-user a:b --dest-password c h:1",
                "etcdctl make-mirror --dest-user a:* --dest-password * h:1",
            ),
            ("etcdctl -u root:pw ls", "etcdctl -u root:** ls"),
            ("etcdctl put user add:1", "etcdctl put user add:1"),
            ("etcdctl --password", "etcdctl --password"),
        ] {
            assert_eq!(shown(line), expected);
        }
    }
}

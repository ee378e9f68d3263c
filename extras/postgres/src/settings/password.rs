//! Sources of the password. Files are read for every connection, so a password can be rotated without a
//! restart. While a file is missing, unreadable or malformed, as in the middle of a rotation, its last good
//! content stands in.

use super::SettingsError;
use oxetcd_gotext::text::{decode, only_line};
use parking_lot::Mutex;
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Where the password comes from.
#[derive(Clone)]
pub(super) enum Password {
    None,
    /// The URL, or `PGPASSWORD`.
    Given(String),
    /// A file with nothing but the password.
    File(SecretFile),
    /// A file in the format of `.pgpass`.
    Passfile(SecretFile),
}

impl Password {
    /// The password for this host, port, database and user.
    pub(super) fn read(&self, connection: [&str; 4]) -> Result<Option<String>, SettingsError> {
        match self {
            Password::None => Ok(None),
            Password::Given(password) => Ok(Some(password.clone())),
            Password::File(file) => {
                let password = file.read(|text, _| only_line(&text).map(str::to_owned))?;
                Ok(Some(password))
            }
            Password::Passfile(file) => {
                if fs::metadata(&file.path).is_ok_and(|file| file.permissions().mode() & 0o077 != 0) {
                    let path = file.path.display().to_string();
                    tracing::warn!(path, "ignoring a passfile with group or world access; chmod it to 0600");
                    return Ok(None);
                }
                let find = |text: &str| text.lines().find_map(|line| password_in(line, connection));
                let has_password = |text: &str| find(text).is_some_and(|password| !password.is_empty());
                // A file that has lost this connection's password may be empty or half written.
                let accept = |text: String, previous: Option<&str>| {
                    (has_password(&text) || !previous.is_some_and(has_password)).then_some(text)
                };
                Ok(find(&file.read(accept)?))
            }
        }
    }
}

/// A file, and its last good content, which clones share.
#[derive(Clone)]
pub(super) struct SecretFile {
    path: PathBuf,
    last: Arc<Mutex<Last>>,
}

#[derive(Default)]
struct Last {
    content: Option<String>,
    is_failing: bool,
}

impl SecretFile {
    pub(super) fn new(path: PathBuf) -> SecretFile {
        SecretFile { path, last: Arc::default() }
    }

    /// Returns the result of `parse`, which gets the file's text and its own previous result. If that fails,
    /// returns the previous result. A lasting failure is logged once.
    fn read(
        &self,
        parse: impl FnOnce(String, Option<&str>) -> Option<String>,
    ) -> Result<String, SettingsError> {
        let malformed = || SettingsError::MalformedPassword { path: self.path.clone() };
        let text = read_text(&self.path);
        let mut last = self.last.lock();
        let read = text.and_then(|text| parse(text, last.content.as_deref()).ok_or_else(malformed));
        let was_failing = std::mem::replace(&mut last.is_failing, read.is_err());
        match (read, last.content.clone()) {
            (Ok(content), _) => Ok(last.content.insert(content).clone()),
            (Err(error), Some(content)) => {
                if !was_failing {
                    tracing::warn!(%error, "keeping the previous database password");
                }
                Ok(content)
            }
            (Err(error), None) => Err(error),
        }
    }
}

/// Decodes a file by its byte order mark, or as UTF-8 without one.
fn read_text(path: &Path) -> Result<String, SettingsError> {
    let bytes = oxetcd_gotext::input::Limit::Settings
        .read_file(path)
        .map_err(|source| SettingsError::ReadPassword { path: path.into(), source })?;
    decode(&bytes).map_err(|_| SettingsError::MalformedPassword { path: path.into() })
}

/// The password of a line `host:port:database:user:password`, if its fields match or are `*`.
fn password_in(line: &str, connection: [&str; 4]) -> Option<String> {
    let mut fields = vec![String::new()];
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            ':' => fields.push(String::new()),
            '\\' => fields.last_mut()?.push(characters.next().unwrap_or('\\')),
            other => fields.last_mut()?.push(other),
        }
    }
    let matches = fields.iter().zip(connection).all(|(field, wanted)| field == "*" || field == wanted);
    fields.into_iter().nth(4).filter(|_| matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_or_truncated_passfile_keeps_the_last_password() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let password = Password::Passfile(SecretFile::new(file.path().to_owned()));
        for (content, expected) in [
            ("", None),
            ("*:*:*:*:old", Some("old")),
            ("", Some("old")),
            ("*:*:", Some("old")),
            ("*:*:*:*:", Some("old")),
            ("*:*:*:*:new", Some("new")),
        ] {
            fs::write(file.path(), content).expect("writable");
            assert_eq!(password.read([""; 4]).expect("no error").as_deref(), expected, "{content}");
        }
    }

    #[test]
    fn the_last_password_stands_in_for_a_missing_or_empty_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("password");
        let password = Password::File(SecretFile::new(path.clone()));
        let read = || password.read([""; 4]).ok().flatten();
        assert_eq!(read(), None);
        for (content, expected) in [("old", "old"), ("", "old"), ("new", "new")] {
            fs::write(&path, content).expect("writable");
            assert_eq!(read().as_deref(), Some(expected));
            fs::remove_file(&path).expect("removable");
            assert_eq!(read().as_deref(), Some(expected));
        }
    }
}

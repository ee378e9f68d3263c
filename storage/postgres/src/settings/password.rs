//! Sources of the password. Files are read for every connection, so a password can be rotated without a restart.

use super::SettingsError;
use oxetcd_gotext::password::{decode, only_line};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// Where the password comes from.
#[derive(Clone)]
pub(super) enum Password {
    None,
    /// The URL, or `PGPASSWORD`.
    Given(String),
    /// A file with nothing but the password.
    File(PathBuf),
    /// A file in the format of `.pgpass`.
    Passfile(PathBuf),
}

impl Password {
    /// The password for this host, port, database and user.
    pub(super) fn read(&self, connection: [&str; 4]) -> Result<Option<String>, SettingsError> {
        match self {
            Password::None => Ok(None),
            Password::Given(password) => Ok(Some(password.clone())),
            Password::File(path) => match only_line(&read_text(path)?) {
                Some(password) => Ok(Some(password.to_owned())),
                None => Err(SettingsError::MalformedPassword { path: path.clone() }),
            },
            Password::Passfile(path) => {
                if fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o077 != 0) {
                    let path = path.display().to_string();
                    tracing::warn!(path, "ignoring a passfile with group or world access; chmod it to 0600");
                    return Ok(None);
                }
                Ok(read_text(path)?.lines().find_map(|line| password_in(line, connection)))
            }
        }
    }
}

/// Decodes a file by its byte order mark, or as UTF-8 without one.
fn read_text(path: &Path) -> Result<String, SettingsError> {
    let bytes = fs::read(path).map_err(|source| SettingsError::ReadPassword { path: path.into(), source })?;
    decode(&bytes).ok_or_else(|| SettingsError::MalformedPassword { path: path.into() })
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

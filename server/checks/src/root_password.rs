//! Reads the password of `--root-password-file` or `ETCD_ROOT_PASSWORD`.

use oxetcd_config::{Config, RootPasswordVariable};
use oxetcd_gotext::{
    os::shown_password_file,
    text::{decode, only_line},
};
use std::{io, path::PathBuf};

/// The longest password that bcrypt takes.
const MAX_PASSWORD_BYTES: usize = 72;

/// Why there is no usable password.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its variant and fields")]
pub enum RootPasswordError {
    #[error(
        "ETCD_ROOT_PASSWORD must be one line of UTF-8 that is not blank and has at most 72 bytes; correct it, or unset it"
    )]
    Variable,
    #[error("--root-password-file {}: {source}", shown_password_file(path))]
    File { path: PathBuf, source: io::Error },
}

/// The content of the password file or variable.
pub enum RootPassword {
    /// The password.
    Usable(String),
    /// Earlier releases started with this setting, so the error is fatal only if authentication is disabled.
    Malformed(RootPasswordError),
}

/// The password in the file, or else in the variable, if there is one. `warn` is told of characters that are probably not
/// meant to be in it.
pub fn read_root_password(
    config: &Config,
    warn: impl FnOnce(&str),
) -> Result<Option<RootPassword>, RootPasswordError> {
    let Some(path) = &config.auth.root_password_file else {
        return Ok(config.auth.root_password.as_ref().map(password_in_variable));
    };
    let error = |source| RootPasswordError::File { path: path.to_owned(), source };
    let bytes = oxetcd_gotext::input::Limit::Settings.read_file(path).map_err(error)?;
    let password = match password_in(&bytes) {
        Ok(password) => password,
        Err(source) if was_accepted(&bytes) => return Ok(Some(RootPassword::Malformed(error(source)))),
        Err(source) => return Err(error(source)),
    };
    let is_invisible =
        |c: char| c.is_whitespace() || c.is_control() || matches!(c, '\u{200b}'..='\u{200f}' | '\u{feff}');
    if password.starts_with(is_invisible) || password.ends_with(is_invisible) {
        warn(
            "--root-password-file: the password begins or ends with a space or an invisible character, which is part of it",
        );
    }
    Ok(Some(RootPassword::Usable(password)))
}

fn password_in_variable(variable: &RootPasswordVariable) -> RootPassword {
    match password_in(variable.expose().as_bytes()) {
        // Bytes that are not UTF-8 were replaced when the environment was read. What is left is easy to guess.
        Ok(password) if !password.contains(char::REPLACEMENT_CHARACTER) => RootPassword::Usable(password),
        _ => RootPassword::Malformed(RootPasswordError::Variable),
    }
}

/// Whether earlier releases, which took all but the final line breaks as the password, started with this
/// file.
fn was_accepted(bytes: &[u8]) -> bool {
    str::from_utf8(bytes)
        .is_ok_and(|text| (1..=MAX_PASSWORD_BYTES).contains(&text.trim_end_matches(['\r', '\n']).len()))
}

fn password_in(bytes: &[u8]) -> io::Result<String> {
    let text = decode(bytes).map_err(io::Error::other)?;
    match only_line(&text) {
        None if text.trim().is_empty() => Err(io::Error::other("the file is empty")),
        None => Err(io::Error::other("the file must hold the password as one line of text")),
        Some(long) if long.len() > MAX_PASSWORD_BYTES => {
            Err(io::Error::other(format!("the password is longer than {MAX_PASSWORD_BYTES} bytes")))
        }
        Some(password) => Ok(password.to_owned()),
    }
}

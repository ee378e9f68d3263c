//! Keys of `age`, and the files that hold them.

use crate::error::{Error, KeyError};
use age::{pq, x25519};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

const SECRET_PREFIX: &str = "AGE-SECRET-KEY-";

/// The public keys to which objects are encrypted. With none, they are not encrypted.
#[derive(Default)]
pub struct Recipients(BTreeMap<String, Box<dyn age::Recipient + Send + Sync>>);

impl Recipients {
    /// Parses `keys`, and those in `file`.
    ///
    /// # Errors
    /// When one is invalid, or the file is unreadable or holds none.
    #[expect(deprecated, reason = "X25519 is the kind of key that age-keygen makes by default")]
    pub fn load(keys: &[String], file: Option<&Path>) -> Result<Recipients, Error> {
        let given = (1..).zip(keys).map(|(at, key)| (format!("recipient {at}"), key.trim().to_owned()));
        let mut recipients = Recipients::default();
        for (place, key) in given.chain(file.map(read_keys).transpose()?.unwrap_or_default()) {
            recipients.0.insert(
                key.to_lowercase(),
                match (key.parse::<x25519::Recipient>(), key.parse::<pq::Recipient>()) {
                    (Ok(recipient), _) => Box::new(recipient),
                    (_, Ok(recipient)) => Box::new(recipient),
                    _ if key.to_uppercase().contains(SECRET_PREFIX) => {
                        return Err(KeyError::SecretAsRecipient { place }.into());
                    }
                    _ => return Err(KeyError::NotARecipient { place }.into()),
                },
            );
        }
        if !recipients.is_empty() {
            // age refuses to mix post-quantum keys with others.
            recipients.encryptor()?;
        }
        Ok(recipients)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A short hash of the set of keys.
    pub(crate) fn hash(&self) -> u16 {
        super::checksum(&self.0.keys().map(String::as_str).collect::<String>(), &[]) as u16
    }

    pub(super) fn encryptor(&self) -> Result<age::Encryptor, KeyError> {
        Ok(age::Encryptor::with_recipients(self.0.values().map(|key| key.as_ref() as &dyn age::Recipient))?)
    }
}

/// The secret keys with which objects are decrypted.
#[derive(Default)]
pub struct Identities(Vec<Box<dyn age::Identity + Send + Sync>>);

impl Identities {
    /// Reads files as `age-keygen` writes them.
    ///
    /// # Errors
    /// When a key is invalid, or a file is unreadable or holds none.
    pub fn load(files: &[PathBuf]) -> Result<Identities, Error> {
        let mut identities = Identities::default();
        for file in files {
            for (place, key) in read_keys(file)? {
                identities.0.push(match (key.parse::<x25519::Identity>(), key.parse::<pq::Identity>()) {
                    (Ok(identity), _) => Box::new(identity),
                    (_, Ok(identity)) => Box::new(identity),
                    _ if key.starts_with("age1") => {
                        return Err(KeyError::RecipientAsIdentity { place }.into());
                    }
                    _ => return Err(KeyError::NotAnIdentity { place }.into()),
                });
            }
        }
        Ok(identities)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &dyn age::Identity> {
        self.0.iter().map(|key| key.as_ref() as &dyn age::Identity)
    }
}

/// The words of a file outside `#` comments, each with its line and path for error messages.
fn read_keys(path: &Path) -> Result<Vec<(String, String)>, Error> {
    let text = oxetcd_gotext::input::Limit::Settings
        .read_text(path)
        .map_err(|source| Error::File { path: path.to_owned(), source })?
        // Concatenated files have a byte order mark each, and web pages add zero-width spaces.
        .replace(['\u{feff}', '\u{200b}', '\u{1a}'], "");
    let mut keys = Vec::new();
    for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
        // `age-keygen -o` prints this label.
        let line = line.split('#').next().unwrap_or_default().trim().trim_start_matches("Public key:");
        let words = line.split(|letter: char| letter.is_whitespace() || ",\"'".contains(letter));
        let place = format!("line {number} of {}", path.display());
        keys.extend(words.filter(|word| !word.is_empty()).map(|word| (place.clone(), word.to_owned())));
    }
    if keys.is_empty() { Err(KeyError::NoKeys(path.to_owned()).into()) } else { Ok(keys) }
}

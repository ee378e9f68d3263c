//! E-mail addresses as RFC 2821 writes them, for name constraints.

use super::alt_names::is_domain;

/// An address in the form in which two are compared.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Mailbox {
    /// Without quotes and backslashes.
    local: String,
    /// In lower case.
    pub(super) domain: String,
}

impl Mailbox {
    pub(super) fn parse(text: &str) -> Option<Mailbox> {
        let (local, domain) = match text.strip_prefix('"') {
            Some(quoted) => {
                let is_text = |character| !matches!(character, '\0' | '\n' | '\r');
                let (local, rest) = until('"', quoted, |character| is_text(character) && character != '\t')?;
                (local.chars().all(is_text).then_some(local)?, rest.strip_prefix('@')?)
            }
            None => {
                let is_atom = |character: char| {
                    character.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~.".contains(character)
                };
                until('@', text, is_atom).filter(|(local, _)| !local.split('.').any(str::is_empty))?
            }
        };
        is_domain(domain).then(|| Mailbox { local, domain: domain.to_ascii_lowercase() })
    }
}

/// Splits at the first `end` that no backslash escapes. Characters before it must be `allowed` or escaped.
fn until(end: char, text: &str, allowed: impl Fn(char) -> bool) -> Option<(String, &str)> {
    let mut plain = String::new();
    let mut characters = text.chars();
    loop {
        match characters.next()? {
            '\\' => plain.push(characters.next()?),
            character if character == end => return Some((plain, characters.as_str())),
            character if allowed(character) => plain.push(character),
            _ => return None,
        }
    }
}

//! Maps keys of the configuration file to settings, and suggests a correction for an unknown key.

use crate::{
    flag::Flag,
    table::{FIELDS, Role, Table},
};

/// The flag, field or section that a key of the file refers to.
pub(super) enum Meaning {
    Flag(&'static Flag),
    Field(Role),
    Section,
}

/// The meaning of a key, given with its sections as `a.b`. Case is ignored as Go's JSON decoder ignores it.
pub(super) fn key_meaning(table: Table, key: &str) -> Option<Meaning> {
    // The long s and the Kelvin sign are the only other characters that fold to ASCII letters.
    let key = key.replace('\u{17f}', "s").replace('\u{212a}', "k");
    let flags = table.keyed().map(|(flag, known)| (known, Meaning::Flag(flag)));
    let mut all = flags.chain(FIELDS.iter().map(|(known, role)| (*known, Meaning::Field(*role))));
    all.find_map(|(known, meaning)| {
        let (start, rest) = known.split_at_checked(key.len())?;
        match rest {
            _ if !start.eq_ignore_ascii_case(&key) => None,
            "" => Some(meaning),
            _ => rest.starts_with('.').then_some(Meaning::Section),
        }
    })
}

/// The message for an unknown key.
pub(super) fn unknown_key(table: Table, key: &str) -> String {
    match table.find(key).map(|flag| flag.file_key()) {
        Some(None) => format!("unknown key {key:?}: it is available only as a command-line flag"),
        Some(Some(place)) => format!("unknown key {key:?}: its key in a file is {place}"),
        None => match suggestion(table, key) {
            Some(known) => format!("unknown key {key:?}: did you mean {known}?"),
            None => format!("unknown key {key:?}"),
        },
    }
}

/// The known key closest to `key`, or one with the same last segment in another section.
fn suggestion(table: Table, key: &str) -> Option<String> {
    let last = |key: &str| key.rsplit('.').next().unwrap_or(key).replace('_', "-").to_ascii_lowercase();
    let given = key.replace('_', "-").to_ascii_lowercase();
    let keys = || table.keyed().map(|(_, known)| known);
    let length = given.chars().count();
    let near = keys().filter(|known| known.len().abs_diff(length) <= 2);
    let near = near.map(|known| (strsim::levenshtein(&given, &known.to_ascii_lowercase()), known));
    let near = near.filter(|(distance, _)| *distance <= 2 && *distance < given.len() / 3).min();
    let elsewhere = || keys().find(|known| last(known) == last(key)).map(|known| (0, known));
    near.or_else(elsewhere).map(|(_, known)| known.to_owned())
}

//! Maps keys of the configuration file to flags, and suggests a correction for an unknown key.

use crate::{flag::Flag, table};

/// What a key stands for.
pub(super) enum Meaning {
    Flag(&'static Flag),
    Section,
    /// Something that was a setting once.
    Gone(&'static str),
    /// No effect; the operator gets a notice.
    Nothing,
}

/// # Errors
/// When the key is not known.
pub(super) fn meaning(key: &str) -> Result<Meaning, String> {
    let mut known = table::flags().filter_map(|flag| Some((flag, flag.file_key()?)));
    if let Some((flag, _)) = known.find(|(_, known)| known.eq_ignore_ascii_case(key)) {
        return Ok(Meaning::Flag(flag));
    }
    let start = format!("{}.", key.to_ascii_lowercase());
    let mut keys = table::flags().filter_map(Flag::file_key);
    if keys.any(|known| known.to_ascii_lowercase().starts_with(&start)) {
        return Ok(Meaning::Section);
    }
    if let Some(removed) = table::REMOVED.iter().find(|removed| removed.name == key) {
        return Ok(Meaning::Gone(removed.instead));
    }
    // Samples of etcd have these: the one is read from nowhere but the command line, the other went with 3.5.
    match key {
        "discovery-fallback" => return Ok(Meaning::Gone("it is a flag of the command line only")),
        "debug" => return Ok(Meaning::Gone("use log-level: debug")),
        "log-package-levels" => return Ok(Meaning::Gone("use log-level")),
        _ => {}
    }
    Err(match table::find(key).map(|flag| flag.file_key()) {
        Some(None) => format!("unknown key {key:?}: it is a flag of the command line only"),
        Some(Some(place)) => format!("unknown key {key:?}: it stands under {place} in a file"),
        None => match probably(key) {
            Some(known) => format!("unknown key {key:?}: did you mean {known}?"),
            None => format!("unknown key {key:?}"),
        },
    })
}

/// The known key that looks most like `key`, or that ends like it in another section.
fn probably(key: &str) -> Option<String> {
    let last = |key: &str| key.rsplit('.').next().unwrap_or(key).replace('_', "-").to_ascii_lowercase();
    let given = key.replace('_', "-").to_ascii_lowercase();
    let keys = || table::flags().filter_map(Flag::file_key);
    let length = given.chars().count();
    let near = keys().filter(|known| known.len().abs_diff(length) <= 2);
    let near = near.map(|known| (distance(&given, &known.to_ascii_lowercase()), known));
    let near = near.filter(|(distance, _)| *distance <= 2 && *distance < given.len() / 3).min();
    let elsewhere = || keys().find(|known| last(known) == last(key)).map(|known| (0, known));
    near.or_else(elsewhere).map(|(_, known)| known.to_owned())
}

/// How many characters must be put in, taken out or replaced to make one text of the other.
fn distance(a: &str, b: &str) -> usize {
    let mut row: Vec<usize> = (0..=b.chars().count()).collect();
    for (line, x) in a.chars().enumerate() {
        let mut before = std::mem::replace(&mut row[0], line + 1);
        for (column, y) in b.chars().enumerate() {
            let replaced = before + usize::from(x != y);
            before = row[column + 1];
            row[column + 1] = replaced.min(before + 1).min(row[column] + 1);
        }
    }
    row[row.len() - 1]
}

//! Finds the current database in a directory that may hold several, and a user's files too.
//!
//! LMDB and sled number their databases, and each one is called a *generation*. A defragmentation writes
//! generation N + 1 and then removes N, so a crash can leave both. By its name alone, N + 1 cannot be told
//! from a user's backup such as `db.20260101`, and opening the wrong one would lose writes. So each
//! generation stores the number under which it was created, its *stamp*. The rules are:
//!
//! * **A copy** has a stamp that differs from its name. It is opened only if it is alone, because it is then
//!   a restored backup.
//! * **A predecessor** is removed only if its direct successor has the right stamp, and is
//!   [marked](mark_replacing) as replacing it. Without the marker, either could be a backup under its
//!   original name.
//! * **Earlier releases wrote no stamps.** Of two consecutive generations without a stamp, the higher one is
//!   current, provided that the lower one was not written later. Neither is removed.
//! * **In any other case** the open fails, and the user has to move the other files away.

use crate::{Error, Result, fs::from_io};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    time::SystemTime,
};

/// What the contents of a generation say about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stamp {
    /// The number under which it was created.
    Number(u64),
    /// The generation has no stamp, and its data was last written at this time.
    Missing(SystemTime),
    /// The generation is damaged, or is no database of this engine.
    Unreadable,
}

/// The generation to open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Current {
    /// Its number.
    pub number: u64,
    /// The generation that it has replaced. The engine removes that after a successful open.
    pub replaced: Option<u64>,
}

/// Parses the number between `prefix` and `suffix`. Returns `None` for a spelling that no engine writes, such
/// as `0`, `007` or `+7`.
pub fn number(name: &str, prefix: &str, suffix: &str) -> Option<u64> {
    let digits = name.strip_prefix(prefix)?.strip_suffix(suffix)?;
    digits
        .parse()
        .ok()
        .filter(|number: &u64| (1..u64::MAX / 2).contains(number) && number.to_string() == digits)
}

/// Chooses among the complete generations `numbers`; `None` if there are none.
///
/// # Errors
/// [`Error::Corrupt`] if the rules do not identify one generation. The errors of `stamp` are passed on,
/// because a generation that could not be read may be the current one.
pub fn find_current(
    mut numbers: Vec<u64>,
    path: impl Fn(u64) -> PathBuf,
    stamp: impl Fn(u64) -> Result<Stamp>,
) -> Result<Option<Current>> {
    if numbers.len() < 2 {
        return Ok(numbers.pop().map(|number| Current { number, replaced: None }));
    }
    numbers.sort_unstable();
    let chosen = choose(numbers.iter().map(|number| Ok((*number, stamp(*number)?))).collect::<Result<_>>()?);
    let is_certain = |current: &Current| current.replaced.is_none() || marker(&path(current.number)).exists();
    chosen.filter(is_certain).map(Some).ok_or_else(|| {
        let paths: Vec<_> = numbers.iter().map(|number| path(*number).display().to_string()).collect();
        let paths = paths.join(", ");
        Error::Corrupt(format!("cannot tell which of {paths} is current; move the others out of the folder"))
    })
}

/// Durably records that the generation at the absolute path `successor` replaces the previous one. Call it
/// before the successor gets its final name, so that no crash leaves both without the marker.
///
/// # Errors
/// I/O errors.
pub fn mark_replacing(successor: &Path) -> Result<()> {
    let marker = marker(successor);
    File::create(&marker)
        .and_then(|_| oxetcd_fs::sync_name(&marker))
        .map_err(|error| from_io(&error, &marker))
}

/// Removes the marker of [`mark_replacing`]. Call it once either generation is gone. If it fails, the next
/// open removes the marker.
pub fn unmark_replacing(successor: &Path) {
    let marker = marker(successor);
    // Sync the directory first, or a power cut could bring back both generations without the marker.
    if marker.exists() && oxetcd_fs::sync_name(&marker).is_ok() {
        _ = fs::remove_file(marker);
    }
}

fn marker(successor: &Path) -> PathBuf {
    let mut path = successor.as_os_str().to_owned();
    path.push(".replacing");
    path.into()
}

/// Applies the module's rules to generations in ascending order. Returns `None` if they are ambiguous.
fn choose(mut found: Vec<(u64, Stamp)>) -> Option<Current> {
    // Ignore copies.
    found.retain(|(number, stamp)| !matches!(stamp, Stamp::Number(original) if original != number));
    // Start at the lowest stamped generation, if there is one. Each higher generation must then be the direct
    // successor of the one before it, or else it is unknown which of them has the latest writes.
    let first_stamped = found.iter().position(|(_, stamp)| matches!(stamp, Stamp::Number(_)));
    let (&(mut current, mut current_stamp), higher) = found[first_stamped.unwrap_or(0)..].split_first()?;
    for &(number, stamp) in higher {
        let is_next = number == current + 1;
        let may_succeed = match (current_stamp, stamp) {
            // An unreadable file could be a damaged successor only if it has the next number. Any other is
            // taken for an unrelated file.
            (_, Stamp::Unreadable) if !is_next => continue,
            (_, Stamp::Number(_)) | (Stamp::Unreadable, Stamp::Missing(_)) => true,
            (Stamp::Missing(lower), Stamp::Missing(higher)) => lower <= higher,
            _ => false,
        };
        if !(is_next && may_succeed) {
            return None;
        }
        (current, current_stamp) = (number, stamp);
    }
    // The predecessor is removed only if it is readable, and a stamp proves that it was replaced.
    let predecessor =
        found.iter().find(|(number, stamp)| number + 1 == current && *stamp != Stamp::Unreadable);
    let replaced = predecessor.filter(|_| first_stamped.is_some()).map(|(number, _)| *number);
    Some(Current { number: current, replaced })
}

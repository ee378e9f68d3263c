//! Reads the member list of a snapshot, or of the data directory of a stopped member.

use super::decode_change;
use crate::{DatadirError, Offline, Survivor};
use oxetcd_consensus::raftpb::EntryType;
use oxetcd_machine::{Member, MemberChange, Members};
use std::{path::Path, time::Duration};

/// How long to wait for a database that is in use.
const LOCK_WAIT: Duration = Duration::from_millis(100);

/// The members that a database lists.
///
/// # Errors
/// When the database is locked or damaged.
pub fn stored_members(data: &Offline) -> Result<Vec<Member>, DatadirError> {
    Ok(Members::open(&*data.open_buffer(LOCK_WAIT)?)?.list())
}

/// Whether the store in `data_dir` lists a member called `name`. Writes nothing there.
///
/// # Errors
/// When the database is locked or damaged, and the WAL does not have the name either.
pub fn lists_name(data_dir: &Path, name: &str) -> Result<bool, DatadirError> {
    let stored = Offline::find_read_only(data_dir, LOCK_WAIT).and_then(|data| stored_members(&data));
    match stored {
        Ok(members) if !members.is_empty() => Ok(members.iter().any(|member| member.name == name)),
        // The engine is volatile or unreadable, or the member was killed before its first commit.
        _ if is_added_in_wal(data_dir, name) => Ok(true),
        stored => stored.map(|_| false),
    }
}

/// Whether `data_dir` belongs to a stopped member with these peer URLs. Writes nothing there.
pub fn belongs_to(data_dir: &Path, peer_urls: &[String]) -> bool {
    let stored = Offline::find_read_only(data_dir, LOCK_WAIT).and_then(|data| stored_members(&data));
    let mut members = stored.into_iter().flatten();
    let Some(listed) = members.find(|member| member.peer_urls.iter().any(|url| peer_urls.contains(url)))
    else {
        return false;
    };
    Survivor::from_wal(data_dir, None).is_ok_and(|log| log.member_id == listed.id)
}

fn is_added_in_wal(data_dir: &Path, name: &str) -> bool {
    let Ok(log) = Survivor::from_wal(data_dir, None) else { return false };
    let mut changes = log.entries.iter().filter(|entry| entry.r#type() == EntryType::EntryConfChange);
    changes.any(
        |entry| matches!(decode_change(entry), Ok((_, MemberChange::Add(member))) if member.name == name),
    )
}

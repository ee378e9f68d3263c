//! Finds the member that a command's argument means, by its hexadecimal id or by its name.
//!
//! An id means the same member forever, but a name passes to a member's replacement, and can be changed by a
//! restart. So a name is looked up only in a linearizable member list. An id needs no list at all. A name such as
//! `e1` is valid hexadecimal too, so a serializable list is first asked whether a member has that name.

use crate::{exit, failure::Failure};
use oxetcd_gotext::number::parse_uint;
use tokio::time::Instant;
use tracing::{instrument::WithSubscriber as _, subscriber::NoSubscriber};

/// An entry of the member list.
pub(crate) struct Listed {
    pub(crate) id: u64,
    /// Empty until the member has started for the first time.
    pub(crate) name: String,
    pub(crate) peer_urls: Vec<String>,
}

impl Listed {
    fn has_name(&self, name: &[u8]) -> bool {
        !name.is_empty() && self.name.as_bytes() == name
    }
}

/// A client that can read the member list.
pub(crate) trait MemberList {
    /// Reads the list. Unless it is `linearizable`, it may be stale.
    async fn read(&self, linearizable: bool, deadline: Instant) -> Result<Vec<Listed>, Failure>;
}

/// Returns the id of the member that has `argument` as its id or name. If no member is known to match, the caller
/// treats the argument as an id, as etcd does.
///
/// # Errors
/// If several members match, or if the argument may be a name and the list cannot be read.
pub(crate) async fn find(
    argument: &[u8],
    list: &impl MemberList,
    deadline: Instant,
) -> Result<Option<u64>, Failure> {
    if parse_uint(argument, 16).is_ok() {
        let members = read_if_possible(list, deadline).await;
        let found = only_match(argument, &members)?;
        if !members.iter().any(|member| member.has_name(argument)) {
            return Ok(found);
        }
    }
    let members = list.read(true, deadline).await.map_err(|failure| Failure {
        outcome: Some("The member's name could not be looked up, so nothing was changed.".to_owned()),
        ..failure
    })?;
    only_match(argument, &members)
}

/// Reads a serializable list, or returns an empty one. A failure is not logged, and leaves half of the time for
/// the command's own call, which reports the cause.
async fn read_if_possible(list: &impl MemberList, deadline: Instant) -> Vec<Listed> {
    let time_left = deadline.saturating_duration_since(Instant::now());
    let members = list.read(false, deadline - time_left / 2).with_subscriber(NoSubscriber::new()).await;
    members.unwrap_or_default()
}

fn only_match(argument: &[u8], members: &[Listed]) -> Result<Option<u64>, Failure> {
    let id = parse_uint(argument, 16).ok();
    // A gRPC proxy lists itself with the id 0, but it is no member.
    let matches = |member: &&Listed| member.id != 0 && (Some(member.id) == id || member.has_name(argument));
    let candidates: Vec<&Listed> = members.iter().filter(matches).collect();
    if candidates.len() < 2 {
        return Ok(candidates.first().map(|member| member.id));
    }
    let mut lines = vec![format!(
        "{:?} matches {} members; give one of these IDs instead, exactly as it is written here:",
        String::from_utf8_lossy(argument),
        candidates.len()
    )];
    for member in candidates {
        let id = unambiguous_id(member.id, members);
        lines.push(format!("  {id} (name {:?}, peer URLs {})", member.name, member.peer_urls.join(",")));
    }
    Err(Failure::new(exit::ERROR, lines.join("\n")))
}

/// Writes `id` with as many leading zeros as it takes to differ from every member's name.
fn unambiguous_id(id: u64, members: &[Listed]) -> String {
    let mut text = format!("{id:x}");
    while members.iter().any(|member| member.name == text) {
        text.insert(0, '0');
    }
    text
}

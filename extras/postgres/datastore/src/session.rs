//! Sessions. A session identifies one run of a member's process.
//!
//! A copy of a database has the original's cluster id, members and log, and even the sessions that were
//! running when it was made. But a session that starts on the copy is never in the original. So two members
//! belong together only if each has read the other's session in its own database.

/// The high bits of every new session, which show that its member sends a `SessionIds` with each message. Earlier
/// releases drew all bits at random.
const MARK: u64 = 0x5e_a1ed;
const RANDOM_BITS: u32 = 40;

/// A running member, as its database shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The member's session.
    pub session: u64,
    /// A counter that changes with each of the member's writes to the database.
    pub beat: u64,
    /// Whether the member has loaded its state, and follows the log.
    pub is_following: bool,
}

impl Registration {
    /// A new session, from a random number.
    pub fn new_session(random: u64) -> u64 {
        MARK << RANDOM_BITS | random >> (u64::BITS - RANDOM_BITS)
    }
}

/// The sessions that accompany a message. Both are 0 in a message of an earlier release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionIds {
    /// The sender's session.
    pub from: u64,
    /// The recipient's session, if the sender has read it in its own database; otherwise 0.
    pub to: u64,
    /// Whether the sender fails to renew its registration. Always false in a message of an earlier release.
    pub is_detached: bool,
}

impl SessionIds {
    /// Whether the sender's session is among the `registered` ones. A message without a session is accepted
    /// only while a member of an earlier release is registered.
    pub fn is_from(&self, mut registered: impl Iterator<Item = u64>) -> bool {
        registered.any(|session| match self.from {
            0 => session >> RANDOM_BITS != MARK,
            from => session == from,
        })
    }
}

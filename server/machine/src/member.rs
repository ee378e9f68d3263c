//! A cluster member in the JSON form that etcd stores, changes of the membership, and the reasons to reject
//! them.

use crate::MemberId;
use serde::{Deserialize, Deserializer, Serialize};

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Its id.
    pub id: MemberId,
    /// Its peer URLs.
    #[serde(rename = "peerURLs", deserialize_with = "null_is_empty")]
    pub peer_urls: Vec<String>,
    /// Whether it is a non-voting learner.
    #[serde(rename = "isLearner", skip_serializing_if = "std::ops::Not::not")]
    pub is_learner: bool,
    /// Its name; empty until it has published it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Its client URLs; empty until it has published them.
    #[serde(
        rename = "clientURLs",
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "null_is_empty"
    )]
    pub client_urls: Vec<String>,
}

/// Go writes `null` for a nil slice.
fn null_is_empty<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Vec<String>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// The effect of a configuration change on the member list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a member.
    Add(Member),
    /// Promotes a learner to a voter.
    Promote(MemberId),
    /// Changes a member's peer URLs.
    Update {
        /// The member.
        id: MemberId,
        /// Its new peer URLs.
        peer_urls: Vec<String>,
    },
    /// Removes a member permanently.
    Remove(MemberId),
}

impl MemberChange {
    /// The id of the affected member.
    pub fn id(&self) -> MemberId {
        match self {
            MemberChange::Add(member) => member.id,
            MemberChange::Promote(id) | MemberChange::Remove(id) | MemberChange::Update { id, .. } => *id,
        }
    }
}

impl std::fmt::Display for MemberChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            MemberChange::Add(member) => {
                let role = if member.is_learner { "learner" } else { "voter" };
                write!(f, "added as {role} at {}", member.peer_urls.join(","))
            }
            MemberChange::Promote(_) => f.write_str("promoted"),
            MemberChange::Update { peer_urls, .. } => write!(f, "moved to {}", peer_urls.join(",")),
            MemberChange::Remove(_) => f.write_str("removed"),
        }
    }
}

/// Why a membership change is rejected. Every member decides the same for the same entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemberRefusal {
    /// The id belongs to a removed member, and cannot be reused.
    #[error("membership: ID removed")]
    Removed,
    /// There is a member of that id.
    #[error("membership: ID exists")]
    Exists,
    /// There is no member of that id.
    #[error("membership: ID not found")]
    NotFound,
    /// Another member has one of the peer URLs.
    #[error("membership: peerURL exists")]
    PeerUrlExists,
    /// The member to promote is already a voter.
    #[error("membership: can only promote a learner member")]
    NotLearner,
    /// The maximum number of learners is reached.
    #[error("membership: too many learner members in cluster")]
    TooManyLearners,
    /// The change would remove the last voter, which raft does not allow.
    #[error("membership: the last voting member cannot be removed")]
    LastVoter,
}

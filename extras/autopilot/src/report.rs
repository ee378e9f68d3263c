//! The status that a process reports to its peers. A report travels as JSON, and a missing field takes its
//! safe default.
//!
//! A member without autopilot serves no report. The host makes one up from that member's list of members,
//! with the id 0.

use serde::{Deserialize, Serialize};

/// One process's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The process's member id, or the id that it applies for; 0 for a member without autopilot.
    pub id: u64,
    /// `--name`.
    pub name: String,
    /// The peer URLs that the process advertises, sorted.
    pub peer_urls: Vec<String>,
    /// `--initial-cluster-token`.
    pub token: String,
    /// Present while the process has no usable data.
    pub waiting: Option<Waiting>,
    /// Present while the process runs raft.
    pub running: Option<Running>,
}

/// The state of a process without usable data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waiting {
    /// Whether the process has no data, has set none aside, and has never seen a cluster.
    pub is_empty: bool,
    /// The founders' names, sorted; empty if the process must not bootstrap a cluster.
    pub founders: Vec<String>,
    /// The id of the first founder by name, if this process saw it empty in the last round; otherwise 0. This
    /// is the process's consent to a bootstrap by that id.
    #[serde(rename = "first_founder")]
    pub first_initial_member: u64,
    /// The member id of the process's unusable data; 0 if unknown.
    pub former_id: u64,
    /// The cluster that the process asks to join; 0 for none.
    pub applies_to: u64,
}

/// The state of a member that runs raft.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Running {
    /// The id of the member's cluster.
    pub cluster_id: u64,
    /// The member list as of the applied index.
    pub members: Vec<Listed>,
    /// The removed member ids as of the applied index.
    pub removed: Vec<u64>,
    /// The members that its transport is connected to.
    pub connected: Vec<u64>,
    /// Whether the member is the leader.
    pub is_leader: bool,
    /// Whether its peer listeners are protected well enough for it to change the membership.
    pub may_change: bool,
    /// Why the leader makes no change although one is due; otherwise empty.
    pub hold: String,
    /// Its applied index.
    pub applied: u64,
    /// The size of its database.
    pub data_bytes: u64,
    /// `--leader-priority`.
    pub priority: i64,
    /// The latency of its WAL's syncs, once known.
    pub sync_ms: Option<u64>,
    /// Whether the member has recently given up the leadership because of its disk.
    pub is_demoted: bool,
    /// `--replica`.
    pub is_replica: bool,
}

/// An entry of a member list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Listed {
    /// The member's id.
    pub id: u64,
    /// The member's name. Empty from an operator's `member add` until its first start.
    pub name: String,
    /// The member's peer URLs, sorted.
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner.
    pub is_learner: bool,
    /// Whether the member has published client URLs, which shows that a process has run under this id.
    pub has_served: bool,
}

/// A report, and where it came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The URL that was asked.
    pub url: String,
    /// The response.
    pub report: Report,
}

impl Answer {
    /// Whether the answer came from a URL that the process advertises, which proves that the process is
    /// reachable there.
    pub fn is_direct(&self) -> bool {
        self.report.peer_urls.contains(&self.url)
    }
}

impl Waiting {
    /// The member id of the process's unusable data, if known.
    pub(crate) fn former_member(&self) -> Option<u64> {
        (self.former_id != 0).then_some(self.former_id)
    }
}

impl Report {
    /// Whether the process runs autopilot. Otherwise only its cluster and member list are known.
    pub(crate) fn has_autopilot(&self) -> bool {
        self.id != 0
    }

    /// Whether the process is waiting, and has never held data or seen a cluster.
    pub(crate) fn is_empty_joiner(&self) -> bool {
        self.waiting.as_ref().is_some_and(|waiting| waiting.is_empty)
    }

    /// The process's member list; empty unless it runs raft.
    pub(crate) fn members(&self) -> &[Listed] {
        match &self.running {
            Some(running) => &running.members,
            None => &[],
        }
    }

    /// The cluster in which the process runs raft.
    pub(crate) fn cluster(&self) -> Option<u64> {
        self.running.as_ref().map(|running| running.cluster_id)
    }

    /// Whether this member, as the leader, promotes the learners that run autopilot.
    pub fn promotes(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.may_change)
    }

    /// The process's own peer URLs, and those in its member list.
    pub fn urls(&self) -> impl Iterator<Item = &String> {
        self.peer_urls.iter().chain(self.members().iter().flat_map(|member| &member.peer_urls))
    }
}

impl Running {
    /// The member with this id.
    pub fn member(&self, id: u64) -> Option<&Listed> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Whether member `id` is listed at exactly these URLs. Until then a member keeps announcing its URLs to
    /// the others, even while its own list is empty.
    pub fn lists_at(&self, id: u64, peer_urls: &[String]) -> bool {
        self.member(id).is_some_and(|member| member.peer_urls == peer_urls)
    }

    /// Whether member `id` and the voters that have dialed it make a quorum, which shows that it is reachable
    /// at its listed URLs.
    ///
    /// Raft also works for an unreachable member, as long as that member dials the others. But two such
    /// members never connect, so a rolling change of addresses has to wait for this check. It asks only for a
    /// quorum, or one voter with a broken network would make every other member unready.
    pub fn is_reached(&self, id: u64, is_dialed_by: impl Fn(u64) -> bool) -> bool {
        let voters = || self.members.iter().filter(|member| !member.is_learner);
        voters().filter(|voter| voter.id == id || is_dialed_by(voter.id)).count() > voters().count() / 2
    }
}

impl Listed {
    /// Whether the member is listed at any of `urls`.
    pub(crate) fn is_at(&self, urls: &[String]) -> bool {
        self.peer_urls.iter().any(|url| urls.contains(url))
    }
}

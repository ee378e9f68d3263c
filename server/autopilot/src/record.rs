//! What autopilot keeps in the data directory, beside the data that may become unreadable.

use crate::Listed;
use serde::{Deserialize, Serialize};

/// A member's identity, and the progress of its replacement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The id of the data; without a cluster, the id that this founder has offered.
    pub id: u64,
    /// The name of that founder.
    pub offered_by: String,
    /// The cluster that this member belongs to or has applied to; 0 for none.
    pub cluster_id: u64,
    /// Where that cluster was last seen.
    pub peer_urls: Vec<String>,
    /// Why the data must not be opened.
    pub fault: Option<String>,
    /// Whether the data lacks acknowledged entries, so that it must never vote again.
    pub is_lost: bool,
    /// Whether this member has asked for its own replacement, and has not served since. Otherwise the removal of its id was an
    /// operator's decision.
    pub has_applied: bool,
    /// The place that it has taken, until its log is created.
    pub seat: Option<Seat>,
}

/// A new member's place in a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// Its id.
    pub id: u64,
    /// The cluster.
    pub cluster_id: u64,
    /// All members, itself included.
    pub members: Vec<Listed>,
    /// Whether its log begins with these members. Otherwise it is empty until the leader fills it.
    pub is_founder: bool,
}

impl Record {
    /// The next record of a member that has opened its data. If [`Record::could_start`], it must be durable before the member votes.
    pub fn reopened(&self, id: u64, cluster_id: u64, members: &[Listed]) -> Record {
        Record { has_applied: self.has_applied && self.id == id, ..Record::new(id, cluster_id, members) }
    }

    /// Whether it would let a process without data start as member `id`.
    pub fn could_start(&self, id: u64) -> bool {
        self.id == id && (self.seat.is_some() || self.cluster_id == 0)
    }

    pub(crate) fn new(id: u64, cluster_id: u64, members: &[Listed]) -> Record {
        let peer_urls = members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        Record { id, cluster_id, peer_urls, ..Record::default() }
    }

    /// Whether a start opens the data. Otherwise the member is an [`Applicant`](crate::Applicant) first.
    pub fn may_open(&self, has_log: bool) -> bool {
        self.fault.is_none() && (has_log || self.seat.is_some())
    }

    /// Notes that the data is damaged or, with `is_lost`, rolled back.
    pub fn condemn(&mut self, fault: String, is_lost: bool) {
        (self.fault, self.is_lost, self.seat) = (Some(fault), is_lost, None);
    }
}

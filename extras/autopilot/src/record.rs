//! Autopilot's file in the data directory. It is separate from the log and the database, so a member whose
//! data has become unreadable still knows its id and its cluster.
//!
//! A record passes through these states:
//!
//! | State | Recognized by | The next start |
//! |---|---|---|
//! | A founder has offered an id | `offered_by`, and no `cluster_id` | offers the same id |
//! | The process has applied | `has_applied`, and no usable data | continues to apply |
//! | The process has its place | `seat` | creates the log |
//! | The member has opened its data | `cluster_id`, and no `seat` | opens the data |
//! | The data is unusable | `fault` | becomes a joiner |

use crate::Listed;
use serde::{Deserialize, Serialize};

/// A member's identity, and the progress of its replacement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The member id that the data belongs to; without a cluster, the id that this founder has offered.
    pub id: u64,
    /// The name of the founder that has offered `id`. A process with another name runs on a clone of that
    /// founder's disk.
    pub offered_by: String,
    /// The cluster that this member belongs to or has applied to; 0 for none.
    pub cluster_id: u64,
    /// The last known peer URLs of the cluster's members.
    pub peer_urls: Vec<String>,
    /// Why the data must not be opened.
    pub fault: Option<String>,
    /// Whether the data lacks acknowledged entries, so that it must never vote again.
    pub is_lost: bool,
    /// Whether this member has asked for its own replacement, and has not served since. Otherwise the removal
    /// of its id was an operator's decision.
    pub has_applied: bool,
    /// The place that this member has taken. Kept until its log is created.
    pub seat: Option<Seat>,
}

/// A new member's place in a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// The new member's id.
    pub id: u64,
    /// The cluster.
    pub cluster_id: u64,
    /// All members, the new one included.
    pub members: Vec<Listed>,
    /// Whether the new log begins with `members`. Otherwise the log is empty until the leader fills it.
    #[serde(rename = "is_founder")]
    pub is_initial_member: bool,
}

impl Record {
    /// The record to save once a member has opened its data. If the old record [could
    /// start](Record::could_start) the member, the new one must be durable before the member votes: otherwise
    /// the id could be used again after a loss of the log.
    pub fn reopened(&self, id: u64, cluster_id: u64, members: &[Listed]) -> Record {
        Record { has_applied: self.has_applied && self.id == id, ..Record::new(id, cluster_id, members) }
    }

    /// Whether this record would let a process without data start as member `id`, by a seat or by a founder's
    /// offer.
    pub fn could_start(&self, id: u64) -> bool {
        self.id == id && (self.seat.is_some() || self.cluster().is_none())
    }

    /// The id of the cluster that this member belongs to or has applied to.
    pub(crate) fn cluster(&self) -> Option<u64> {
        (self.cluster_id != 0).then_some(self.cluster_id)
    }

    /// The id that this process has had as a member of a cluster. An id that a founder has only offered does
    /// not count.
    pub(crate) fn member_id(&self) -> Option<u64> {
        (self.cluster().is_some() && self.id != 0).then_some(self.id)
    }

    pub(crate) fn new(id: u64, cluster_id: u64, members: &[Listed]) -> Record {
        let peer_urls = members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        Record { id, cluster_id, peer_urls, ..Record::default() }
    }

    /// Whether a start opens the data. Otherwise the member is a [`Joiner`](crate::Joiner) first.
    pub fn may_open(&self, has_log: bool) -> bool {
        self.fault.is_none() && (has_log || self.seat.is_some())
    }

    /// Notes that the data must not be opened because of `fault`. Data that is merely damaged may be tried
    /// again. With `is_lost` it lacks acknowledged entries, and is never opened again.
    pub fn condemn(&mut self, fault: String, is_lost: bool) {
        self.fault = Some(fault);
        self.is_lost = is_lost;
        self.seat = None;
    }
}

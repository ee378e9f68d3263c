//! The tables on a primary with a synchronous standby, as `LogStore` specifies them, and the servers that
//! only look like it.

use oxetcd_datastore::{Batch, Call, Evidence, Head, Leader, Registration, Response};
use std::collections::BTreeMap;

/// A condition that the database wrongly ignores, or a part of the protocol that the host leaves out.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Sabotage {
    AppendIsUnconditional,
    ClaimIgnoresBeat,
    /// A member stops at a contradiction, whether or not its mark commits.
    DoubtIsProof,
    SessionsAreIgnored,
    NoReconnect,
    /// The leader does not learn who else reaches the database.
    NobodyIsStranded,
    /// No member notices that it has lost the records.
    NobodyIsDetached,
    /// No member measures how long commits take.
    PaceIsIgnored,
}

#[derive(Clone, Default)]
pub(crate) struct Tables {
    pub(crate) head: Head,
    pub(crate) rows: Vec<Batch>,
    /// By member id.
    pub(crate) readers: BTreeMap<u64, Registration>,
}

impl Tables {
    pub(crate) fn execute(&mut self, call: &Call, sabotage: Option<Sabotage>) -> Response {
        let head = &mut self.head;
        match call {
            Call::Head => Response::Head(head.clone()),
            Call::Read { after, through } => {
                let rows =
                    self.rows.iter().filter(|row| row.last.index > *after && row.last.index <= *through);
                Response::Read(rows.take(1 + (*after as usize) % 3).cloned().collect())
            }
            Call::Claim(claim) => {
                let has_beat = head.beat == claim.beat || sabotage == Some(Sabotage::ClaimIgnoresBeat);
                Response::Claim((head.term == claim.term && has_beat && head.halted.is_none()).then(|| {
                    (head.term, head.beat, head.leader) =
                        (head.term + 1, head.beat + 1, claim.leader.clone());
                    head.clone()
                }))
            }
            Call::Append(batch) => {
                let fits = head.term == batch.term && [batch.previous, batch.last].contains(&head.last);
                if !(fits && head.halted.is_none() || sabotage == Some(Sabotage::AppendIsUnconditional)) {
                    return Response::Append(None);
                }
                if !batch.data.is_empty() && self.rows.last().is_none_or(|row| row.last != batch.last) {
                    self.rows.push(batch.clone());
                }
                (head.last, head.beat) = (batch.last, head.beat + 1);
                Response::Append(Some(head.beat))
            }
            Call::Resign { term } => {
                if head.term == *term {
                    (head.leader, head.beat) = (Leader::default(), head.beat + 1);
                }
                Response::Resign
            }
        }
    }

    pub(crate) fn halt_if_behind(&mut self, evidence: Evidence, reason: &str) -> Option<String> {
        let next =
            evidence.position.and_then(|known| self.rows.iter().find(|row| row.last.index > known.index));
        if evidence.refutes(&self.head, next) {
            self.head.halted.get_or_insert_with(|| reason.to_owned());
        }
        self.head.halted.clone()
    }
}

/// Where a call arrives.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Server {
    Primary,
    /// The server answers reads, and shows writes that it cannot confirm.
    Replaced,
    /// A standby that is behind. It refuses writes.
    Replaying,
    /// The server does not respond.
    Frozen,
}

#[derive(Default)]
pub(crate) struct Database {
    pub(crate) primary: Tables,
    /// The durable tables. The primary is ahead after a write whose wait for the standby was cancelled.
    pub(crate) standby: Tables,
    pub(crate) replaced: Tables,
    pub(crate) replaying: Tables,
    pub(crate) is_down: bool,
}

impl Database {
    /// A new database with what `tables` hold.
    pub(crate) fn restored(tables: &Tables) -> Database {
        Database { primary: tables.clone(), standby: tables.clone(), ..Database::default() }
    }

    pub(crate) fn promote_standby(&mut self) {
        self.replaced = std::mem::replace(&mut self.primary, self.standby.clone());
    }

    /// Makes all commits durable.
    pub(crate) fn replicate(&mut self) {
        let Database { primary, standby, .. } = self;
        let known = standby.rows.last().map_or(0, |row| row.last.index);
        let new = primary.rows.iter().rposition(|row| row.last.index <= known).map_or(0, |at| at + 1);
        standby.rows.extend_from_slice(&primary.rows[new..]);
        standby.head = primary.head.clone();
    }

    /// Commits a registration, and returns all.
    pub(crate) fn register(&mut self, id: u64, registration: Registration) -> Vec<Registration> {
        self.primary.readers.insert(id, registration);
        self.standby.readers.insert(id, registration);
        self.replicate();
        self.primary.readers.values().copied().collect()
    }

    pub(crate) fn trim(&mut self, through: u64) {
        for tables in [&mut self.primary, &mut self.standby] {
            tables.rows.retain(|row| row.last.index > through);
        }
    }
}

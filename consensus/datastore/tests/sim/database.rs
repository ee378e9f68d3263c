//! The log's tables on a primary with a synchronous standby, as `LogStore` specifies them.

use oxetcd_datastore::{Batch, Call, Head, Leader, Response};

/// A condition that the database wrongly ignores.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Sabotage {
    AppendIsUnconditional,
    ClaimIgnoresBeat,
}

#[derive(Clone, Default)]
pub(crate) struct Tables {
    pub(crate) head: Head,
    pub(crate) rows: Vec<Batch>,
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
}

#[derive(Default)]
pub(crate) struct Database {
    pub(crate) primary: Tables,
    /// What is durable. The primary is ahead after a write whose wait for the standby was cancelled.
    pub(crate) standby: Tables,
    /// A replaced primary, which still answers reads and shows writes that it cannot confirm.
    pub(crate) replaced: Option<Tables>,
    pub(crate) is_down: bool,
}

impl Database {
    pub(crate) fn promote_standby(&mut self) {
        self.replaced = Some(std::mem::replace(&mut self.primary, self.standby.clone()));
    }

    pub(crate) fn trim(&mut self, through: u64) {
        for tables in [&mut self.primary, &mut self.standby] {
            tables.rows.retain(|row| row.last.index > through);
        }
    }
}

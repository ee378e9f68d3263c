//! Replaces a voter by an empty member while clients write. Random faults change the membership too, but only
//! in some runs.

use super::World;
use crate::machine::Check;
use crate::member::conf_change;
use oxetcd_consensus::raftpb::{ConfChangeType, ConfState};

impl World {
    /// Adds a learner, promotes it and removes a voter, in a cluster that has recovered from its faults.
    pub(crate) fn replace_member(&mut self) -> Check {
        let voters = self.membership().voters;
        let old = self.random.pick(&voters).ok_or("the cluster has no voter")?;
        let new = self.next_id;
        self.next_id += 1;
        self.note(format_args!("an operator replaces member {old} by the empty member {new}"));
        let applied = self.oracle.last_applied();
        self.change_until(ConfChangeType::ConfChangeAddLearnerNode, new, |world| {
            world.members.contains_key(&new)
        })?;
        self.until(
            |_, _| Ok(()),
            |world| world.process(new).is_some_and(|process| process.host.applied > applied),
        )?;
        self.change_until(ConfChangeType::ConfChangeAddNode, new, |world| {
            world.membership().voters.contains(&new)
        })?;
        self.change_until(ConfChangeType::ConfChangeRemoveNode, old, |world| {
            !world.membership().voters.contains(&old)
        })?;
        self.finish()
    }

    pub(super) fn change_until(
        &mut self,
        kind: ConfChangeType,
        id: u64,
        done: impl Fn(&World) -> bool,
    ) -> Check {
        let change = conf_change(kind, id);
        // A script's own steps are its only requests: the shrinker could not remove those made here.
        let is_scripted = self.story.is_some();
        self.until(
            |process, env| {
                let node = process.replica.node();
                if node.leads_in(node.term()) {
                    process.propose_change(change.clone(), env);
                }
                if is_scripted {
                    return Ok(());
                }
                process.call(env, |machine, context| machine.request(context))
            },
            done,
        )
    }

    pub(super) fn membership(&self) -> ConfState {
        self.oracle.members_at(self.oracle.last_applied()).unwrap_or_default().0
    }
}

//! Compares a source with the cluster. Nothing here writes to the cluster.

use super::{
    super::paging::current_revision,
    batches::Batches,
    decide::{Action, Planner, Policy, Step},
    error::{NamedKeys, ReconcileError},
    report::{Summary, show_step},
    scope::Scope,
};
use crate::{
    print::Output,
    progress,
    transfer::{InputError, Record, Spool, is_dot_file},
};
use oxetcd_client::Client;

/// The state that the cluster is to have.
pub(crate) struct Goal {
    pub(crate) source: Spool,
    pub(crate) policy: Policy,
    /// The key or the prefix that the user has named. All keys of the source are in it.
    pub(crate) scope: Option<Scope>,
    /// Set if the keys in `scope` that the source lacks are deleted.
    pub(crate) prune: Option<Prune>,
}

/// Which keys are deleted if the source lacks them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prune {
    All,
    /// The source is a directory, whose dot files were not read.
    ExceptDotFiles,
}

/// The differences between a source and the cluster.
pub(super) struct Plan {
    /// A step for each key that is not unchanged.
    pub(super) steps: Spool<Step>,
    pub(super) summary: Summary,
    /// The cluster's revision when the comparison began. A plan that prunes compares with exactly this revision.
    pub(super) revision: i64,
}

impl Plan {
    fn add(&mut self, mut step: Step, diff: Option<&Output>) -> Result<(), InputError> {
        self.summary.add(&step);
        if step.action() == Action::Unchanged {
            return Ok(());
        }
        if let Some(out) = diff {
            show_step(out, &step);
        }
        step.old_value.clear();
        if !step.writes() {
            step.record.value.clear();
        }
        self.steps.push(&step)
    }

    /// The steps that write.
    pub(super) fn writes(&mut self) -> Result<impl Iterator<Item = Result<Step, InputError>>, InputError> {
        Ok(self.steps.records()?.filter(|step| step.as_ref().map_or(true, Step::writes)))
    }
}

/// Makes the plan for `goal`, and prints its differences to `diff`.
pub(super) async fn make(
    client: &Client,
    goal: &mut Goal,
    diff: Option<&Output>,
) -> Result<Plan, ReconcileError> {
    let Goal { source, policy, scope, prune } = goal;
    let pruned = scope.as_ref().zip(*prune);
    // Only pruning needs one revision. An import without it is not stopped by a compaction.
    let pinned = match pruned {
        Some((scope, _)) => current_revision(client, scope.range().key).await?,
        None => 0,
    };
    let mut plan = Plan { steps: Spool::new()?, summary: Summary::default(), revision: pinned };
    let planner = Planner::new(client, *policy, pinned);
    // A bar would garble the differences.
    let bar = if diff.is_some_and(Output::is_terminal) {
        indicatif::ProgressBar::hidden()
    } else {
        progress::phase("Checking", source.count())
    };
    let mut batches = Batches::new(source.records()?);
    while let Some((_, (steps, revision))) =
        batches.next(async |batch: &[Record]| planner.plan(batch).await).await?
    {
        if plan.revision == 0 {
            plan.revision = revision;
        }
        bar.inc(steps.len() as u64);
        steps.into_iter().try_for_each(|step| plan.add(step, diff))?;
    }
    drop(batches);
    let Some((scope, prune)) = pruned else { return Ok(plan) };

    let mut source_keys = source.sorted_keys()?;
    let mut source_key = source_keys.next().transpose()?;
    let mut cluster = scope.keys(client, pinned);
    while let Some(kv) = cluster.next().await? {
        while source_key.as_ref().is_some_and(|key| *key < kv.key) {
            source_key = source_keys.next().transpose()?;
        }
        let is_kept = source_key.as_ref() == Some(&kv.key)
            || scope.reserves(&kv.key)
            || prune == Prune::ExceptDotFiles && is_dot_file(&kv.key[scope.name().len()..]);
        if !is_kept {
            plan.add(Step::prune(kv), diff)?;
        }
    }
    Ok(plan)
}

/// Fails if the cluster differs from `goal`, apart from keys whose leases may have expired since the import.
pub(super) async fn verify(client: &Client, goal: &mut Goal) -> Result<(), ReconcileError> {
    let differs =
        |step: &Step| (step.writes() || step.action() == Action::Conflict) && step.record.lease == 0;
    let changed = NamedKeys::of(&mut make(client, goal, None).await?.steps, differs)?;
    if changed.is_empty() { Ok(()) } else { Err(ReconcileError::Contended(changed)) }
}

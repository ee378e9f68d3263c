//! Makes the cluster's keys match a source. `import` and `rollback` differ only in their source.
//!
//! 1. [`plan`] compares the source with the cluster, and spools a step for each key that differs.
//! 2. [`check`] has the cluster check the plan's sizes and permissions, and [`room`] checks the limits.
//! 3. [`write`](mod@write) applies the plan, in one transaction if it fits. Each step is guarded by the revision
//!    that the plan saw, so a key that has changed since then is never overwritten. After a [`review`], the
//!    first transaction also has a [`guard`] on the whole prefix.
//! 4. If the prefix is to equal the source, and others wrote to the cluster meanwhile, a second plan must be
//!    empty. That finds changes to the keys which the first plan left alone.
//!
//! The source and the plan are in temporary files, so memory does not grow with them.

mod batches;
mod check;
mod command_line;
mod decide;
mod error;
mod guard;
mod plan;
mod report;
mod review;
mod room;
mod scope;
mod write;

pub(super) use command_line::CommandLine;
pub(super) use decide::{Existing, Leases, Policy};
pub(super) use plan::{Goal, Prune};
pub(super) use scope::Scope;

use super::{bad_args, failed};
use crate::{
    args::{Failure, Flag, Invocation, Matches},
    ctl::Session,
    exit,
    go::quote::quote,
    print::{Format, counted},
};
use check::{Checker, lacks_room};
use command_line::Suggestion;
use decide::Action;
use error::{NamedKeys, ReconcileError};
use guard::Guard;
use oxetcd_client::Client;
use plan::Plan;
use review::{Fingerprint, Review};
use std::io::{self, IsTerminal as _};
use write::Writer;

pub(super) static DRY_RUN: Flag = Flag::switch("dry-run", "show the differences, and write nothing");
pub(super) static EXIT_CODE: Flag = Flag::switch(
    "exit-code",
    "with --dry-run, exit with 1 if there are differences, and above 1 after an error",
);
pub(super) static FINGERPRINT: Flag = Flag::text(
    "fingerprint",
    "",
    "with --if-unchanged-since, the hash of that state from a dry run, which outlasts a compaction",
);
pub(super) static IF_UNCHANGED_SINCE: Flag = Flag::int(
    "if-unchanged-since",
    "fail if a key under the prefix was written or deleted after this revision",
);
pub(super) static YES: Flag = Flag::switch("yes", "do not ask before emptying the prefix");

/// Runs `command`, which returns whether it found differences, and applies `--exit-code` to its result.
pub(super) async fn with_exit_code(
    invocation: &mut Invocation,
    command: impl AsyncFnOnce(&mut Invocation) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    const DIFFERENCES: u8 = 1;
    const TROUBLE: u8 = 2;
    let reports_differences = invocation.matches.bool(&EXIT_CODE);
    match command(invocation).await {
        Ok(true) if reports_differences => Err(Failure::silent(DIFFERENCES)),
        Err(failure) if reports_differences => Err(Failure { code: failure.code.max(TROUBLE), ..failure }),
        result => result.map(drop),
    }
}

/// Refuses output formats other than simple and JSON.
pub(super) fn check_format(session: &Session, command: &str) -> Result<(), Failure> {
    if matches!(session.style.format, Format::Simple | Format::Json) {
        return Ok(());
    }
    Err(Failure::new(
        exit::BAD_FEATURE,
        format!("{command} supports only the output formats simple and json"),
    ))
}

/// Whether `name` ends in a character that separates the parts of keys.
pub(super) fn ends_in_separator(name: &[u8]) -> bool {
    matches!(name.last(), Some(b'/' | b':' | b'.'))
}

/// Refuses a prefix such as `/config`, which also matches `/config-prod/`. `what` needs the prefix.
pub(super) fn require_separator(prefix: &[u8], what: &str) -> Result<(), Failure> {
    if ends_in_separator(prefix) {
        return Ok(());
    }
    Err(bad_args(format!(
        "{what} needs a prefix that ends in a separator (/, : or .), which {} does not",
        quote(prefix)
    )))
}

/// What the flags say about one run.
pub(super) struct Run {
    is_dry_run: bool,
    is_confirmed: bool,
    review: Option<Review>,
    pub(super) command_line: CommandLine,
}

impl Run {
    /// Call it before the session begins, which adds the flags of the environment to `matches`.
    pub(super) fn new(matches: &Matches) -> Result<Run, Failure> {
        let is_dry_run = matches.bool(&DRY_RUN);
        if matches.bool(&EXIT_CODE) && !is_dry_run {
            return Err(bad_args("--exit-code needs --dry-run"));
        }
        let review = review_of(matches)?;
        Ok(Run {
            is_dry_run,
            is_confirmed: matches.bool(&YES),
            review,
            command_line: CommandLine::new(matches),
        })
    }

    /// Plans, shows and applies the changes that `goal` needs, and returns whether there were any. `resume` is
    /// the command that continues after an interruption.
    pub(super) async fn reconcile(
        &self,
        session: &Session,
        client: &Client,
        mut goal: Goal,
        resume: Suggestion,
    ) -> Result<bool, Failure> {
        let checker = Checker { session, client, is_dry_run: self.is_dry_run };
        let prepared = self.prepare(checker, &mut goal).await;
        let Prepared { mut plan, may_be_atomic, guard } =
            prepared.map_err(|error| error.into_failure(NOTHING_CHANGED))?;
        let writes = plan.summary.writes();
        let resume = resume.with("--yes", self.is_confirmed || emptied_prefix(&goal, &plan).is_some());
        let mut remarks = Vec::new();
        let mut fingerprint = None;
        if self.is_dry_run {
            remarks.extend((!may_be_atomic).then(|| too_large(writes)));
            // A user who may read only some of the scope's keys gets no fingerprint, and could not use the guard.
            if let Some(scope) = goal.scope.as_ref().filter(|_| writes > 0)
                && let Ok((state, revision)) = review::scan(client, scope, plan.revision, &mut |_| {}).await
            {
                fingerprint = Some(state);
                // `resume` names a revision, whereas a repeated "10m ago" would mean a later state.
                let guard = format!("--fingerprint {state} --if-unchanged-since {revision}");
                let is_applicable = plan.summary.count(Action::Conflict) == 0;
                let command = resume.with(&guard, true);
                remarks.extend(is_applicable.then(|| format!("To apply it only to this state: {command}")));
            }
        } else if writes > 0 {
            let undo = self.undo(&goal, &plan).map(|command| format!("To undo it: {command}"));
            // The guard cannot tell this run's writes from others', so the rest must be reviewed again.
            let resume = format!("To resume it: {}", resume.with("--dry-run", guard.is_some()));
            let ways_out = [resume].into_iter().chain(undo.clone()).collect::<Vec<_>>().join("\n");
            let mut writer = Writer::new(client, plan.revision, guard);
            if let Err(error) = apply(checker, &mut writer, &mut plan, may_be_atomic, &ways_out).await {
                let outcome = outcome_of(&error, &writer, writes, &ways_out);
                return Err(error.into_failure(&outcome));
            }
            if writer.has_seen_other_writes && goal.prune.is_some() {
                let applied = format!("The plan was applied, and left these keys alone.\n{ways_out}");
                plan::verify(client, &mut goal).await.map_err(|error| error.into_failure(&applied))?;
            }
            remarks.extend(undo);
        }
        let shown = match session.style.format {
            Format::Json => report::json(&session.out, &mut plan, self.is_dry_run, fingerprint),
            _ => {
                report::simple(&session.out, &plan.summary, self.is_dry_run, goal.prune.is_some(), &remarks);
                Ok(())
            }
        };
        shown.map_err(|error| Failure::new(exit::IO, error))?;
        Ok(writes + plan.summary.count(Action::Conflict) > 0)
    }

    /// Makes the plan, and finds every obstacle to it.
    async fn prepare<'a>(
        &self,
        checker: Checker<'a>,
        goal: &mut Goal,
    ) -> Result<Prepared<'a>, ReconcileError> {
        let Checker { session, client, .. } = checker;
        let diff = (self.is_dry_run && session.style.format == Format::Simple).then_some(&session.out);
        let mut plan = plan::make(client, goal, diff).await?;
        if !self.is_dry_run && plan.summary.count(Action::Conflict) > 0 {
            let conflicts = NamedKeys::of(&mut plan.steps, |step| step.action() == Action::Conflict)?;
            return Err(ReconcileError::Conflicts(conflicts));
        }
        // The guard comes first: a plan that was made amid another command's changes is not the reviewed one, so
        // its obstacles would only mislead.
        let mut guard = match goal.scope.as_ref().zip(self.review) {
            Some((scope, review)) => Some(Guard::check(client, scope, review, &mut plan).await?),
            None => None,
        };
        let may_be_atomic = checker.check(&mut plan).await?;
        if let Some(scope) = emptied_prefix(goal, &plan).filter(|_| !self.is_dry_run && !self.is_confirmed) {
            confirm_emptying(scope, plan.summary.count(Action::Delete))?;
        }
        // The checks and the question may have taken long, and the transaction cannot notice a plain deletion.
        if let Some(guard) = guard.as_mut().filter(|_| !self.is_dry_run) {
            guard.rescan().await?;
        }
        Ok(Prepared { plan, may_be_atomic, guard })
    }

    /// The command that undoes `plan`, if there is one.
    fn undo(&self, goal: &Goal, plan: &Plan) -> Option<Suggestion> {
        // A rollback skips the keys that had a lease, so it would not restore them.
        if goal.prune.is_none() || plan.summary.made_permanent > 0 {
            return None;
        }
        let scope = goal.scope.as_ref()?;
        let empties_prefix = matches!(scope, Scope::Prefix(_)) && plan.summary.starts_from_nothing();
        Some(self.command_line.rollback(scope, plan.revision).with("--yes", empties_prefix))
    }
}

/// A plan that has passed its checks.
struct Prepared<'a> {
    plan: Plan,
    may_be_atomic: bool,
    guard: Option<Guard<'a>>,
}

const NOTHING_CHANGED: &str = "Nothing was changed.";

fn review_of(matches: &Matches) -> Result<Option<Review>, Failure> {
    let fingerprint =
        matches.is_set(&FINGERPRINT).then(|| matches.text(&FINGERPRINT).parse::<Fingerprint>()).transpose();
    let fingerprint =
        fingerprint.map_err(|_| bad_args("--fingerprint must be the hash that a dry run has printed"))?;
    match matches.is_set(&IF_UNCHANGED_SINCE).then(|| matches.int(&IF_UNCHANGED_SINCE)) {
        Some(revision @ 1..) => Ok(Some(Review { revision, fingerprint })),
        Some(_) => Err(bad_args("--if-unchanged-since must be at least 1")),
        None if fingerprint.is_some() => Err(bad_args("--fingerprint needs --if-unchanged-since")),
        None => Ok(None),
    }
}

/// The prefix of `goal`, if `plan` empties it.
fn emptied_prefix<'a>(goal: &'a Goal, plan: &Plan) -> Option<&'a Scope> {
    goal.scope.as_ref().filter(|scope| matches!(scope, Scope::Prefix(_)) && plan.summary.empties_prefix())
}

fn too_large(writes: u64) -> String {
    format!(
        "The plan changes {}, which is too much for one transaction. Other clients can see it partly applied.",
        counted(writes, "key")
    )
}

/// Applies `plan`, in one transaction if it fits. Otherwise it first prints the `ways_out` of an interruption.
async fn apply(
    checker: Checker<'_>,
    writer: &mut Writer<'_>,
    plan: &mut Plan,
    may_be_atomic: bool,
    ways_out: &str,
) -> Result<(), ReconcileError> {
    if may_be_atomic {
        if writer.apply_at_once(plan).await? {
            return Ok(());
        }
        checker.check_in_parts(plan).await?;
    }
    let notice = format!("{}\n{ways_out}", too_large(plan.summary.writes()));
    writer.apply_in_parts(plan, notice).await
}

/// Says in which state `error` has left a plan of `writes` changes.
fn outcome_of(error: &ReconcileError, writer: &Writer<'_>, writes: u64, ways_out: &str) -> String {
    if !writer.may_have_written {
        return NOTHING_CHANGED.to_owned();
    }
    let needs_room = matches!(error, ReconcileError::Cluster(error) if lacks_room(error));
    let condition = if needs_room { " It can go on only once there is room." } else { "" };
    format!("The command stopped after {} of {writes} changes.{condition}\n{ways_out}", writer.written)
}

fn confirm_emptying(scope: &Scope, deleted: u64) -> Result<(), Failure> {
    let effect = format!("would empty {scope} by deleting {}", counted(deleted, "key"));
    if !io::stdin().is_terminal() {
        return Err(failed(format!("this {effect}; confirm it with --yes")));
    }
    err!("This {effect}. Continue? [y/N] ");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(|error| Failure::new(exit::IO, error))?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(failed("not confirmed")),
    }
}

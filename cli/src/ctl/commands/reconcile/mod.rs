//! Makes the cluster's keys match a source. `import` and `rollback` differ only in their source.
//!
//! 1. [`plan`] compares the source with the cluster, and spools a step for each key that differs.
//! 2. The cluster checks the plan's sizes and permissions, in transactions whose condition is never true.
//! 3. [`write`](mod@write) applies the plan, in one transaction if it fits. Each step is guarded by the revision
//!    that the plan saw, so a key that has changed since then is never overwritten.
//! 4. If the prefix is to equal the source, and others wrote to the cluster meanwhile, a second plan must be
//!    empty. That finds changes to the keys which the first plan left alone. A guard on the whole prefix would
//!    miss deletions, and would fail whenever a program writes a leased key.
//!
//! The source and the plan are in temporary files, so memory does not grow with them.

mod batches;
mod command_line;
mod decide;
mod error;
mod plan;
mod report;
mod write;

pub(super) use decide::{Existing, Leases, Policy};
pub(super) use plan::{Goal, Prune};

use super::{bad_args, failed};
use crate::{
    args::{Failure, Flag, Invocation, Matches},
    ctl::Session,
    exit,
    go::quote::quote,
    print::{Format, counted},
};
use command_line::CommandLine;
use decide::Action;
use error::{NamedKeys, ReconcileError};
use oxetcd_client::Client;
use plan::Plan;
use std::io::{self, IsTerminal as _};
use write::Writer;

pub(super) static DRY_RUN: Flag = Flag::switch("dry-run", "show the differences, and write nothing");
pub(super) static EXIT_CODE: Flag = Flag::switch(
    "exit-code",
    "with --dry-run, exit with 1 if there are differences, and above 1 after an error",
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

/// Refuses a prefix such as `/config`, which also matches `/config-prod/`. `what` needs the prefix.
pub(super) fn require_separator(prefix: &[u8], what: &str) -> Result<(), Failure> {
    if matches!(prefix.last(), Some(b'/' | b':' | b'.')) {
        return Ok(());
    }
    let example = quote([prefix, b"/"].concat());
    Err(bad_args(format!("{what} needs a prefix that ends in a separator (/, : or .), such as {example}")))
}

/// What the flags say about one run.
pub(super) struct Run {
    is_dry_run: bool,
    is_confirmed: bool,
    unchanged_since: Option<i64>,
    pub(super) command_line: CommandLine,
}

impl Run {
    /// Call it before the session begins, which adds the flags of the environment to `matches`.
    pub(super) fn new(matches: &Matches) -> Result<Run, Failure> {
        let is_dry_run = matches.bool(&DRY_RUN);
        if matches.bool(&EXIT_CODE) && !is_dry_run {
            return Err(bad_args("--exit-code needs --dry-run"));
        }
        let unchanged_since = matches.is_set(&IF_UNCHANGED_SINCE).then(|| matches.int(&IF_UNCHANGED_SINCE));
        if unchanged_since.is_some_and(|revision| revision < 1) {
            return Err(bad_args("--if-unchanged-since must be at least 1"));
        }
        let command_line = CommandLine::new(matches);
        Ok(Run { is_dry_run, is_confirmed: matches.bool(&YES), unchanged_since, command_line })
    }

    /// Plans, shows and applies the changes that `goal` needs, and returns whether there were any. `resume` is
    /// the command that continues after an interruption.
    pub(super) async fn reconcile(
        &self,
        session: &Session,
        client: &Client,
        mut goal: Goal,
        resume: &str,
    ) -> Result<bool, Failure> {
        let (mut plan, is_atomic) = self
            .prepare(session, client, &mut goal)
            .await
            .map_err(|error| error.into_failure(NOTHING_CHANGED))?;
        let writes = plan.summary.writes();
        let pruned = goal.prefix.as_ref().filter(|_| goal.prune.is_some() && writes > 0);
        // A rollback skips the keys that had a lease, so it would not restore them.
        let pruned = pruned.filter(|_| plan.summary.made_permanent == 0);
        let undo = pruned.map(|prefix| self.command_line.rollback(prefix, plan.revision));
        let undo = undo.map(|command| format!("To undo it: {command}"));
        // The guard cannot tell this run's writes from others', so the rest must be reviewed again.
        let review = if self.unchanged_since.is_some() { " --dry-run" } else { "" };
        let ways_out = [format!("To resume it: {resume}{review}")].into_iter().chain(undo.clone());
        let ways_out = ways_out.collect::<Vec<_>>().join("\n");
        let too_large = format!(
            "The plan changes {}, which is too much for one transaction. Other clients can see it partly applied.",
            counted(writes, "key")
        );
        let mut remarks = Vec::new();
        if self.is_dry_run {
            remarks.extend((!is_atomic).then_some(too_large));
            if goal.prefix.is_some() && writes > 0 {
                let revision = plan.revision;
                // `resume` names a revision, whereas a repeated "10m ago" would mean a later state.
                let command = format!("{resume} --if-unchanged-since {revision}");
                remarks.push(format!("To apply it only to this state: {command}"));
            }
        } else if writes > 0 {
            if !is_atomic {
                errln!("{too_large}\n{ways_out}");
            }
            let mut writer = Writer::new(client, plan.revision);
            if let Err(error) = writer.apply(&mut plan, is_atomic).await {
                let stopped =
                    format!("The command stopped after {} of {writes} changes.\n{ways_out}", writer.written);
                return Err(error.into_failure(if writer.may_have_written {
                    &stopped
                } else {
                    NOTHING_CHANGED
                }));
            }
            if writer.has_seen_other_writes && goal.prune.is_some() {
                let applied = format!("The plan was applied, and left these keys alone.\n{ways_out}");
                plan::verify(client, &mut goal).await.map_err(|error| error.into_failure(&applied))?;
            }
            remarks.extend(undo);
        }
        let shown = match session.style.format {
            Format::Json => report::json(&session.out, &mut plan, self.is_dry_run),
            _ => {
                report::simple(&session.out, &plan.summary, self.is_dry_run, goal.prune.is_some(), &remarks);
                Ok(())
            }
        };
        shown.map_err(|error| Failure::new(exit::IO, error))?;
        Ok(writes + plan.summary.count(Action::Conflict) > 0)
    }

    /// Makes the plan, and finds every obstacle to it. Also returns whether it fits into one transaction.
    async fn prepare(
        &self,
        session: &Session,
        client: &Client,
        goal: &mut Goal,
    ) -> Result<(Plan, bool), ReconcileError> {
        let diff = (self.is_dry_run && session.style.format == Format::Simple).then_some(&session.out);
        let mut plan = plan::make(client, goal, diff).await?;
        if !self.is_dry_run && plan.summary.count(Action::Conflict) > 0 {
            let conflicts = NamedKeys::of(&mut plan.steps, |step| step.action() == Action::Conflict)?;
            return Err(ReconcileError::Conflicts(conflicts));
        }
        let is_atomic = write::check(client, &mut plan, self.is_dry_run).await?;
        if let Some(prefix) = &goal.prefix {
            if plan.summary.empties_prefix() && !self.is_dry_run && !self.is_confirmed {
                confirm_emptying(prefix, plan.summary.count(Action::Delete))?;
            }
            // This comes last, so that little time passes between the check and the first write.
            if let Some(revision) = self.unchanged_since {
                plan::check_unchanged(client, prefix, revision, &mut plan).await?;
            }
        }
        Ok((plan, is_atomic))
    }
}

const NOTHING_CHANGED: &str = "Nothing was changed.";

fn confirm_emptying(prefix: &[u8], deleted: u64) -> Result<(), Failure> {
    let effect = format!("would empty {} by deleting {}", quote(prefix), counted(deleted, "key"));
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

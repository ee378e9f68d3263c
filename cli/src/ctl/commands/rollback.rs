//! `rollback`: makes a prefix equal to its earlier state.

use super::{
    bad_args,
    paging::Keys,
    reconcile::{
        self, DRY_RUN, EXIT_CODE, Existing, Goal, IF_UNCHANGED_SINCE, Leases, Policy, Prune, Run, YES,
    },
    timeline::Timeline,
};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{KEY_VALUE, Session},
    exit, progress, time,
    transfer::{Record, Spool, is_reserved},
};
use bytes::Bytes;
use oxetcd_client::Client;

/// Leased keys belong to running programs, whose state a rollback must neither remove nor revive.
const POLICY: Policy = Policy {
    existing: Existing::Overwrite,
    leases: Leases::SkipEither,
    fallback_ttl_s: None,
    has_rounded_leases: false,
};

static TO_REV: Flag = Flag::int("to-rev", "restore the state at this revision");
static TO_TIME: Flag =
    Flag::text("to-time", "", "restore the state at this time: \"2030-01-31 09:14\" or \"10m ago\"");

pub(super) static ROLLBACK: Command = Command {
    usage: "[options] <prefix>",
    long: "Restores, overwrites and deletes the keys with a prefix, so that they equal their state at an earlier revision \
           or time. It skips keys that have a lease now or had one then, and prints the command that undoes it.",
    example: "  etcdctl rollback /config/ --to-time \"10m ago\" --dry-run\n  etcdctl rollback /config/ --to-rev 41",
    group: Some(KEY_VALUE),
    flags: &[&DRY_RUN, &EXIT_CODE, &IF_UNCHANGED_SINCE, &TO_REV, &TO_TIME, &YES],
    run: Some(|invocation| Box::pin(reconcile::with_exit_code(invocation, run))),
    usage_exit_code: exit::BAD_ARGS,
    ..Command::new("rollback", "Restores the keys with a prefix to an earlier state")
};

async fn run(invocation: &mut Invocation) -> Result<bool, Failure> {
    let matches = &invocation.matches;
    let [prefix] = &matches.args[..] else {
        return Err(bad_args("rollback takes one prefix, such as /config/"));
    };
    let prefix = Bytes::from(prefix.clone());
    reconcile::require_separator(&prefix, "rollback")?;
    let to_revision = matches.int(&TO_REV);
    let to_time = match (matches.is_set(&TO_REV), matches.is_set(&TO_TIME)) {
        (true, false) if to_revision >= 1 => None,
        (true, false) => return Err(bad_args("--to-rev must be at least 1")),
        (false, true) => Some(time::parse_flag(&TO_TIME, &matches.text(&TO_TIME))?),
        _ => {
            return Err(bad_args(
                "rollback needs either --to-rev or --to-time; `etcdctl history` lists both",
            ));
        }
    };
    let run = Run::new(matches)?;
    let session = Session::begin_extension(invocation)?;
    reconcile::check_format(&session, "rollback")?;
    let client = session.connect_for_batches().await?;
    let revision = match to_time {
        Some(time) => Timeline::new(&session, &client).revision_at(time).await?,
        None => to_revision,
    };
    let source = read_state(&client, &prefix, revision).await?;
    let resume = run.command_line.rollback(&prefix, revision);
    let goal = Goal { source, policy: POLICY, prefix: Some(prefix), prune: Some(Prune::All) };
    run.reconcile(&session, &client, goal, &resume).await
}

/// Spools the keys with `prefix` as they were at `revision`.
async fn read_state(client: &Client, prefix: &Bytes, revision: i64) -> Result<Spool, Failure> {
    let spool_failed = |error| Failure::new(exit::IO, error);
    let mut spool = Spool::new().map_err(spool_failed)?;
    let bar = progress::counter("keys read");
    let mut keys = Keys::with_prefix(client, prefix, revision);
    while let Some(kv) = keys.next().await? {
        bar.inc(1);
        if !is_reserved(&kv.key, prefix) {
            let record = Record { key: kv.key, value: kv.value, lease: kv.lease, ..Record::default() };
            spool.push(&record).map_err(spool_failed)?;
        }
    }
    Ok(spool)
}

//! `rollback`: makes a key, a prefix or all keys equal to their earlier state.

use super::{
    bad_args, failed,
    reconcile::{
        self, DRY_RUN, EXIT_CODE, Existing, FINGERPRINT, Goal, IF_UNCHANGED_SINCE, Leases, Policy, Prune,
        Run, Scope, YES,
    },
    timeline::Timeline,
};
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{KEY_VALUE, Session},
    exit, progress, time,
    transfer::{Record, Spool},
};
use bytes::Bytes;
use oxetcd_api::mvccpb::KeyValue;
use oxetcd_client::Client;

/// Leased keys belong to running programs, whose state a rollback must neither remove nor revive.
const POLICY: Policy = Policy {
    existing: Existing::Overwrite,
    leases: Leases::SkipEither,
    fallback_ttl_s: None,
    has_rounded_leases: false,
};

static ALL: Flag = Flag::switch("all", "restore all keys of the store");
static TO_REV: Flag = Flag::int("to-rev", "restore the state at this revision");
static TO_TIME: Flag =
    Flag::text("to-time", "", "restore the state at this time: \"2030-01-31 09:14\" or \"10m ago\"");

pub(super) static ROLLBACK: Command = Command {
    usage: "[options] <key or prefix>",
    long: "Restores, overwrites and deletes keys, so that they equal their state at an earlier revision or time. An \
           argument that ends in /, : or . is a prefix, and any other is one key. It skips keys that have a lease now or \
           had one then, and prints the command that undoes it.",
    example: "  etcdctl rollback /config/ --to-time \"10m ago\" --dry-run\n  etcdctl rollback /config/db/host --to-rev 41",
    group: Some(KEY_VALUE),
    flags: &[&ALL, &DRY_RUN, &EXIT_CODE, &FINGERPRINT, &IF_UNCHANGED_SINCE, &TO_REV, &TO_TIME, &YES],
    run: Some(|invocation| Box::pin(reconcile::with_exit_code(invocation, run))),
    usage_exit_code: exit::BAD_ARGS,
    ..Command::new("rollback", "Restores a key or a prefix to an earlier state")
};

async fn run(invocation: &mut Invocation) -> Result<bool, Failure> {
    let matches = &invocation.matches;
    let scope = scope(matches)?;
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
    check_match(&client, &scope, revision).await?;
    let source = read_state(&client, &scope, revision).await?;
    let resume = run.command_line.rollback(&scope, revision);
    let goal = Goal { source, policy: POLICY, scope: Some(scope), prune: Some(Prune::All) };
    run.reconcile(&session, &client, goal, resume).await
}

fn scope(matches: &Matches) -> Result<Scope, Failure> {
    match (&matches.args[..], matches.bool(&ALL)) {
        ([], true) => Ok(Scope::Prefix(Bytes::new())),
        // An unset shell variable must not select all keys.
        ([name], false) if name.is_empty() => {
            Err(bad_args("the key is empty; to roll back all keys, give --all instead of a key"))
        }
        ([name], false) if reconcile::ends_in_separator(name) => Ok(Scope::Prefix(name.clone().into())),
        ([name], false) => Ok(Scope::Key(name.clone().into())),
        _ => Err(bad_args("rollback takes one key, one prefix such as /config/, or --all")),
    }
}

/// Spools the keys of `scope` as they were at `revision`.
async fn read_state(client: &Client, scope: &Scope, revision: i64) -> Result<Spool, Failure> {
    let spool_failed = |error| Failure::new(exit::IO, error);
    let mut spool = Spool::new().map_err(spool_failed)?;
    let bar = progress::counter("keys read");
    let mut keys = scope.keys(client, revision);
    while let Some(kv) = keys.next().await? {
        bar.inc(1);
        if !scope.reserves(&kv.key) {
            let record = Record { key: kv.key, value: kv.value, lease: kv.lease, ..Record::default() };
            spool.push(&record).map_err(spool_failed)?;
        }
    }
    Ok(spool)
}

/// Refuses a rollback that would succeed without covering any key, such as after a typing mistake.
async fn check_match(client: &Client, scope: &Scope, revision: i64) -> Result<(), Failure> {
    let found = first_keys(client, scope, revision).await?;
    let Scope::Key(key) = scope else {
        return match found.is_empty() {
            true => Err(failed(format!("there is no key in {scope}, now or at revision {revision}"))),
            false => Ok(()),
        };
    };
    if found.iter().any(|kv| kv.lease != 0) {
        return Err(failed(format!(
            "the key {scope} has a lease, or had one at revision {revision}, so it belongs to a running program"
        )));
    }
    if !found.is_empty() {
        return Ok(());
    }
    let folder = Scope::Prefix([&key[..], b"/"].concat().into());
    let has_folder = first_keys(client, &folder, revision).await.is_ok_and(|found| !found.is_empty());
    let advice =
        if has_folder { format!("; for the keys below it, name the prefix {folder}") } else { String::new() };
    Err(failed(format!("there is no key {scope}, now or at revision {revision}{advice}")))
}

/// The first key of `scope` at `revision`, and the first now, as far as they exist.
async fn first_keys(client: &Client, scope: &Scope, revision: i64) -> Result<Vec<KeyValue>, Failure> {
    let mut found = Vec::new();
    for revision in [revision, 0] {
        let mut keys = scope.keys(client, revision);
        while let Some(kv) = keys.next().await? {
            if !scope.reserves(&kv.key) {
                found.push(kv);
                break;
            }
        }
    }
    Ok(found)
}

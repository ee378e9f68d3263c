//! `migrate-v2`: copies v2 keys into the v3 key space.
//!
//! [`source`] reads them from a running server over HTTP, or from the data directory of an etcd 3.4 or 3.5
//! member; [`target`] writes them to a running cluster over gRPC. [`plan`] maps the keys without I/O.
//! Existing keys are skipped, so an interrupted run can be repeated.

mod plan;
mod source;
mod target;

use super::{failed, usage};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind},
    ctl::{Prompt, resolve_password, tls_connector},
    print::Output,
    progress,
};
use oxetcd_client::{Client, Config, Credentials, TlsConnector, TlsOptions};
use plan::Plan;
use std::{sync::Arc, time::Duration};
use target::{Done, Target};

static DATA_DIR: Flag =
    Flag::text("data-dir", "", "source data directory, of a stopped etcd 3.4 or 3.5 member");
static WAL_DIR: Flag = Flag::text("wal-dir", "", "source WAL directory (default: inside the data directory)");
static FROM: Flag = Flag::new("from", Kind::List, "", "source endpoints, which serve the v2 API");
static FROM_USER: Flag = Flag::text("from-user", "", "user[:password] for the source");
static FROM_CACERT: Flag = Flag::text("from-cacert", "", "CA bundle that verifies the source's certificates");
static FROM_CERT: Flag = Flag::text("from-cert", "", "client certificate file for the source");
static FROM_KEY: Flag = Flag::text("from-key", "", "key file of that client certificate");
static ENDPOINTS: Flag = Flag::new("endpoints", Kind::List, "127.0.0.1:2379", "destination endpoints");
static USER: Flag = Flag::text("user", "", "user[:password] for the destination");
static CACERT: Flag = Flag::text("cacert", "", "CA bundle that verifies the destination's certificates");
static CERT: Flag = Flag::text("cert", "", "client certificate file for the destination");
static KEY: Flag = Flag::text("key", "", "key file of that client certificate");
static PREFIX: Flag = Flag::text("prefix", "/", "v2 directory to copy");
static DEST_PREFIX: Flag =
    Flag::text("dest-prefix", "", "prefix that replaces --prefix in the v3 keys (default: the same)");
static SKIP_HIDDEN: Flag =
    Flag::switch("skip-hidden", "with --from, leave out the keys whose names begin with _");
static DRY_RUN: Flag = Flag::switch("dry-run", "only show what would be written");
static OVERWRITE: Flag = Flag::switch("overwrite", "overwrite existing keys");
static COMMAND_TIMEOUT: Flag = Flag::new("command-timeout", Kind::Duration, "60s", "timeout for one request");

pub(super) static MIGRATE_V2: Command = Command {
    usage: "{--data-dir {dir} | --from {addresses}} [options]",
    example: "  etcdutl migrate-v2 --from http://127.0.0.1:2379 --dry-run",
    long: "Copies the keys of the v2 API, which later etcd releases lack, into the v3 key space.

Keys keep their names, including the leading slash, unless --dest-prefix is given. A key with a TTL gets a lease for
the remaining time; the keys of a directory with a TTL share one. Directories are not copied, because v3 has none.
Existing keys are skipped, so a run can be repeated.

Hidden keys, whose names begin with _, are copied too. A running etcd does not list them, so it needs --skip-hidden.",
    flags: &[
        &CACERT,
        &CERT,
        &COMMAND_TIMEOUT,
        &DATA_DIR,
        &DEST_PREFIX,
        &DRY_RUN,
        &ENDPOINTS,
        &FROM,
        &FROM_CACERT,
        &FROM_CERT,
        &FROM_KEY,
        &FROM_USER,
        &KEY,
        &OVERWRITE,
        &PREFIX,
        &SKIP_HIDDEN,
        &USER,
        &WAL_DIR,
    ],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("migrate-v2", "Copies the keys of the v2 API into a cluster's v3 key space")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    crate::log::hide_failed_calls();
    let matches = &invocation.matches;
    if !matches.args.is_empty() {
        return Err(usage(invocation, "migrate-v2 takes no arguments"));
    }
    if matches.is_set(&DATA_DIR) == matches.is_set(&FROM) {
        return Err(usage(invocation, "one of --data-dir and --from must be given"));
    }
    let prefix = matches.text(&PREFIX);
    let found = if matches.is_set(&DATA_DIR) {
        let wal_dir = Some(matches.text(&WAL_DIR)).filter(|dir| !dir.is_empty());
        source::in_data_dir(&matches.text(&DATA_DIR), wal_dir.as_deref(), &prefix).map_err(failed)?
    } else {
        let tls = tls(invocation, [&FROM_CACERT, &FROM_CERT, &FROM_KEY], &matches.list(&FROM))?;
        let user = user(invocation, &FROM_USER, "Password of the source: ")?;
        let hidden = !matches.bool(&SKIP_HIDDEN);
        let found =
            source::served(matches.list(&FROM), tls, user, timeout(invocation), &prefix, hidden).await;
        found.map_err(failed)?.ok_or_else(|| {
            failed(
                "the source does not list hidden keys, whose names begin with _. Read a stopped member with --data-dir, \
                 or leave them out with --skip-hidden",
            )
        })?
    };
    let dest_prefix = matches.is_set(&DEST_PREFIX).then(|| matches.text(&DEST_PREFIX));
    let plan = Plan::new(found, &prefix, dest_prefix.as_deref());
    if matches.bool(&DRY_RUN) {
        show(&plan, &invocation.out);
        return Ok(());
    }
    let client = connect(invocation).await?;
    let bar = progress::steps(plan.keys() as u64);
    let target = Target { client, overwrites: matches.bool(&OVERWRITE), bar };
    let done = target.write(&plan).await.map_err(failed)?;
    report(&plan, done, &invocation.out);
    Ok(())
}

/// Prints the plan, one line per key.
fn show(plan: &Plan, out: &Output) {
    for group in &plan.groups {
        let lifetime = group.ttl_s.map(|ttl_s| format!(" (for {ttl_s}s)")).unwrap_or_default();
        for key in &group.keys {
            out.line(format_args!("{} -> {}{lifetime}", key.from, key.key));
        }
    }
    out.line(format_args!("{} keys would be written (dry run)", plan.keys()));
    show_skipped(plan, out);
}

fn report(plan: &Plan, done: Done, out: &Output) {
    out.line(format_args!("{} keys written, {} of them with a lease", done.written, done.leased));
    if done.skipped > 0 {
        out.line(format_args!("{} keys already existed and were skipped", done.skipped));
    }
    show_skipped(plan, out);
}

fn show_skipped(plan: &Plan, out: &Output) {
    if plan.empty_directories > 0 {
        out.line(format_args!("{} empty directories were skipped", plan.empty_directories));
    }
    if plan.expired > 0 {
        out.line(format_args!("{} keys had expired", plan.expired));
    }
}

fn timeout(invocation: &Invocation) -> Duration {
    invocation.matches.duration(&COMMAND_TIMEOUT).wait()
}

async fn connect(invocation: &Invocation) -> Result<Client, Failure> {
    let endpoints = invocation.matches.list(&ENDPOINTS);
    let mut config = Config::new(endpoints.iter().map(|endpoint| endpoint.trim()));
    config.dial_timeout = Some(timeout(invocation));
    config.tls = tls(invocation, [&CACERT, &CERT, &KEY], &endpoints)?;
    config.credentials = user(invocation, &USER, "Password: ")?
        .map(|(user, password)| Credentials::Password { user, password });
    Ok(Client::connect(config).await.map_err(failed)?.with_timeout(timeout(invocation)))
}

fn tls(
    invocation: &Invocation,
    [ca, cert, key]: [&'static Flag; 3],
    endpoints: &[String],
) -> Result<Option<Arc<dyn TlsConnector>>, Failure> {
    let options = TlsOptions {
        cert_file: invocation.matches.path(cert),
        key_file: invocation.matches.path(key),
        trusted_ca_file: invocation.matches.path(ca),
        ..TlsOptions::default()
    };
    tls_connector(options, true, endpoints)
}

/// The credentials in `flag`; prompts for a missing password.
fn user(
    invocation: &Invocation,
    flag: &'static Flag,
    prompt: &str,
) -> Result<Option<(String, String)>, Failure> {
    let given = invocation.matches.text(flag);
    if given.is_empty() {
        return Ok(None);
    }
    resolve_password(given, String::new(), Prompt::BesideOutput, prompt).map(Some).map_err(failed)
}

//! `doctor`: diagnoses a cluster, and suggests commands that repair it.

use super::bad_args;
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind, Matches},
    ctl::{MAINTENANCE, Session, global, session::tls_options},
    print::Format,
};
use oxetcd_diagnosis::{Doctor, Limits, Scans, Severity};
use std::time::Duration;
use tokio::time::Instant;

/// A shorter sample would take an ordinary delay for a member that is behind.
const SAMPLE_TIME_MIN: Duration = Duration::from_secs(1);

static SAMPLE_TIME: Flag = Flag::new(
    "sample-time",
    Kind::Duration,
    "5s",
    "time between the two samples of each member (at least 1s)",
);
static ARCHIVE_AGE: Flag =
    Flag::new("archive-age", Kind::Duration, "5m", "report changes that are not archived after this time");
static CERT_EXPIRY: Flag =
    Flag::new("cert-expiry", Kind::Duration, "720h", "report certificates that expire within this time");
static LEARNER_AGE: Flag = Flag::new(
    "learner-age",
    Kind::Duration,
    "5m",
    "report a learner that is caught up and has run for this time",
);
static MOVE: Flag = Flag::switch(
    "move",
    "check before a migration from etcd: also compare releases, member lists and hashes",
);
static SCAN: Flag = Flag::switch(
    "scan",
    "with --move, hash all data instead of using the last compaction's hash; etcd serves no writes meanwhile",
);
static SCAN_LIMIT: Flag = Flag::new(
    "scan-limit-bytes",
    Kind::Uint,
    "67108864",
    "with --move, do not make etcd hash a store larger than this, unless --scan is given (0 means no limit)",
);

pub(super) static DOCTOR: Command = Command {
    example: "  etcdctl doctor\n  etcdctl doctor --sample-time 1m -w json",
    group: Some(MAINTENANCE),
    long: "Examines all members of the cluster, and changes nothing. It also works with the official etcd 3.5 or later. Findings \
           come worst first, each with its evidence and remedy. Exits with 0 (ok), 1 (warning), 2 (critical) or 3 \
           (unknown). The official etcdctl has no such command.",
    flags: &[&SAMPLE_TIME, &ARCHIVE_AGE, &CERT_EXPIRY, &LEARNER_AGE, &MOVE, &SCAN, &SCAN_LIMIT],
    run: Some(|invocation| Box::pin(run(invocation))),
    usage_exit_code: Severity::Unknown.exit_code(),
    ..Command::new("doctor", "Diagnoses the cluster's problems, and suggests remedies")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    // Monitoring would take etcdctl's other exit codes for verdicts.
    let unknown = |failure| Failure { code: Severity::Unknown.exit_code(), ..failure };
    match examine(invocation).await.map_err(unknown)?.exit_code() {
        0 => Ok(()),
        code => Err(Failure::silent(code)),
    }
}

async fn examine(invocation: &mut Invocation) -> Result<Severity, Failure> {
    if !invocation.matches.args.is_empty() {
        return Err(bad_args("doctor takes no arguments"));
    }
    // Before the environment is merged in: a remedy that repeated a variable as a flag would be refused.
    let mut flags = connection_flags(&invocation.matches);
    let session = Session::begin_extension(invocation)?;
    // A remedy names its endpoints, so it gets the context's credentials only through the flag.
    if invocation.matches.is_set(&global::CONTEXT) {
        flags.push((global::CONTEXT.name, invocation.matches.text(&global::CONTEXT)));
    }
    if !matches!(session.style.format, Format::Simple | Format::Json) {
        return Err(bad_args("doctor supports the output formats simple and json"));
    }
    let time = |flag| invocation.matches.duration(flag).wait();
    if time(&SAMPLE_TIME) < SAMPLE_TIME_MIN {
        return Err(bad_args("--sample-time must be at least 1s"));
    }
    let limits = Limits {
        archive_age_s: time(&ARCHIVE_AGE).as_secs_f64(),
        cert_expiry_s: time(&CERT_EXPIRY).as_secs_f64(),
        learner_age_s: time(&LEARNER_AGE).as_secs_f64(),
    };
    if session.endpoints().is_empty() {
        return Err(bad_args(oxetcd_client::Error::NoEndpoints));
    }
    let doctor = Doctor {
        client: session.config().clone(),
        tls: tls_options(&invocation.matches),
        timeout: session.deadline() - Instant::now(),
        sample_time: time(&SAMPLE_TIME),
        limits,
        scans: scans(&invocation.matches)?,
        flags,
    };
    let report = doctor.examine().await.map_err(bad_args)?;
    match session.style.format {
        Format::Json => session.out.line(report.to_json()),
        _ => session.out.write(report.to_string().as_bytes()),
    }
    Ok(report.findings.status())
}

/// `None` without `--move`.
fn scans(matches: &Matches) -> Result<Option<Scans>, Failure> {
    match (matches.bool(&MOVE), matches.bool(&SCAN), matches.uint(&SCAN_LIMIT)) {
        (false, false, _) if !matches.is_set(&SCAN_LIMIT) => Ok(None),
        (false, ..) => Err(bad_args("--scan and --scan-limit-bytes need --move")),
        (true, true, _) => Ok(Some(Scans::Always)),
        (true, false, 0) => Ok(Some(Scans::UpTo(u64::MAX))),
        (true, false, limit_bytes) => Ok(Some(Scans::UpTo(limit_bytes))),
    }
}

/// The given flags that a remedy needs to connect, without a user's password.
fn connection_flags(matches: &Matches) -> Vec<(&'static str, String)> {
    let mut flags = Vec::new();
    for flag in [&global::CACERT, &global::CERT, &global::KEY, &global::USER, &global::AUTH_JWT_TOKEN] {
        let value = matches.text(flag);
        let has_password = flag.name == global::USER.name && !matches.is_set(&global::PASSWORD);
        let value = value.split_once(':').filter(|_| has_password).map_or(&*value, |(user, _)| user);
        flags.extend(matches.is_set(flag).then(|| (flag.name, value.to_owned())));
    }
    for flag in [&global::INSECURE_TRANSPORT, &global::INSECURE_SKIP_TLS_VERIFY] {
        flags.extend(matches.is_set(flag).then(|| (flag.name, matches.bool(flag).to_string())));
    }
    flags
}

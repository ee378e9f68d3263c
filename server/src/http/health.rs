//! Health over HTTP.
//!
//! `/health` is the legacy combined check; `/livez` says whether the process should keep running, `/readyz`
//! whether it should get traffic. `/livez` checks only local reads, so that a member is not restarted for
//! something that a restart cannot fix.

use super::Text;
use http::StatusCode;
use oxetcd_api::etcdserverpb::AlarmType;
use oxetcd_node::{Error, Node, extra::Extra};
use oxetcd_transport::server::parameters;
use std::{fmt::Write, io, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout_at};

const LIVEZ: &[&str] = &["serializable_read"];
/// Timeout for all checks of a probe together, so that it fails before its caller times out.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);
const READYZ: &[&str] = &["data_corruption", "serializable_read", "linearizable_read", "non_learner"];

type Extras = [Arc<dyn Extra>];

/// Serves `/health`.
pub(crate) async fn health(member: &Node, query: &str) -> Text {
    let serializable = parameters(query, "serializable").next().as_deref() == Some("true");
    let excluded: Vec<String> = parameters(query, "exclude").collect();
    let reason = unhealthy(member, serializable, &excluded).await;
    let metrics = &member.metrics().health;
    if reason.is_empty() { &metrics.successes } else { &metrics.failures }.inc();
    let healthy = if reason.is_empty() { "true" } else { "false" };
    let body = format!("{{\"health\":\"{healthy}\",\"reason\":{}}}", serde_json::json!(reason));
    if reason.is_empty() {
        return Text::ok(body);
    }
    tracing::warn!(output = %body, "/health error");
    Text::error(StatusCode::SERVICE_UNAVAILABLE, body)
}

/// Why the member is not healthy; empty when it is.
async fn unhealthy(member: &Node, serializable: bool, excluded: &[String]) -> String {
    for alarm in member.maintenance().alarms() {
        let name = AlarmType::try_from(alarm.alarm).map_or("UNKNOWN", |kind| kind.as_str_name());
        if !excluded.iter().any(|excluded| excluded == name) {
            return format!("ALARM {name}");
        }
    }
    if !serializable && member.progress().leader.is_none() {
        return "RAFT NO LEADER".to_owned();
    }
    match member.maintenance().check_health(!serializable).await {
        Ok(()) => String::new(),
        Err(error) => format!("RANGE ERROR:{error}"),
    }
}

/// Why a check failed, in etcd's words.
#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error("alarm activated: CORRUPT")]
    Corrupt,
    #[error("not supported for learner")]
    Learner,
    #[error("context deadline exceeded")]
    Timeout,
    #[error(transparent)]
    Read(#[from] Error),
    #[error("{0}")]
    Extra(String),
    #[error(transparent)]
    Files(#[from] io::Error),
}

async fn check(member: &Node, extras: &Extras, name: &str) -> Result<(), CheckError> {
    let maintenance = member.maintenance();
    let is_corrupt = || maintenance.alarms().iter().any(|alarm| alarm.alarm() == AlarmType::Corrupt);
    match name {
        "data_corruption" if is_corrupt() => Err(CheckError::Corrupt),
        // A restart would lose the data, so this must never become part of liveness.
        "data_corruption" => Ok(maintenance.check_files().await?),
        "serializable_read" => Ok(maintenance.check_health(false).await?),
        "linearizable_read" => Ok(maintenance.check_health(true).await?),
        "non_learner" if member.is_plain_learner() => Err(CheckError::Learner),
        _ => {
            let own = extras.iter().filter_map(|extra| extra.readiness()).find(|(own, _)| *own == name);
            own.map_or(Ok(()), |(_, outcome)| outcome.map_err(CheckError::Extra))
        }
    }
}

/// One probe: `/livez` or `/readyz`.
#[derive(Clone, Copy)]
struct Probe {
    kind: &'static str,
    checks: &'static [&'static str],
}

impl Probe {
    fn checks_of(&self, extras: &Extras) -> Vec<&'static str> {
        let mut names = self.checks.to_vec();
        if self.kind == "readyz" {
            names.extend(extras.iter().filter_map(|extra| extra.readiness()).map(|(name, _)| name));
        }
        names
    }
}

const PROBES: &[Probe] = &[Probe { kind: "livez", checks: LIVEZ }, Probe { kind: "readyz", checks: READYZ }];

/// Runs every check once, so that `/metrics` shows real results before the first probe request.
pub(crate) async fn check_all(member: &Node, extras: &Extras) {
    let deadline = Instant::now() + PROBE_TIMEOUT;
    for probe in PROBES {
        for name in probe.checks_of(extras) {
            let good = matches!(timeout_at(deadline, check(member, extras, name)).await, Ok(Ok(())));
            member.metrics().health.found(probe.kind, name, good);
        }
    }
}

/// Serves `/livez` and `/readyz`, all their checks but the excluded ones, and the paths of single checks,
/// such as `/readyz/linearizable_read`. `None` for any other path.
pub(crate) async fn probe(
    member: &Node,
    extras: &Extras,
    path: &str,
    query: &str,
    get: bool,
) -> Option<Text> {
    let (kind, single) = match path.strip_prefix('/')?.split_once('/') {
        Some((kind, single)) => (kind, Some(single)),
        None => (&path[1..], None),
    };
    let probe = PROBES.iter().find(|probe| probe.kind == kind)?;
    let mut wanted = probe.checks_of(extras);
    match single {
        Some(single) => wanted.retain(|check| *check == single),
        None => wanted.retain(|check| !parameters(query, "exclude").any(|excluded| excluded == *check)),
    }
    if single.is_some() && wanted.is_empty() {
        return None;
    }
    if !get {
        return Some(Text::method_not_allowed("GET"));
    }
    let verbose = parameters(query, "verbose").next().is_some();
    Some(report(member, extras, probe.kind, &wanted, verbose).await)
}

async fn report(member: &Node, extras: &Extras, kind: &str, names: &[&str], verbose: bool) -> Text {
    let mut lines = String::new();
    let mut failed = false;
    let deadline = Instant::now() + PROBE_TIMEOUT;
    for name in names {
        let outcome =
            timeout_at(deadline, check(member, extras, name)).await.unwrap_or(Err(CheckError::Timeout));
        member.metrics().health.checked(kind, name, outcome.is_ok());
        // Writing to a string does not fail.
        let _ = match outcome {
            Ok(()) => writeln!(lines, "[+]{name} ok"),
            Err(error) => {
                failed = true;
                writeln!(lines, "[-]{name} failed: {error}")
            }
        };
    }
    if failed {
        tracing::error!(path = kind, reason = lines, "Health check error");
        return Text::error(StatusCode::SERVICE_UNAVAILABLE, lines);
    }
    let body = if verbose { lines + "ok\n" } else { "ok\n".to_owned() };
    Text::ok(body).nosniff()
}

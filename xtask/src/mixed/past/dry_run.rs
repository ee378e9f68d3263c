//! Runs `etcd check-move` beside the first member, under writes, and compares its prediction with the real
//! migration.
//!
//! The seed itself selects the variants, so that any few consecutive seeds cover TLS, authentication and a
//! refusal.

use super::{
    checks,
    cluster::{Cluster, base64},
    member::{Listed, or_already, until},
    releases::Release,
};
use crate::command::output_of;
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _, process::Command, thread, time::Duration};

const WRITE_INTERVAL: Duration = Duration::from_millis(20);

/// The dry run's report.
pub(super) struct Prediction(Value);

impl Prediction {
    pub(super) fn of_first(cluster: &mut Cluster<'_>) -> Result<Self> {
        // A learner serves no login.
        let has_auth = cluster.seed % 4 >= 2 && !cluster.members[0].is_learner;
        let member = &cluster.members[0];
        let mut command = Command::new(cluster.releases.server(Release::Ours));
        command.args(["check-move", "--write-out=json", "--dial-timeout=45s"]).args(member.args());
        if let Some(dir) = &cluster.certificates {
            command.arg(format!("--endpoints=https://{}", member.secure));
            for (flag, file) in
                [("--cacert", "ca.crt"), ("--cert", "nameless.crt"), ("--key", "nameless.key")]
            {
                command.arg(flag).arg(dir.join(file));
            }
        }
        command.envs(has_auth.then_some(("ETCDCTL_USER", "root:root")));
        let token = has_auth.then(|| checks::enable_auth(cluster)).transpose()?;
        let dry_run = thread::spawn(move || command.output());
        while !dry_run.is_finished() {
            until(|| {
                cluster.first().call_as(token.as_deref(), "kv/put", &json!({ "key": base64("probe") }))
            })?;
            thread::sleep(WRITE_INTERVAL);
        }
        let output = dry_run.join().ok().context("the dry run's thread has panicked")??;
        has_auth.then(|| checks::disable_auth(cluster)).transpose()?;
        let report: Value = serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))?;
        let tls = if cluster.certificates.is_some() { " over TLS" } else { "" };
        let users = if has_auth { " with authentication" } else { "" };
        let findings = checks::items(&report["findings"]).iter().filter(|found| found["kind"] != "note");
        let checks: Vec<_> = findings.filter_map(|found| found["check"].as_str()).collect();
        cluster.record(format!("dry run{tls}{users}: {} {checks:?}", report["verdict"]));
        Ok(Prediction(report))
    }

    /// Checks that it named the cause in `log_line`, with which the member has refused to start.
    pub(super) fn expect_refusal(&self, log_line: &str) -> Result<()> {
        let Prediction(report) = self;
        let cause = report["findings"][0]["summary"].to_string();
        if report["verdict"] != "refused" || !log_line.contains(cause.trim_matches('"')) {
            bail!("the dry run has missed the refusal {log_line}: {report}");
        }
        Ok(())
    }

    /// Checks that it predicted what the migrated member serves.
    pub(super) fn expect_migration(&self, cluster: &Cluster<'_>, list: &[Listed]) -> Result<()> {
        let Prediction(report) = self;
        let served = &report["takeover"];
        let model = &cluster.model;
        ensure!(report["verdict"] != "refused", "the dry run has refused a member that migrated: {report}");
        ensure!(served.is_object(), "the dry run has not tried the takeover: {report}");
        let members: Vec<Listed> = serde_json::from_value(served["members"].clone())?;
        let leases = model.keys.values().filter(|(_, lease)| *lease != 0).count();
        // The model lacks the key `probe`, and a learner gives no hash.
        let is_right = members == list
            && served["keys"] == model.keys.len() + 1
            && served["leases"] == leases
            && served["users"] == model.users.len()
            && (served["hash"] == report["member_hash"] || cluster.members[0].is_learner);
        ensure!(is_right, "the dry run has predicted other data: {report}");
        Ok(())
    }
}

/// Gives some clusters a role that rules out a takeover, since few histories do that by chance.
pub(super) fn provoke_refusal(cluster: &mut Cluster<'_>) -> Result<()> {
    if cluster.seed % 3 != 2 || cluster.release == Release::V37 {
        return Ok(());
    }
    cluster.record("a role in Latin-1");
    change_invalid_role(cluster, "add", "already exists")
}

pub(super) fn delete_invalid_role(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.record("refused: delete the role");
    change_invalid_role(cluster, "delete", "not found")
}

fn change_invalid_role(cluster: &Cluster<'_>, verb: &str, if_repeated: &str) -> Result<()> {
    let mut command = Command::new(cluster.releases.tool(Release::Early35, "etcdctl"));
    command
        .args(["--endpoints", &cluster.first().client.to_string(), "role", verb])
        .arg(OsStr::from_bytes(b"caf\xe9"));
    until(|| or_already(output_of(&mut command), if_repeated))
}

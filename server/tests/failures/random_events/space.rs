//! Writers that use up their limit or the whole quota, and the compactions that free the space again.

use super::{
    Life,
    clients::connect_as,
    features::Feature,
    users::{BATCH, FILLER, TEAM},
};
use crate::harness::{
    ask::{self, ANSWER_LIMIT, within},
    autopilot::until,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{PutRequest, TxnRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;

const QUOTA_BYTES: usize = 2 << 20;
/// The most runs of doctor that it may take to recover from a full quota.
const DOCTOR_RUNS: usize = 6;

const NO_SPACE: &str = "database space exceeded";
const LIMIT_EXCEEDED: &str = "limit exceeded";

impl Life {
    pub(super) fn quota_flag(&self) -> Option<String> {
        self.has(Feature::Quota).then(|| format!("--quota-backend-bytes={QUOTA_BYTES}"))
    }

    /// A member restarts with a configuration file, and reloads it under load: with a larger quota, with an error,
    /// and with its usual settings.
    pub(super) async fn reload_quota(&mut self) {
        let ours = self.ours();
        let index = self.rng.choice(ours).expect("a member of ours");
        let member = self.cluster.member(index);
        member.terminate().await;
        member.launch_with_file(&[]);
        member.ready().await;
        let larger = format!("--quota-backend-bytes={}", 2 * QUOTA_BYTES);
        for (changes, factor) in [(&[&larger[..]][..], 2), (&["--log-level=loud"], 2), (&[], 1)] {
            let member = self.cluster.member(index);
            member.reload(changes).await;
            assert_eq!(member.metric("etcd_server_quota_backend_bytes", ""), (factor * QUOTA_BYTES) as f64);
            self.work(&[]).await;
        }
    }

    /// Discards the whole history.
    pub(super) async fn compact(&mut self) {
        self.mark().await;
        let url = self.urls().remove(0);
        ask_until(|| ask::compact(&url)).await;
    }

    /// A tenant rewrites small counters, which take the most space for their size. Its limit must stop it before
    /// the quota stops the others.
    pub(super) async fn fill_limit(&mut self) {
        // Root has no limit, so its history does not count as fitting the quota.
        self.compact().await;
        let counters =
            |_: usize| (0..128).map(|number| PutRequest::new(format!("/{BATCH}/{number}"), "1")).collect();
        let refusal = self.write_until_refused(BATCH, counters).await;
        assert!(refusal.contains(LIMIT_EXCEEDED), "a tenant within its limit got {refusal:?}");
        self.import_small_change().await;
        self.check_use_of_limits().await;
        self.follow_doctor().await;
        self.delete_keys_of(BATCH).await;
    }

    /// A user without limits fills the quota, and the operator does all that doctor says.
    pub(super) async fn fill_quota(&mut self) {
        // The load would only record refusals.
        self.stop_load().await;
        // Either the current keys fill the quota, and must be deleted, or the history of one key does.
        let mut must_delete = self.rng.bool();
        let keys = if must_delete { usize::MAX } else { 1 };
        let value = "x".repeat(QUOTA_BYTES / 16);
        let put = |count: usize| vec![PutRequest::new(format!("/{FILLER}/{}", count % keys), value.clone())];
        let refusal = self.write_until_refused(FILLER, put).await;
        assert!(refusal.contains(NO_SPACE), "{refusal}");
        let url = self.urls().remove(0);
        until(async || ask::alarms(&url).await.pop().ok_or_else(|| "no alarm is raised".to_owned())).await;

        for run in 0.. {
            let mut findings = self.ask_doctor().await.into_iter();
            let finding = findings.find(|finding| matches!(finding.check(), "alarm-nospace" | "quota"));
            if finding.is_none() && ask::alarms(&url).await.is_empty() {
                break;
            }
            assert!(run < DOCTOR_RUNS, "doctor's advice does not end the alarm");
            let Some(finding) = finding else { continue };
            for command in finding.all_commands() {
                if !command.contains(" del ") {
                    self.run_advice(&finding, command).await;
                } else if must_delete && command.contains(FILLER) {
                    // Doctor asks for another run after a deletion.
                    self.run_advice(&finding, command).await;
                    must_delete = false;
                    break;
                }
            }
        }

        // The advice has suspended and limited the heaviest writer.
        if self.has(Feature::Auth) {
            for name in [FILLER, BATCH, TEAM] {
                self.shell.insist(&format!("etcdctl limit resume {name}")).await;
            }
        }
        self.shell.insist("etcdctl del --prefix /oxetcd/limits/").await;
        self.grant_roles_and_limits().await;
        self.delete_keys_of(FILLER).await;
    }

    /// Sends the transactions that `puts` makes from their numbers, and returns the refusal that ends them.
    async fn write_until_refused(&mut self, user: &str, puts: impl Fn(usize) -> Vec<PutRequest>) -> String {
        let url = self.our_urls().remove(0);
        let mut count = 0;
        until(async || {
            let mut client = KvClient::new(connect_as(user, &url).await.map_err(|error| error.to_string())?);
            loop {
                count += 1;
                assert!(count < 2000, "{user} is never refused");
                let success = puts(count).into_iter().map(Into::into).collect();
                let written =
                    within(ANSWER_LIMIT, client.txn(TxnRequest { success, ..Default::default() })).await;
                if let Err(status) = written {
                    let message = status.message().to_owned();
                    let is_refusal = message.contains(NO_SPACE) || message.contains(LIMIT_EXCEEDED);
                    return if is_refusal { Ok(message) } else { Err(message) };
                }
            }
        })
        .await
    }

    async fn delete_keys_of(&mut self, user: &str) {
        self.shell.insist(&format!("etcdctl del --prefix /{user}/")).await;
        self.compact().await;
    }
}

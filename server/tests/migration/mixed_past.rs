//! Data dirs with a random past, each step of it by the official programs or by ours: all members must hold
//! the keys of a model, hash alike and raise no alarm.
//!
//! `cargo xtask mixed --only past` sets `OXETCD_CURRENT` (the directory of etcd 3.7), `OXETCD_PREVIOUS` (3.6,
//! which then completes downgrades), `OXETCD_SEED` and `OXETCD_PASTS`.

use crate::{
    harness::{
        ask::{self, ANSWER_LIMIT, within},
        cluster::{Cluster, program},
        network::Index,
        recovery::{BUMP, NO_RECONFIG_CHECK, etcdutl},
        verdict::ask_until,
    },
    recovery::bumped::CHECKS,
};
use fastrand::Rng;
use oxetcd_api::etcdserverpb::{
    DefragmentRequest, DeleteRangeRequest, DowngradeRequest, downgrade_request::DowngradeAction,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::env_number;
use std::{collections::BTreeMap, env, path::PathBuf};
use tonic::Status;

#[derive(Clone, Copy, Debug)]
enum Step {
    Restore,
    Bump,
    Force,
    Downgrade,
    Compact,
    Defragment,
}

struct Past {
    cluster: Cluster,
    rng: Rng,
    /// The official server and ours.
    programs: [PathBuf; 2],
    model: BTreeMap<String, Option<String>>,
}

/// Official members that start together wait for each other in the initial check until it times out.
fn flags(is_ours: bool) -> [&'static str; 4] {
    let gates = if is_ours { CHECKS[2] } else { "--feature-gates=CompactHashCheck=true" };
    [CHECKS[0], CHECKS[1], gates, NO_RECONFIG_CHECK]
}

fn server_in(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).map(|directory| PathBuf::from(directory).join("etcd"))
}

impl Past {
    fn set_program(&mut self, index: Index, server: PathBuf) {
        let member = self.cluster.member(index);
        member.flags = flags(server == program()).map(str::to_owned).into();
        member.program = server;
    }

    /// Draws the programs for the next starts and tool runs of these members. Two or more get both.
    fn draw_programs(&mut self, members: &[Index]) {
        let first = self.rng.usize(..2);
        for (at, index) in members.iter().enumerate() {
            self.set_program(*index, self.programs[(first + at) % 2].clone());
        }
    }

    /// Changes some keys. The last change is a put, so that the revision is not a compacted one.
    async fn write(&mut self) {
        let url = self.cluster.running_urls().remove(0);
        for left in (0..6).rev() {
            let key = format!("key{}", self.rng.usize(..5));
            let value =
                (left == 0 || self.rng.usize(..2) == 0).then(|| "v".repeat(1 + self.rng.usize(..6000)));
            let delete = || async {
                let request = DeleteRangeRequest { key: key.clone().into(), ..Default::default() };
                within(ANSWER_LIMIT, KvClient::new(ask::connect(&url).await?).delete_range(request)).await
            };
            match &value {
                Some(value) => self.cluster.put_everywhere(&key, value).await,
                None => drop(ask_until(delete).await),
            }
            self.model.insert(key, value);
        }
    }

    async fn take(&mut self, step: Step) {
        let all = self.cluster.indices();
        let one = all[self.rng.usize(..all.len())];
        match step {
            Step::Restore | Step::Bump => {
                let file = self.cluster.backup(one).await;
                // The two programs have different defaults, and all members need the same bump.
                let bump = if matches!(step, Step::Bump) { &BUMP[..] } else { &["--bump-revision=0"] };
                self.cluster.restore(&file, &all, bump);
                self.draw_programs(&all);
                self.cluster.start_together(&all).await;
            }
            Step::Force => {
                self.cluster.member(one).terminate().await;
                self.draw_programs(&[one]);
                self.cluster.force_new(one).await;
                for server in self.programs.clone() {
                    self.cluster.flags_of_new_members(&flags(server == program()));
                    self.cluster.add(&server).await;
                }
            }
            Step::Downgrade => self.downgrade(one).await,
            Step::Compact => self.cluster.compact_and_compare().await,
            Step::Defragment => {
                for url in self.cluster.running_urls() {
                    let mut member = ask::maintenance(&url).await.expect("connected");
                    member.defragment(DefragmentRequest {}).await.expect("defragmented");
                }
                self.cluster.member(one).terminate().await;
                etcdutl(
                    &self.programs[self.rng.usize(..2)],
                    &["defrag"],
                    &self.cluster.member(one).data_dir(),
                );
                self.draw_programs(&[one]);
                self.cluster.restart(one).await;
            }
        }
    }

    /// Lowers the cluster version, runs one member on the previous release if that is at hand, and cancels.
    async fn downgrade(&mut self, one: Index) {
        self.wait_for_version("3.7.0").await;
        self.request_downgrade(DowngradeAction::Enable).await;
        self.wait_for_version("3.6.0").await;
        let current = self.programs[self.rng.usize(..2)].clone();
        for server in server_in("OXETCD_PREVIOUS").into_iter().chain([current]) {
            self.cluster.member(one).terminate().await;
            self.set_program(one, server);
            self.cluster.restart(one).await;
            self.write().await;
        }
        self.request_downgrade(DowngradeAction::Cancel).await;
        self.wait_for_version("3.7.0").await;
    }

    async fn request_downgrade(&mut self, action: DowngradeAction) {
        let leader = self.cluster.leader().await;
        let mut member = ask::maintenance(&self.cluster.member(leader).url()).await.expect("connected");
        let request = DowngradeRequest { action: action.into(), version: "3.6".to_owned() };
        member.downgrade(request).await.expect("accepted");
    }

    async fn wait_for_version(&mut self, version: &str) {
        for url in self.cluster.running_urls() {
            ask_until(|| async {
                let found = ask::status(&url).await?.storage_version;
                if found == version { Ok(()) } else { Err(Status::unknown(format!("{url} is at {found}"))) }
            })
            .await;
        }
    }

    async fn check(&mut self) {
        for (key, value) in &self.model {
            self.cluster.assert_everywhere(key, value.as_deref()).await;
        }
        self.write().await;
        self.cluster.assert_equal_hashes().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn hashes_match_after_random_maintenance_external() {
    let programs = [server_in("OXETCD_CURRENT").expect("OXETCD_CURRENT names a folder"), program()];
    let first: u64 = env_number("OXETCD_SEED").unwrap_or(1);
    for seed in (first..).take(env_number("OXETCD_PASTS").unwrap_or(1)) {
        let mut rng = Rng::with_seed(seed);
        let founder = &programs[rng.usize(..2)];
        let cluster = Cluster::start_with(founder, 3, &flags(*founder == program())).await;
        let mut past = Past { cluster, rng, programs: programs.clone(), model: BTreeMap::new() };
        past.cluster.version_is_decided().await;
        past.check().await;
        use Step::{Bump, Compact, Defragment, Downgrade, Force, Restore};
        let mut steps = vec![Restore, Bump, Bump, Force, Downgrade, Compact, Compact, Defragment];
        while !steps.is_empty() {
            let step = steps.swap_remove(past.rng.usize(..steps.len()));
            eprintln!("seed {seed}: {step:?}");
            past.take(step).await;
            past.check().await;
        }
        past.take(Compact).await;
        past.check().await;
    }
}

//! One life of a cluster whose data exceed its containers. No event may take more memory than "Sizing" in
//! docs/operations.md predicts.
//!
//! The defaults are a short form. `cargo xtask soak container` sets the variables of [`Size`] for the long
//! one.

mod clients;
mod gauge;

use crate::harness::{
    cluster::{Cluster, program, require_ours},
    member::SNAPSHOTS_RECEIVED,
    network::Index,
};
use clients::{Clients, KEY_BYTES};
use futures::future::join_all;
use gauge::Gauge;
use oxetcd_testkit::{env_number, usage::write_calls};
use std::time::Duration;

/// What "Sizing" allows on top of its formula for the freed memory that the allocator keeps by default.
const RETAINED_MIB: u64 = 50;

struct Size {
    container_mib: u64,
    data_mib: u64,
    value_bytes: u64,
    backend: String,
}

impl Size {
    fn from_environment() -> Size {
        Size {
            container_mib: env_number("OXETCD_CONTAINER_MIB").unwrap_or(128),
            data_mib: env_number("OXETCD_DATA_MIB").unwrap_or(160),
            value_bytes: env_number("OXETCD_VALUE_BYTES").unwrap_or(50_000),
            backend: std::env::var("OXETCD_ENGINE").unwrap_or("bolt".to_owned()),
        }
    }

    /// The default in such a container.
    fn budget_mib(&self) -> u64 {
        self.container_mib / 4
    }

    fn keys(&self) -> u64 {
        (self.data_mib << 20) / self.value_bytes
    }

    /// The keys that are written again: as much as the container holds.
    fn updated_keys(&self) -> u64 {
        ((self.container_mib << 20) / self.value_bytes).min(self.keys())
    }

    /// The formula of "Sizing".
    fn predicted_mib(&self) -> u64 {
        let index_bytes = self.keys() * (KEY_BYTES + 100) + self.updated_keys() * 200;
        48 + self.budget_mib() * 5 / 2 + ((2 * index_bytes) >> 20)
    }
}

struct Life {
    size: Size,
    cluster: Cluster,
    gauge: Gauge,
}

impl Life {
    async fn start(size: Size, purge_delay_ms: Option<&str>) -> Life {
        let budget = format!("--memory-budget-bytes={}", size.budget_mib() << 20);
        let quota = format!("--quota-backend-bytes={}", (size.data_mib * 4 + 4096) << 20);
        // All members share one disk and few cores, which must not cause elections.
        let flags = [budget.as_str(), &quota, "--backend", &size.backend, "--election-timeout=5000"];
        let mut cluster = Cluster::planned_alone_with(3, &flags).await;
        if let Some(delay) = purge_delay_ms {
            cluster.set_env("MIMALLOC_PURGE_DELAY", delay);
        }
        cluster.launch_all().await;
        let gauge = Gauge::start();
        for index in cluster.others(&[]) {
            gauge.follow(cluster.member(index).process().pid());
        }
        Life { size, cluster, gauge }
    }

    fn clients(&mut self, index: Index) -> Clients {
        Clients { url: self.cluster.member(index).url(), value_bytes: self.size.value_bytes }
    }

    /// Starts a member, and waits for it as long as it keeps writing: a large snapshot takes minutes.
    async fn launch(&mut self, index: Index) {
        let member = self.cluster.member(index);
        member.launch();
        let pid = member.process().pid();
        self.gauge.follow(pid);
        loop {
            let writes = write_calls(pid).unwrap();
            if tokio::time::timeout(Duration::from_secs(30), member.ready()).await.is_ok() {
                return;
            }
            // Heartbeats alone cause a few hundred write calls.
            if write_calls(pid).unwrap() < writes + 2000 {
                return member.ready().await;
            }
        }
    }

    async fn fill_and_read(&mut self, clients: &Clients) {
        clients.write(0..self.size.keys()).await;
        self.gauge.end_phase("fill");
        clients.list(self.size.keys()).await;
        self.gauge.end_phase("list");
        let resume_at = clients.revision().await + 1;
        clients.write(0..self.size.updated_keys()).await;
        join_all((0..3).map(|_| clients.watch(resume_at, self.size.updated_keys()))).await;
        self.gauge.end_phase("update, and resume watches");
        clients.compact().await;
        self.gauge.end_phase("compact");
    }

    async fn disturb(&mut self, follower: Index, clients: &Clients) {
        // There were fewer entries than `--snapshot-count`.
        self.cluster.member(follower).logs("saved snapshot", 1).await;
        self.cluster.member(follower).terminate().await;
        self.launch(follower).await;
        self.gauge.end_phase("restart after a stop");
        clients.write(0..self.size.updated_keys() / 8).await;
        self.cluster.kill(follower);
        clients.write_during(self.launch(follower)).await;
        self.gauge.end_phase("restart after a kill");
        self.cluster.member(follower).pause();
        clients.write(0..self.size.updated_keys()).await;
        self.cluster.member(follower).resume();
        clients.write_during(self.clients(follower).revision()).await;
        self.gauge.end_phase("stall a follower");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn every_event_stays_within_the_predicted_memory() {
    let size = Size::from_environment();
    check_every_event(size.predicted_mib() + RETAINED_MIB, size, None).await;
}

/// "Sizing" advises this delay for a small container.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_short_purge_delay_needs_no_room_for_freed_memory() {
    let size = Size::from_environment();
    check_every_event(size.predicted_mib(), size, Some("100")).await;
}

async fn check_every_event(limit_mib: u64, size: Size, purge_delay_ms: Option<&str>) {
    if !require_ours() {
        return;
    }
    let mut life = Life::start(size, purge_delay_ms).await;
    println!("{}: {} keys, {limit_mib} MiB predicted", life.size.backend, life.size.keys());
    let leader = life.cluster.leader().await;
    let clients = life.clients(leader);
    life.fill_and_read(&clients).await;
    life.disturb(life.cluster.others(&[leader])[0], &clients).await;

    let new = life.cluster.register(&program(), true).await;
    clients.write_during(life.launch(new)).await;
    life.cluster.promote(new).await;
    assert_eq!(life.cluster.member(new).metric(SNAPSHOTS_RECEIVED, ""), 1.0);
    life.gauge.end_phase("add a member");
    clients.write_during(clients.defragment()).await;
    life.gauge.end_phase("defragment");
    assert!(clients.write_during(clients.save_snapshot()).await > life.size.keys() * life.size.value_bytes);
    life.gauge.end_phase("save a snapshot");

    let revision = clients.revision().await;
    let hash = clients.hash(revision).await;
    for index in life.cluster.others(&[leader]) {
        assert_eq!(life.clients(index).hash(revision).await, hash);
    }
    life.gauge.end_phase("compare hashes");
    life.gauge.assert_within(limit_mib);
}

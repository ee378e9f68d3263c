//! Findings about performance.

use super::{Doctor, restart_with};
use crate::harness::{
    ask,
    cluster::{Cluster, require_ours},
    verdict::ask_until,
};
use oxetcd_testkit::{
    Process, Signal, beside, free_address,
    http::http,
    relay::{Connection, Pipe, Relay},
};
use std::{process::Command, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

/// Starts three members, and returns the address that controls the failpoints of member 0.
async fn with_failpoints() -> (Cluster, String) {
    let mut cluster = Cluster::planned(3).await;
    let control = free_address().to_string();
    cluster.member(0).env = vec![("GOFAIL_HTTP", control.clone())];
    cluster.start_together(&[0, 1, 2]).await;
    (cluster, control)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_that_does_not_apply() {
    if !require_ours() {
        return;
    }
    let (mut cluster, control) = with_failpoints().await;
    let url = cluster.member(1).url();
    http(&control, "PUT", "/beforeApplyOneEntryNormal", r#"sleep("1h")"#);
    ask_until(|| ask::put(&url, "key", "value")).await;
    Doctor::at(&url).finds(&["member-behind"]).await.assert_shows("member-behind", "warning", "m0 lacks ");
    restart_with(&mut cluster, 0, &[]).await;
    Doctor::at(&url).finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_slow_disk() {
    if !require_ours() {
        return;
    }
    let (mut cluster, control) = with_failpoints().await;
    cluster.move_leader(0).await;
    let doctor = Doctor::at(&cluster.member(1).url()).minding(&["slow-disk"]);
    let load = cluster.load();
    http(&control, "PUT", "/walBeforeSync", "sleep(100)");
    let report = doctor.awaiting("syncs of m0 ").finds(&["slow-disk"]).await;
    report.assert_shows("slow-disk", "warning", "syncs of m0 ");
    // On a starved machine another member may lead by now, or all disks may be slow.
    if report.lines("slow-disk", "remedy").contains("move-leader") {
        report.paste("slow-disk").await;
        cluster.leader_among(&[1, 2]).await;
    }
    http(&control, "DELETE", "/walBeforeSync", "");
    doctor.finds(&[]).await;
    load.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn disks_that_hang() {
    if !require_ours() {
        return;
    }
    // A lone member needs no peer for a read.
    for (size, evidence) in [(1, "has pending writes"), (3, "served no linearizable read")] {
        let mut cluster = Cluster::planned(size).await;
        let all = cluster.indices();
        let controls = [0; 3].map(|_| free_address().to_string());
        for &index in &all {
            cluster.member(index).env = vec![("GOFAIL_HTTP", controls[index].clone())];
        }
        cluster.start_together(&all).await;
        cluster.put_everywhere("key", "value").await;
        for control in &controls[..size] {
            http(control, "PUT", "/walBeforeSync", r#"sleep("1h")"#);
        }
        let urls = cluster.running_urls();
        let doctor = Doctor::at(&urls.join(","));
        let writer = tokio::spawn(async move {
            loop {
                futures::future::join_all(urls.iter().map(|url| ask::put(url, "key", "value"))).await;
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        });
        // Some members may have begun an election, or synced one entry more.
        let hung = doctor.ignoring(&["no-leader", "member-behind", "fragile-quorum", "broken-link"]);
        let report = hung.awaiting(evidence).finds(&["member-stuck"]).await;
        report.assert_shows("member-stuck", "critical", evidence);
        writer.abort();
        cluster.crash_and_restart_all().await;
        doctor.finds(&[]).await;
    }
}

/// Forwards a connection, with `delay` in each direction.
async fn delay_connection(connection: Connection, delay: watch::Receiver<Duration>) {
    let Ok((requests, responses)) = connection.dial().await else { return };
    tokio::join!(delay_pipe(requests, &delay), delay_pipe(responses, &delay));
}

/// Delivers bytes `delay` after their arrival. Reading continues meanwhile, so delays do not add up.
async fn delay_pipe(Pipe { mut from, mut to }: Pipe, delay: &watch::Receiver<Duration>) {
    let (sender, mut queue) = mpsc::unbounded_channel();
    let receive = async move {
        let mut bytes = Vec::new();
        while let Ok(1..) = from.read_buf(&mut bytes).await {
            let _ = sender.send((Instant::now() + *delay.borrow(), std::mem::take(&mut bytes)));
            bytes.reserve(4096);
        }
    };
    let deliver = async move {
        while let Some((due, bytes)) = queue.recv().await {
            sleep_until(due).await;
            let _ = to.write_all(&bytes).await;
        }
    };
    tokio::join!(receive, deliver);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_slow_network() {
    let mut cluster = Cluster::planned(2).await;
    let delay = watch::Sender::new(Duration::from_millis(110));
    let mut initial = Vec::new();
    let mut relays = Vec::new();
    for index in [0, 1] {
        let delay = delay.subscribe();
        let relay = Relay::start(move |connection| delay_connection(connection, delay.clone()));
        let peer = free_address();
        relay.set_target(peer);
        let url = format!("http://{}", relay.address());
        cluster.member(index).flags =
            vec![format!("--listen-peer-urls=http://{peer}"), format!("--initial-advertise-peer-urls={url}")];
        initial.push(format!("m{index}={url}"));
        relays.push(relay);
    }
    for index in [0, 1] {
        cluster.member(index).initial.0 = initial.join(",");
    }
    cluster.start_together(&[0, 1]).await;
    // Each member measures once in this time.
    let doctor = Doctor::at(&cluster.member(0).url()).with(&["--sample-time=4.5s"]).minding(&["slow-peer"]);
    let report = doctor.finds(&["even-voters", "slow-peer"]).await;
    report.assert_shows("slow-peer", "warning", "between m0 and m1");
    delay.send_replace(Duration::ZERO);
    doctor.finds(&["even-voters"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn frequent_elections() {
    let mut cluster = Cluster::start(3).await;
    let doctor = Doctor::at(&cluster.member(0).url()).minding(&["frequent-elections"]);
    for index in [0, 1, 2, 0, 1, 2] {
        cluster.move_leader(index).await;
    }
    doctor.finds(&["frequent-elections"]).await.assert_shows("frequent-elections", "warning", "seen by m");
    for index in [0, 1, 2] {
        cluster.member(index).terminate().await;
        cluster.member(index).flags = vec!["--election-timeout=5000".into()];
        cluster.restart(index).await;
    }
    doctor.finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_watcher_that_does_not_read() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(1).await;
    let url = cluster.member(0).url();
    let value = "v".repeat(1_000_000);
    let mut command = Command::new(beside("oxetcd-cli", "etcdctl"));
    command.args(["watch", "key", "--endpoints", &url]);
    let watcher = Process::spawn(command);
    let member = cluster.member(0);
    let is_watching = || (member.metric("etcd_debugging_mvcc_watcher_total", "") > 0.0).then_some(());
    watcher.wait_until_async(is_watching).await.unwrap();
    watcher.signal(Signal::STOP);
    for _ in 0..200 {
        if cluster.member(0).metric("etcd_debugging_mvcc_slow_watcher_total", "") == 0.0 {
            ask_until(|| ask::put(&url, "key", &value)).await;
        }
    }
    Doctor::at(&url).finds(&["slow-watchers"]).await.assert_shows("slow-watchers", "warning", "m0");
    watcher.kill();
    Doctor::at(&url).after(&["slow-watchers"]).finds(&[]).await;
}

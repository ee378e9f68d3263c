//! `cargo xtask bench-large`: the events of a member's life on a large store. The servers take turns on one data directory, and each
//! start finds it out of the page cache.

use super::page::table::{Figure, Table};
use crate::{
    build,
    dial::connect,
    official,
    process::{Addresses, Plan, Server},
};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, MemberAddRequest, MemberRemoveRequest, PutRequest, RangeRequest,
};
use oxetcd_grpc::etcdserverpb::{cluster_client::ClusterClient, kv_client::KvClient};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::time::timeout;
use tonic::transport::Channel;

const POLL: Duration = Duration::from_millis(20);
/// Ends a wait for a server to start, become idle or stop.
const LIMIT: Duration = Duration::from_secs(30 * 60);
const PUTS_IN_FLIGHT: usize = 128;

#[derive(Args)]
pub(crate) struct Options {
    /// Our server; by default it is built for release.
    #[arg(long)]
    ours: Option<PathBuf>,
    /// Gigabytes of 20 KB values, written once. The temporary directory needs twice as much, and 2 GB.
    #[arg(long, default_value_t = 10.0)]
    fresh: f64,
    /// Gigabytes of 2 KB values, followed by three rounds of random updates and compaction. It needs six times as much.
    #[arg(long, default_value_t = 2.0)]
    aged: f64,
}

/// A data directory, and the program whose turn it is.
struct Store<'a> {
    program: &'a Path,
    dir: &'a Path,
    at: Addresses,
    value: Bytes,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let ours = options.ours.clone().map_or_else(|| build::release().map(|dir| dir.join("etcd")), Ok)?;
    let theirs = official::release(official::CURRENT)?.join("etcd");
    let mut table =
        Table::new("Store and event", vec![format!("etcd {}", official::CURRENT), "oxetcd".to_owned()]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    for (shape, gigabytes, value_bytes, rounds) in
        [("Fresh", options.fresh, 20_000, 0), ("Aged", options.aged, 2_000, 3)]
    {
        let keys = (gigabytes * 1e9) as usize / value_bytes;
        if keys == 0 {
            continue;
        }
        let dir = tempfile::tempdir()?;
        let value = std::iter::repeat_with(|| fastrand::u8(..)).take(value_bytes).collect();
        let mut store = Store { program: &ours, dir: dir.path(), at: Addresses::free(), value };
        runtime.block_on(store.fill(keys, rounds))?;
        let gib = dir.path().join("first/member/snap/db").metadata()?.len() as f64 / f64::from(1 << 30);
        for (column, program) in [&theirs, &ours].into_iter().enumerate() {
            store.program = program;
            runtime.block_on(store.live(keys, &mut |event, began| {
                let seconds = began.elapsed().as_secs_f64();
                eprintln!("{shape}, {}: {event}: {seconds:.2} s", program.display());
                table.add(&format!("{shape}, {gib:.1} GiB: {event}"), Figure::Seconds, column, seconds);
            }))?;
        }
    }
    print!("{table}");
    Ok(())
}

impl Store<'_> {
    async fn fill(&self, keys: usize, rounds: usize) -> Result<()> {
        let server = self.start(None).await?;
        self.put(0..keys).await?;
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..rounds {
            self.put((0..keys / 3).map(|_| random.usize(..keys))).await?;
            self.compact().await?;
        }
        stop(server).await
    }

    async fn live(&self, keys: usize, record: &mut dyn FnMut(&str, Instant)) -> Result<()> {
        // Taking over from the other program is not measured.
        stop(self.start(None).await?).await?;
        let began = cold(self.dir)?;
        let mut first = self.start(None).await?;
        record("start", began);
        self.put((0..1000).map(|_| fastrand::usize(..keys))).await?;
        first.kill();
        let began = cold(self.dir)?;
        let first = self.start(None).await?;
        record("start after kill -9", began);
        timeout(LIMIT, wait_until_idle(&first)).await.context("the member does not become idle")??;
        record("start after kill -9, until idle", began);
        let began = Instant::now();
        self.compact().await?;
        record("compaction of 1,000 records", began);

        let at = Addresses::free();
        let mut cluster = ClusterClient::new(channel(self.at).await?);
        let learner = MemberAddRequest { peer_ur_ls: vec![format!("http://{}", at.peer)], is_learner: true };
        let id = cluster.member_add(learner).await?.into_inner().member.context("no member was added")?.id;
        let began = Instant::now();
        let second = self.start(Some(at)).await?;
        record("new member", began);
        stop(second).await?;
        let began = cold(&self.dir.join("second"))?;
        let mut second = self.start(Some(at)).await?;
        record("restart of a new member", began);
        second.kill();
        cluster.member_remove(MemberRemoveRequest { id }).await?;
        drop(cluster);
        stop(first).await?;
        Ok(fs::remove_dir_all(self.dir.join("second"))?)
    }

    /// Starts the first member or a second one, and waits until it serves.
    async fn start(&self, second: Option<Addresses>) -> Result<Server> {
        let mut members = format!("first=http://{}", self.at.peer);
        let mut extra = vec![format!("--quota-backend-bytes={}", 1u64 << 40)];
        if let Some(at) = second {
            members = format!("{members},second=http://{}", at.peer);
            extra.push("--initial-cluster-state=existing".to_owned());
        }
        let (name, at) = second.map_or(("first", self.at), |at| ("second", at));
        let server =
            Server::spawn(&Plan { program: self.program, name, dir: self.dir, extra: &extra }, at, &members)?;
        // A learner serves only serializable reads.
        let request =
            RangeRequest { key: "any".into(), serializable: second.is_some(), ..Default::default() };
        let read = async || anyhow::Ok(KvClient::new(channel(at).await?).range(request.clone()).await?);
        let serving = async {
            while read().await.is_err() && server.ended().is_none() {
                tokio::time::sleep(POLL).await;
            }
        };
        let waited = timeout(LIMIT, serving).await;
        ensure!(waited.is_ok(), "the {name} member does not serve: {}", server.log_tail());
        ensure!(server.ended().is_none(), "the {name} member has ended: {}", server.log_tail());
        Ok(server)
    }

    async fn put(&self, keys: impl Iterator<Item = usize>) -> Result<()> {
        let client = KvClient::new(channel(self.at).await?);
        let put = async |key: usize| {
            let request = PutRequest {
                key: format!("{key:032}").into(),
                value: self.value.clone(),
                ..Default::default()
            };
            client.clone().put(request).await.map(drop)
        };
        Ok(stream::iter(keys).map(Ok).try_for_each_concurrent(PUTS_IN_FLIGHT, put).await?)
    }

    async fn compact(&self) -> Result<()> {
        let mut client = KvClient::new(channel(self.at).await?);
        let read = client.range(RangeRequest { key: "any".into(), ..Default::default() }).await?.into_inner();
        client
            .compact(CompactionRequest {
                revision: read.header.context("no header")?.revision,
                physical: true,
            })
            .await?;
        Ok(())
    }
}

async fn channel(at: Addresses) -> Result<Channel> {
    connect(&format!("http://{}", at.client)).await
}

async fn stop(mut server: Server) -> Result<()> {
    server.terminate();
    let began = Instant::now();
    while server.ended().is_none() {
        ensure!(began.elapsed() < LIMIT, "the member does not stop: {}", server.log_tail());
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Waits for a second in which the server uses less than 3% of a core.
async fn wait_until_idle(server: &Server) -> Result<()> {
    loop {
        let before_us = crate::process::cpu_us(server.pid())?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        if crate::process::cpu_us(server.pid())? - before_us < 30_000 {
            return Ok(());
        }
    }
}

/// Evicts the files below `path` from the page cache, and returns the time.
fn cold(path: &Path) -> Result<Instant> {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| cold(&entry?.path()).map(drop))?;
    } else {
        let file = File::open(path)?;
        file.sync_all()?;
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
    }
    Ok(Instant::now())
}

//! `cargo xtask bench large`: times restarts, a compaction and a new member on a large store. The servers
//! take turns on one data directory, and each start finds it out of the page cache.

use super::{Figure, Table, data};
use crate::{
    build,
    dial::connect,
    official,
    target::{LARGE_STORE_TIMEOUT, Source, runtime},
};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use futures::{StreamExt, TryStreamExt, stream};
use oxetcd_api::etcdserverpb::{MemberAddRequest, MemberRemoveRequest, PutRequest, RangeRequest};
use oxetcd_grpc::etcdserverpb::{cluster_client::ClusterClient, kv_client::KvClient};
use oxetcd_testkit::{Member, Signal, initial_cluster, usage};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::time::timeout;

const POLL: Duration = Duration::from_millis(20);
const PUTS_IN_FLIGHT: usize = 128;

#[derive(Args)]
pub(crate) struct Options {
    /// Our server; by default it is built for release.
    #[arg(long)]
    ours: Option<PathBuf>,
    /// Gigabytes of 20 KB values, written once. The temporary directory needs twice as much, and 2 GB.
    #[arg(long, default_value_t = 10.0)]
    fresh: f64,
    /// Gigabytes of 2 KB values, followed by three rounds of random updates and compaction. It needs six
    /// times as much.
    #[arg(long, default_value_t = 2.0)]
    aged: f64,
}

/// A member whose program changes with each turn.
struct Store<'a> {
    first: Member,
    dir: &'a Path,
    value: Bytes,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let ours = build::server_or(&options.ours, build::release)?;
    let sources = [Source::official(official::CURRENT)?, Source::program("oxetcd", &ours)];
    let mut table = Table::of("Store and event", &sources);
    let runtime = runtime()?;
    for (shape, gigabytes, value_bytes, rounds) in
        [("Fresh", options.fresh, 20_000, 0), ("Aged", options.aged, 2_000, 3)]
    {
        let keys = (gigabytes * 1e9) as usize / value_bytes;
        if keys == 0 {
            continue;
        }
        let dir = tempfile::tempdir()?;
        let value = std::iter::repeat_with(|| fastrand::u8(..)).take(value_bytes).collect();
        let mut first = member(&ours, "first", dir.path());
        first.initial.0 = initial_cluster([&first]);
        let mut store = Store { first, dir: dir.path(), value };
        runtime.block_on(store.fill(keys, rounds))?;
        let gib = dir.path().join("first/member/snap/db").metadata()?.len() as f64 / f64::from(1 << 30);
        for (column, source) in sources.iter().enumerate() {
            store.first.program.clone_from(&source.program);
            runtime.block_on(store.measure(keys, &mut |event, began| {
                let seconds = began.elapsed().as_secs_f64();
                eprintln!("{shape}, {}: {event}: {seconds:.2} s", source.name);
                table.add(&format!("{shape}, {gib:.1} GiB: {event}"), Figure::Seconds, column, seconds);
            }))?;
        }
    }
    print!("{table}");
    Ok(())
}

impl Store<'_> {
    async fn fill(&mut self, keys: usize, rounds: usize) -> Result<()> {
        start(&mut self.first).await?;
        self.put(0..keys).await?;
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..rounds {
            self.put((0..keys / 3).map(|_| random.usize(..keys))).await?;
            data::compact(connect(&self.first.url()).await?).await?;
        }
        stop(&self.first).await
    }

    async fn measure(&mut self, keys: usize, record: &mut dyn FnMut(&str, Instant)) -> Result<()> {
        // Taking over from the other program is not measured.
        start(&mut self.first).await?;
        stop(&self.first).await?;
        let began = cold(self.dir)?;
        start(&mut self.first).await?;
        record("start", began);
        self.put((0..1000).map(|_| fastrand::usize(..keys))).await?;
        self.first.process().kill();
        let began = cold(self.dir)?;
        start(&mut self.first).await?;
        record("start after kill -9", began);
        timeout(LARGE_STORE_TIMEOUT, wait_until_idle(&self.first))
            .await
            .context("the member does not become idle")??;
        record("start after kill -9, until idle", began);
        let began = Instant::now();
        data::compact(connect(&self.first.url()).await?).await?;
        record("compaction of 1,000 records", began);

        let mut second = member(&self.first.program, "second", self.dir);
        second.initial = (initial_cluster([&self.first, &second]), "existing");
        let mut cluster = ClusterClient::new(connect(&self.first.url()).await?);
        let learner = MemberAddRequest { peer_ur_ls: vec![second.peer_url()], is_learner: true };
        let id = cluster.member_add(learner).await?.into_inner().member.context("no member was added")?.id;
        let began = Instant::now();
        start(&mut second).await?;
        record("new member", began);
        stop(&second).await?;
        let began = cold(&self.dir.join("second"))?;
        start(&mut second).await?;
        record("restart of a new member", began);
        second.process().kill();
        cluster.member_remove(MemberRemoveRequest { id }).await?;
        drop(cluster);
        stop(&self.first).await?;
        Ok(fs::remove_dir_all(self.dir.join("second"))?)
    }

    async fn put(&self, keys: impl Iterator<Item = usize>) -> Result<()> {
        let client = KvClient::new(connect(&self.first.url()).await?);
        let put = async |key: usize| {
            let request = PutRequest::new(format!("{key:032}"), self.value.clone());
            client.clone().put(request).await.map(drop)
        };
        Ok(stream::iter(keys).map(Ok).try_for_each_concurrent(PUTS_IN_FLIGHT, put).await?)
    }
}

fn member(program: &Path, name: &str, dir: &Path) -> Member {
    let mut member = Member::new(program, name, dir).quiet();
    member.timeout = LARGE_STORE_TIMEOUT;
    member.with_flags([format!("--quota-backend-bytes={}", 1u64 << 40)])
}

/// Starts a member, and waits until it serves a read.
async fn start(member: &mut Member) -> Result<()> {
    member.spawn()?;
    // A learner serves only serializable reads.
    let request =
        RangeRequest { key: "any".into(), serializable: member.name == "second", ..Default::default() };
    let read =
        async || anyhow::Ok(KvClient::new(connect(&member.url()).await?).range(request.clone()).await?);
    let serving = async {
        while read().await.is_err() && member.is_running() {
            tokio::time::sleep(POLL).await;
        }
    };
    let serves = timeout(LARGE_STORE_TIMEOUT, serving).await.is_ok() && member.is_running();
    ensure!(serves, "the {} member does not serve: {}", member.name, member.process().log_tail());
    Ok(())
}

async fn stop(member: &Member) -> Result<()> {
    let process = member.process();
    process.signal(Signal::TERM);
    process.wait_until_async(|| process.status().map(drop)).await.context("the member does not stop")
}

/// Waits for a second in which the server uses less than 3% of a core.
async fn wait_until_idle(server: &Member) -> Result<()> {
    loop {
        let before = usage::cpu_time(server.process().pid())?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        if usage::cpu_time(server.process().pid())? - before < Duration::from_millis(30) {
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

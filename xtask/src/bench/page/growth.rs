//! `cargo xtask bench --scale`: whether time and memory grow faster than the work.

use super::table::{Figure, Table, number};
use crate::{
    bench::Options,
    target::{Source, Target},
};
use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use oxetcd_api::etcdserverpb::{
    LeaseGrantRequest, PutRequest, TxnRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::Instant;

#[derive(Clone, Copy, Debug)]
enum Size {
    Keys,
    Leases,
    Watchers,
    Connections,
}

const USUAL: [(Size, usize); 4] =
    [(Size::Keys, 1_000_000), (Size::Leases, 100_000), (Size::Watchers, 10_000), (Size::Connections, 1_000)];
const FACTORS: [usize; 2] = [1, 10];
const PUTS_PER_TXN: usize = 100;
const WATCHERS_PER_STREAM: usize = 1000;

pub(crate) fn print(sources: &[Source], options: &Options) -> Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    let columns: Vec<_> = sources.iter().flat_map(|source| FACTORS.map(|factor| (source, factor))).collect();
    let mut table = Table::new(
        "Load",
        columns.iter().map(|(source, factor)| format!("{} {factor}x", source.name)).collect(),
    );
    for (size, usual) in USUAL {
        for (column, (source, factor)) in columns.iter().enumerate() {
            let load = format!("{size:?} (1x: {})", number(usual as f64));
            let mut record = |figure, value| {
                eprintln!("{} {factor}x {load}: {}", source.name, number(value));
                table.add(&load, figure, column, value);
            };
            let mut target = Target::open(source, options.dir.as_deref())?;
            let (runtime, began) =
                (tokio::runtime::Builder::new_current_thread().enable_all().build()?, Instant::now());
            runtime
                .block_on(grow(&target, size, usual * factor))
                .with_context(|| format!("{load}{}", target.log_tail()))?;
            record(Figure::Seconds, began.elapsed().as_secs_f64());
            record(Figure::Memory, target.peak_rss_kib()?.context("no process to measure")? as f64 / 1024.0);
            if matches!(size, Size::Keys | Size::Leases) {
                record(Figure::UntilHealthy, target.restart()?.as_secs_f64());
            }
        }
    }
    print!("{table}");
    Ok(())
}

fn key(number: usize) -> String {
    format!("key/{number:010}")
}

async fn grow(target: &Target, size: Size, count: usize) -> Result<()> {
    match size {
        Size::Keys => fill(target, count).await,
        Size::Leases => {
            let client = LeaseClient::new(target.connect().await?);
            let grant = async |_| client.clone().lease_grant(LeaseGrantRequest::new(3600)).await.map(drop);
            Ok(stream::iter(0..count).map(grant).buffer_unordered(500).try_collect().await?)
        }
        Size::Watchers => watch(target, count).await,
        Size::Connections => {
            let open = async |number| {
                let mut client = KvClient::new(target.connect().await?);
                client.put(PutRequest::new(key(number), "")).await?;
                anyhow::Ok(client)
            };
            stream::iter(0..count).map(open).buffer_unordered(100).try_collect::<Vec<_>>().await.map(drop)
        }
    }
}

async fn fill(target: &Target, keys: usize) -> Result<()> {
    let client = KvClient::new(target.connect().await?);
    let write = async |first| {
        let puts = (first..first + PUTS_PER_TXN).map(|number| PutRequest::new(key(number), &[b'v'; 256][..]));
        client.clone().txn(puts.fold(TxnRequest::default(), TxnRequest::and_then)).await.map(drop)
    };
    Ok(stream::iter((0..keys).step_by(PUTS_PER_TXN)).map(write).buffer_unordered(16).try_collect().await?)
}

/// Creates a watcher for each of `count` keys, and waits until each has had an event.
async fn watch(target: &Target, count: usize) -> Result<()> {
    let open = async |first: usize| {
        let create = |number| WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest::key(key(number)))),
        };
        let requests = stream::iter(first..first + WATCHERS_PER_STREAM).map(create).chain(stream::pending());
        let mut responses = WatchClient::new(target.connect().await?).watch(requests).await?.into_inner();
        for _ in 0..WATCHERS_PER_STREAM {
            responses
                .message()
                .await?
                .filter(|response| response.created)
                .context("a watcher was not created")?;
        }
        anyhow::Ok(responses)
    };
    let streams = try_join_all((0..count).step_by(WATCHERS_PER_STREAM).map(open)).await?;
    let events = streams.into_iter().map(async |mut responses| {
        for _ in 0..WATCHERS_PER_STREAM {
            responses
                .message()
                .await?
                .filter(|response| response.events.len() == 1)
                .context("an event is missing")?;
        }
        anyhow::Ok(())
    });
    tokio::try_join!(fill(target, count), try_join_all(events)).map(drop)
}

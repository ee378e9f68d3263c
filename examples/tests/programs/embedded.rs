//! A member inside one's own program, on one's own engine.

use crate::Outcome;
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest};
use oxetcd_client::Client;
use oxetcd_examples::redb_engine::RedbFactory;
use oxetcd_server::{
    DataError, Error, FatalError, Member,
    config::{Config, ConfigError},
};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::net::TcpListener;

fn config(dir: &Path) -> Result<Config, ConfigError> {
    Config::parse_flags([
        &format!("--data-dir={}", dir.display()),
        "--listen-client-urls=http://127.0.0.1:0",
        "--advertise-client-urls=http://127.0.0.1:0",
        "--listen-peer-urls=http://127.0.0.1:0",
        "--initial-advertise-peer-urls=http://127.0.0.1:0",
        "--initial-cluster=default=http://127.0.0.1:0",
    ])
}

async fn connect(member: &Member) -> Outcome<Client> {
    Ok(Client::connect(oxetcd_client::Config::new([member.addresses().client[0].to_string()])).await?)
}

#[track_caller]
fn assert_closed(dir: &Path) {
    let files = fs::read_dir("/proc/self/fd").unwrap().flatten().flat_map(|fd| fs::read_link(fd.path()));
    let dir = dir.canonicalize().unwrap();
    assert_eq!(files.filter(|file| file.starts_with(&dir)).collect::<Vec<_>>(), Vec::<PathBuf>::new());
}

/// Stops and drops members of one data dir in turn, each while a client is watching.
async fn restart(dir: &Path, start: impl AsyncFn(Config) -> Result<Member, Error>) -> Outcome {
    for round in 1..=12 {
        let member = start(config(dir)?).await?;
        let client = connect(&member).await?;
        let watch =
            client.watch(WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::key("starts") });
        watch.created().await?;
        client.put(PutRequest::new("starts", "")).await?;
        assert_eq!(client.range(RangeRequest::key("starts")).await?.kvs[0].version, round);
        match round % 2 {
            0 => member.shutdown().await?,
            _ => drop(member),
        }
        assert_closed(dir);
    }
    Ok(())
}

#[tokio::test]
async fn stopped_member_closes_its_files() -> Outcome {
    restart(tempfile::tempdir()?.path(), Member::launch).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_runs_on_redb() -> Outcome {
    let dir = tempfile::tempdir()?;
    restart(dir.path(), async |config| Member::launch_with(config, Arc::new(RedbFactory)).await).await?;
    assert!(dir.path().join("member/snap/redb/data.redb").exists());
    Ok(())
}

#[tokio::test]
async fn a_snapshot_that_is_not_read_keeps_no_file_open() -> Outcome {
    let dir = tempfile::tempdir()?;
    let member = Member::launch(config(dir.path())?).await?;
    let client = connect(&member).await?;
    for _ in 0..12 {
        client.put(PutRequest::new("large", vec![1; 1 << 20])).await?;
    }
    let mut snapshot = client.snapshot().await?;
    snapshot.next().await?;
    drop(member);
    assert_closed(dir.path());
    Ok(())
}

#[tokio::test]
async fn cancelled_start_closes_its_files() -> Outcome {
    let dir = tempfile::tempdir()?;
    let silent = TcpListener::bind("127.0.0.1:0").await?;
    let mut config = config(dir.path())?;
    config.cluster.initial += &format!(",silent=http://{}", silent.local_addr()?);
    let booted = async {
        while !dir.path().join("member/wal").exists() {
            silent.accept().await.unwrap();
        }
    };
    tokio::select! {
        started = Member::launch(config) => panic!("a start without a quorum ended: {:?}", started.err()),
        () = booted => {}
    }
    assert_closed(dir.path());
    Ok(())
}

#[tokio::test]
async fn a_failed_start_names_its_cause_by_type() -> Outcome {
    let dir = tempfile::tempdir()?;
    let member = Member::launch(config(dir.path())?).await?;
    let error = Member::launch(config(dir.path())?).await.err();
    assert!(matches!(error, Some(Error::Node(FatalError::Data(DataError::InUse { .. })))), "{error:?}");
    Ok(member.shutdown().await?)
}

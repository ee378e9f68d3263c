//! Which engine a data dir gets, and moving its data to another one.

use crate::{
    state::{connect, read, snap, state_of, write},
    support::{Server, engines, http, http_get},
};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, DeleteOptions};
use oxetcd_datadir::convert_engine;
use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

const FLAGS: [&str; 2] = ["--snapshot-count", "10"];

fn expect_engine(server: &Server, engine: &str) {
    let line = format!("oxetcd_engine_info{{engine=\"{engine}\"}} 1");
    assert!(http_get(server.endpoint(), "/metrics").1.contains(&line), "it does not run on {engine}");
}

fn convert_to(dir: &Path, engine: &str) -> Result<&'static str, String> {
    convert_engine(dir, engine, Duration::from_millis(200), &mut |done, total| assert!(done <= total))
        .map(|converted| converted.source)
        .map_err(|error| error.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_new_member_keeps_its_data_in_etcds_file_under_bbolts_lock() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), &FLAGS);
    expect_engine(&server, "bolt");
    write(&connect(&server.url()).await, "first").await;
    server.wait_for_log("saved snapshot");
    let open = || oxetcd_storage_bolt::Reader::open(snap(dir.path()).join("db"));
    assert!(matches!(open(), Err(oxetcd_storage_bolt::Error::InUse)));
    server.kill();
    assert!(open().and_then(|file| file.check()).expect("a sound file").records > 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn conversion_between_all_engines_keeps_data() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut server = Server::start(dir.path(), &FLAGS);
    let mut source = "bolt";
    let there = engines().into_iter().skip(1);
    let back = engines().into_iter().rev();
    for (round, target) in there.chain(["bolt"]).chain(back).enumerate().filter(|_| engines().len() > 1) {
        let channel = connect(&server.url()).await;
        assert_eq!(http(server.endpoint(), "PUT", &format!("/v2/keys/{round}?value=v"), "").status, 201);
        write(&channel, &format!("round{round}")).await;
        let before = (read(&channel).await, http_get(server.endpoint(), "/v2/keys/?sorted=true"));
        let refusal = convert_to(dir.path(), target).expect_err("the member runs");
        assert!(refusal.contains("in use"), "{refusal}");
        server.kill();
        assert_eq!(convert_to(dir.path(), target), Ok(source));
        server = Server::start(dir.path(), &FLAGS);
        expect_engine(&server, target);
        assert_eq!((state_of(&server).await, http_get(server.endpoint(), "/v2/keys/?sorted=true")), before);
        source = target;
    }
}

#[test]
#[cfg(feature = "lmdb")]
fn engine_mismatch_is_refused_with_convert_hint() {
    let dir = tempfile::tempdir().expect("a folder");
    Server::start(dir.path(), &["--backend", "lmdb"]).terminate();
    let refusal = Server::try_start(dir.path(), &["--backend", "bolt"]).err().expect("it does not start");
    assert!(refusal.output.contains("etcdutl convert"), "{}", refusal.output);
    for wrong in ["memory", "auto", "clay"] {
        assert!(convert_to(dir.path(), wrong).is_err_and(|error| error.contains("lmdb, sled")), "{wrong}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn nospace_ends_after_delete_compact_defrag_and_disarm() -> Result<(), Box<dyn std::error::Error>> {
    let mut rng = fastrand::Rng::with_seed(1);
    for engine in engines() {
        let dir = tempfile::tempdir()?;
        let flags =
            ["--backend", engine, "--quota-backend-bytes", "4000000", "--backend-batch-interval", "1ms"];
        let server = Server::start(dir.path(), &flags);
        let mut client = Client::connect([server.url()], None).await?;
        for round in 0..2 {
            let mut value = vec![0; 64 << 10];
            let mut taken = 0;
            let refusal = loop {
                rng.fill(&mut value);
                match client.put(format!("fill/{taken}"), value.clone(), None).await {
                    Ok(_) if taken < 1000 => taken += 1,
                    outcome => break format!("{outcome:?}"),
                }
            };
            assert!(
                taken > 40 && refusal.contains("space exceeded"),
                "{engine}, round {round}: {taken}, {refusal}"
            );
            let gone = client.delete("fill/", Some(DeleteOptions::new().with_prefix())).await?;
            let header = gone.header().ok_or("a header")?;
            client.compact(header.revision(), Some(CompactionOptions::new().with_physical())).await?;
            client.defragment().await?;
            let status = client.status().await?;
            assert!(status.db_size() < 2_000_000, "{engine}: {status:?}");
            let mut disarm = AlarmOptions::new();
            disarm.with_member(header.member_id());
            client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(disarm)).await?;
        }
        client.put("after", "", None).await?;
    }
    Ok(())
}

#[test]
#[cfg(feature = "rocksdb")]
#[ignore = "full tier"]
fn rocksdb_follows_the_memory_budget_and_the_limit_on_open_files() {
    for (budget_mib, file_limit, cache_mib, open_files) in
        [(16_u64, 2624, 2, 64), (256, 2624, 32, 112), (2048, 1024, 32, 64), (6144, 2624, 96, 114)]
    {
        let dir = tempfile::tempdir().expect("a folder");
        let flags = ["--backend=rocksdb", &format!("--memory-budget-bytes={}", budget_mib << 20)];
        let server = Server::start_after(&format!("ulimit -n {file_limit}"), dir.path(), &flags);
        assert!(server.terminate().success());
        // RocksDB logs its settings.
        let log = std::fs::read_to_string(dir.path().join("member/snap/rocksdb/db/LOG")).expect("read");
        for setting in
            [format!("capacity : {}\n", cache_mib << 20), format!("max_open_files: {open_files}\n")]
        {
            assert!(log.contains(&setting), "{budget_mib} MiB, {file_limit} files: no {setting}");
        }
    }
}

/// The files with content below `dir` that other users could read if they could enter `dir`.
fn readable_by_others(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.mode() & 0o077 == 0 {
            continue;
        }
        if metadata.is_dir() {
            found.extend(readable_by_others(&entry.path()));
        } else if metadata.len() > 0 {
            found.push(entry.path());
        }
    }
    found
}

#[test]
fn engine_files_are_private_to_their_owner() {
    for engine in engines() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::start(dir.path(), &["--backend", engine]);
        let exposed = || readable_by_others(&snap(dir.path()));
        assert_eq!(exposed(), Vec::<PathBuf>::new(), "{engine} when new");
        assert_eq!(http(server.endpoint(), "POST", "/v3/maintenance/defragment", "{}").status, 200);
        assert_eq!(exposed(), Vec::<PathBuf>::new(), "{engine} after a defragmentation");
    }
}

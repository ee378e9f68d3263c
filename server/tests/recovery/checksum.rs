//! A member notices by itself that its records, users or roles have changed on disk.

use crate::{
    harness::{
        ask,
        cluster::{Cluster, program, require_ours},
        member::Member,
        verdict::ask_until,
    },
    recovery::corruption::{assert_never_serves, flip},
    support::engines,
};
use oxetcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, CompactionRequest, HashRequest, SnapshotRequest,
};
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, kv_client::KvClient};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::Bolt;
use oxetcd_testkit::beside;
use std::{fs, os::unix::fs::FileExt, path::PathBuf, process::Command};
use tonic::Status;

const MISMATCH: &str = "do not match their checksum";
const VALUE: &str = "balance=1000";

async fn sole_member(limits: &str, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_limited(1, limits, flags).await;
    cluster.put_everywhere("account", VALUE).await;
    cluster
}

/// Changes the last bit of [`VALUE`] in the database file, while the member runs.
async fn flip_on_disk(member: &Member) {
    commit(member).await;
    replace_on_disk(member, VALUE, "balance=1001");
}

/// Makes the member commit its write buffer, as a hash does.
async fn commit(member: &Member) {
    ask::maintenance(&member.url()).await.unwrap().hash(HashRequest {}).await.unwrap();
}

/// Overwrites each `text` in the database file with `damaged`, while the member runs.
fn replace_on_disk(member: &Member, text: &str, damaged: &str) {
    let path = member.data_dir().join("member/snap/db");
    let (bytes, file) = (fs::read(&path).unwrap(), fs::File::options().write(true).open(&path).unwrap());
    for (at, _) in bytes.windows(text.len()).enumerate().filter(|(_, bytes)| *bytes == text.as_bytes()) {
        file.write_all_at(damaged.as_bytes(), at as u64).unwrap();
    }
}

/// Changes one bit of a record of a stopped member. A second call undoes that.
fn flip_record(member: &Member, table: Table, key: &'static str) {
    let engine = Bolt::open(member.data_dir().join("member/snap/db")).unwrap();
    let mut record = engine.get(table, key.as_bytes()).unwrap().expect("a record").to_vec();
    // In a user or a role, this is a letter of a role's name, so the record can still be decoded.
    let at = record.len().saturating_sub(3);
    record[at] ^= 1;
    engine.commit(Batch::new().put(table, key, record), Durability::Synced).unwrap();
}

fn checksum_file(member: &Member) -> PathBuf {
    member.data_dir().join("member/checksum")
}

/// Lets `edit` change the numbers in the checksum's file, and gives the result a valid CRC.
fn edit_checksum_file(member: &Member, edit: impl FnOnce(&mut Vec<u64>)) {
    let bytes = fs::read(checksum_file(member)).unwrap();
    let mut fields: Vec<u64> = bytes.as_chunks::<8>().0.iter().copied().map(u64::from_le_bytes).collect();
    fields.pop();
    edit(&mut fields);
    let mut bytes: Vec<u8> = fields.into_iter().flat_map(u64::to_le_bytes).collect();
    bytes.extend(u64::from(crc32c::crc32c(&bytes)).to_le_bytes());
    fs::write(checksum_file(member), bytes).unwrap();
}

/// Commits the member's changes, and returns its checksum's file as of that commit.
async fn saved_checksum(member: &Member) -> Vec<u8> {
    commit(member).await;
    fs::read(checksum_file(member)).unwrap()
}

async fn enable_auth(url: &str) {
    AuthClient::new(ask::connect(url).await.unwrap()).auth_enable(AuthEnableRequest {}).await.unwrap();
}

async fn launch(member: &mut Member) {
    member.launch();
    member.ready().await;
}

async fn back_up(url: &str) -> Result<(), Status> {
    let mut stream = ask::maintenance(url).await?.snapshot(SnapshotRequest {}).await?.into_inner();
    while stream.message().await?.is_some() {}
    Ok(())
}

async fn assert_stops(member: &mut Member) {
    assert!(!member.end().await.success());
    assert!(member.log().contains(MISMATCH), "{}", member.log());
    assert_never_serves(member).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_sole_member_serves_only_after_the_command_that_it_names() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &[]).await;
    let member = cluster.member(0);
    member.terminate().await;
    flip(&member.data_dir());
    member.launch();
    assert_stops(member).await;

    let export = Command::new(beside("oxetcd-cli", "etcdutl"))
        .arg("export")
        .arg(member.data_dir())
        .arg("")
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&export.stdout).contains("balance=1001"), "{export:?}");
    let log = member.log();
    let accept = log.split('`').rfind(|part| part.starts_with("rm ")).expect("a command");
    assert!(Command::new("sh").args(["-c", accept]).status().unwrap().success());
    cluster.restart(0).await;
    cluster.assert_everywhere("account", Some("balance=1001")).await;

    // The accepted data are protected again.
    let member = cluster.member(0);
    member.terminate().await;
    flip(&member.data_dir());
    member.launch();
    assert_stops(member).await;
    // Repaired data need no command.
    flip(&member.data_dir());
    cluster.restart(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_fails_a_backup_and_the_periodic_check() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &[]).await;
    flip_on_disk(cluster.member(0)).await;
    assert!(back_up(&cluster.member(0).url()).await.is_err());
    assert_stops(cluster.member(0)).await;

    let mut cluster = sole_member("", &["--corrupt-check-time=300ms"]).await;
    flip_on_disk(cluster.member(0)).await;
    assert_stops(cluster.member(0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_large_store_is_verified_while_it_serves_even_after_a_crash() {
    if !require_ours() {
        return;
    }
    for is_killed in [false, true] {
        let mut cluster = sole_member("small_store_bytes=1", &[]).await;
        let member = cluster.member(0);
        flip_on_disk(member).await;
        match is_killed {
            true => member.kill(),
            false => member.terminate().await,
        }
        member.launch();
        assert_stops(member).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_member_raises_no_alarm_for_the_others() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(3, &["--corrupt-check-time=500ms"]).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    cluster.put_everywhere("account", VALUE).await;
    flip_on_disk(cluster.member(victim)).await;
    assert_stops(cluster.member(victim)).await;
    let url = cluster.member(leader).url();
    ask_until(|| ask::put(&url, "after", "")).await;
    assert_eq!(ask::alarms(&url).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_by_another_program_voids_the_checksum() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &[]).await;
    let member = cluster.member(0);
    member.terminate().await;
    // As a compaction by etcd does, this changes the records and the compacted revision.
    flip(&member.data_dir());
    let mut batch = Batch::new();
    for mark in ["scheduledCompactRev", "finishedCompactRev"] {
        batch.put(Table::Meta, mark, oxetcd_api::Revision::new(2, 0).to_bytes().to_vec());
    }
    Bolt::open(member.data_dir().join("member/snap/db")).unwrap().commit(&batch, Durability::Synced).unwrap();
    cluster.restart(0).await;
    cluster.assert_everywhere("account", Some("balance=1001")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn every_engine_keeps_the_checksum_through_compactions_and_crashes() {
    if !require_ours() {
        return;
    }
    for engine in engines() {
        let mut cluster = Cluster::start_with(&program(), 1, &["--backend", engine]).await;
        cluster.put_everywhere("key", "first").await;
        cluster.member(0).terminate().await;
        cluster.restart(0).await;
        for is_killed in [true, false] {
            let url = cluster.member(0).url();
            cluster.put_everywhere("key", "second").await;
            ask_until(|| ask::compact(&url)).await;
            cluster.put_everywhere("key", "third").await;
            back_up(&url).await.expect(engine);
            match is_killed {
                true => cluster.kill(0),
                false => cluster.member(0).terminate().await,
            }
            cluster.restart(0).await;
        }
        // Other records with the same revisions and log index do not pass for these.
        cluster.member(0).terminate().await;
        edit_checksum_file(cluster.member(0), |fields| fields[5] ^= 1);
        cluster.member(0).launch();
        assert_stops(cluster.member(0)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn damage_to_users_roles_or_the_auth_switch_is_found_before_a_large_store_serves() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("small_store_bytes=1", &["--bcrypt-cost=4"]).await;
    let member = cluster.member(0);
    back_up(&member.url()).await.unwrap();
    ask::add_root(&member.url(), "secret").await;
    let role = AuthRoleAddRequest { name: "reader".to_owned() };
    AuthClient::new(ask::connect(&member.url()).await.unwrap()).role_add(role).await.unwrap();
    enable_auth(&member.url()).await;
    for (table, key) in
        [(Table::Auth, "authEnabled"), (Table::AuthUsers, "root"), (Table::AuthRoles, "reader")]
    {
        member.terminate().await;
        flip_record(member, table, key);
        assert_never_serves(member).await;
        assert!(member.log().contains(MISMATCH), "{}", member.log());
        // Repaired data need no command.
        flip_record(member, table, key);
        launch(member).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_user_fails_a_backup_and_the_periodic_check() {
    if !require_ours() {
        return;
    }
    for is_checked in [false, true] {
        let check = if is_checked { "--corrupt-check-time=300ms" } else { "--corrupt-check-time=1h" };
        let mut cluster = sole_member("", &["--bcrypt-cost=4", check]).await;
        let member = cluster.member(0);
        ask::add_root(&member.url(), "secret").await;
        // A password's hash begins with its cost.
        commit(member).await;
        replace_on_disk(member, "$04$", "$05$");
        assert!(is_checked || back_up(&member.url()).await.is_err());
        assert_stops(member).await;
    }
}

/// The file is not synced, so after a crash it may describe an earlier commit than the database holds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_checksum_that_is_behind_the_database_still_finds_damage_and_nothing_else() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &["--bcrypt-cost=4"]).await;
    let member = cluster.member(0);
    let without_users = saved_checksum(member).await;
    ask::add_root(&member.url(), "secret").await;
    let with_root = saved_checksum(member).await;
    ask::put(&member.url(), "later", "").await.unwrap();
    enable_auth(&member.url()).await;
    for earlier in [&without_users, &with_root] {
        member.terminate().await;
        fs::write(checksum_file(member), earlier).unwrap();
        launch(member).await;
    }

    let damages: [fn(&Member); 2] =
        [|member| flip(&member.data_dir()), |member| flip_record(member, Table::AuthUsers, "root")];
    for damage in damages {
        member.terminate().await;
        fs::write(checksum_file(member), &with_root).unwrap();
        damage(member);
        assert_never_serves(member).await;
        assert!(member.log().contains(MISMATCH), "{}", member.log());
        damage(member);
        launch(member).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_checksum_of_format_1_still_protects_the_records() {
    if !require_ours() {
        return;
    }
    let mut cluster = sole_member("", &["--bcrypt-cost=4"]).await;
    let member = cluster.member(0);
    ask::add_root(&member.url(), "secret").await;
    for is_damaged in [false, true] {
        member.terminate().await;
        edit_checksum_file(member, |fields| {
            fields[0] = 1;
            fields.truncate(6);
        });
        if is_damaged {
            flip(&member.data_dir());
            assert_never_serves(member).await;
            flip(&member.data_dir());
        }
        launch(member).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_orderly_stop_during_a_compaction_keeps_the_checksum() {
    if !require_ours() {
        return;
    }
    // Each start handles one record of the compaction.
    let mut cluster =
        sole_member("", &["--compaction-batch-limit=1", "--compaction-sleep-interval=1h"]).await;
    let member = cluster.member(0);
    let url = member.url();
    for _ in 0..5 {
        ask_until(|| ask::put(&url, "other", "")).await;
    }
    let revision = ask_until(|| ask::get(&url, "other")).await.header.unwrap().revision;
    let compaction = CompactionRequest { revision, physical: false };
    KvClient::new(ask::connect(&url).await.unwrap()).compact(compaction).await.unwrap();

    member.terminate().await;
    flip(&member.data_dir());
    assert_never_serves(member).await;
    flip(&member.data_dir());
    launch(member).await;

    // The compaction deletes more records after each start, and a crash must not make that look like damage.
    member.flags.push("--compaction-batch-limit=3".to_owned());
    member.terminate().await;
    launch(member).await;
    member.kill();
    launch(member).await;
    member.terminate().await;
    launch(member).await;
    back_up(&url).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_damaged_learner_does_not_stop_its_sole_voter() {
    if !require_ours() {
        return;
    }
    // Either member may be the first to notice the difference, so each checks alone.
    const CHECK: &str = "--compact-hash-check-time=200ms";
    for (of_voter, of_learner) in [(&[CHECK][..], &[][..]), (&[], &[CHECK])] {
        let mut cluster = sole_member("", of_voter).await;
        let url = cluster.member(0).url();
        cluster.flags_of_new_members(of_learner);
        let learner = cluster.add_learner(&program()).await;
        // A learner serves no hash to clients, so it commits its records at a stop.
        cluster.member(learner).terminate().await;
        cluster.restart(learner).await;
        replace_on_disk(cluster.member(learner), VALUE, "balance=1001");
        ask_until(|| ask::compact(&url)).await;
        assert_stops(cluster.member(learner)).await;
        if !of_voter.is_empty() {
            cluster.member(0).logs("a learner's hash differs", 1).await;
        }
        ask::put(&url, "after", "").await.unwrap();
        assert_eq!(ask::alarms(&url).await, []);
    }
}

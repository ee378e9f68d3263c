//! Restarts, restored clusters and strangers at one URL, all with the same cluster id.

use super::{AGE, Archive, FAILURES, metric, put, stop, until};
use crate::harness::{ask, cluster::copy_dir, recovery::etcdutl};
use oxetcd_testkit::{Server, beside, poll::wait_until, server_program};
use std::{fs, process::Command};

const FORCE: &str = "--force-new-cluster";

#[tokio::test]
async fn a_member_without_its_disk_waits_for_a_restore_above_all_archived_revisions() {
    let archive = Archive::new();
    let restore = |target: &[&str], name: &str| {
        archive.restore(target).expect("restored");
        let file = archive.path("restored.db").display().to_string();
        // The members of a larger cluster cannot use the clock.
        let members = "--initial-cluster=default=http://localhost:2380,other=http://localhost:2381";
        etcdutl(server_program(), &["snapshot", "restore", &file, members], &archive.path(name));
        let status = ["snapshot", "status", "-w", "json"];
        let db = archive.path(name).join("member/snap/db");
        let output = Command::new(beside("oxetcd-cli", "etcdutl")).args(status).arg(db).output().unwrap();
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()["revision"].as_i64().unwrap()
    };
    let server = archive.start("data", &[]);
    put(&server.url(), "first").await;
    stop(server);
    // A restore may have given the archived cluster another id than these flags do.
    let mut command = Server::command(&archive.path("new-disk"), &["--initial-cluster-token=other"]);
    command.args(archive.flags(&[]));
    let said = Server::launch(command).err().expect("it serves an empty store").output;
    assert!(said.contains("the archive holds a cluster's data") && said.contains(FORCE), "{said}");

    assert_eq!(archive.value(&[]).as_deref(), Ok("first"));
    let file = archive.path("restored.db").display().to_string();
    etcdutl(server_program(), &["snapshot", "restore", &file], &archive.path("new-disk"));
    let server = archive.start("new-disk", &[]);
    let seen = put(&server.url(), "second").await;
    stop(server);
    assert_eq!(archive.value(&[]).as_deref(), Ok("second"));
    assert!(restore(&["--to-revision=2"], "earlier") > seen);
    assert!(archive.value(&["--to-time=2999-01-01T00:00:00Z"]).unwrap_err().contains("in the future"));

    archive.set_available(false);
    stop(archive.start("beside-an-outage", &[]));
}

#[tokio::test]
#[ignore = "full tier"]
async fn diverged_clusters_get_separate_histories() {
    let archive = Archive::new();
    let live = async |name: &str, flags: &[&str], values: &[&str]| {
        let server = archive.start(name, flags);
        for value in values {
            put(&server.url(), value).await;
        }
        stop(server);
        archive.histories().pop().expect("a history").0
    };
    let first = live("data", &[], &["a2", "a3"]).await;
    copy_dir(&archive.path("data"), &archive.path("rolled-back"));
    assert_eq!(live("data", &[], &["a4", "a5"]).await, first, "a restart continues the history");
    let objects = archive.objects("");

    archive.restore(&["--to-revision=3"]).expect("restored");
    let file = archive.path("restored.db").display().to_string();
    etcdutl(
        server_program(),
        &["snapshot", "restore", &file, "--bump-revision=0"],
        &archive.path("restored"),
    );
    let restored = live("restored", &[], &["b4"]).await;
    assert_eq!(archive.value(&["--to-revision=3"]).as_deref(), Ok("a3"));
    assert!(archive.value(&["--to-revision=4"]).unwrap_err().contains("choose one with --history"));
    let rolled_back = live("rolled-back", &[], &["c4"]).await;
    let stranger = live("stranger", &[FORCE], &["d2", "d3", "d4"]).await;
    assert!(archive.value(&[]).unwrap_err().contains("began empty or below revision"));
    let forced = live("data", &[FORCE], &["e6"]).await;

    assert_eq!(archive.spans(), [[(1, 5)], [(3, 4)], [(3, 4)], [(1, 4)], [(5, 6)]]);
    for (history, value) in
        [(first, "a5"), (restored, "b4"), (rolled_back, "c4"), (stranger, "d4"), (forced, "e6")]
    {
        assert_eq!(archive.value(&["--history", &history]).as_deref(), Ok(value));
    }
    let now = archive.objects("");
    assert!(objects.iter().all(|name| now.contains(name)));
    archive.run("verify", &[]).expect("all objects are intact");
}

/// A restore lists only the bases around its target, but must judge a history by its first base.
#[tokio::test]
#[ignore = "full tier"]
async fn a_history_that_has_overtaken_an_older_one_does_not_pass_for_its_continuation() {
    for newer in ["stranger", "rolled-back"] {
        let archive = Archive::new();
        let server = archive.start("data", &[]);
        put(&server.url(), "2").await;
        stop(server);
        copy_dir(&archive.path("data"), &archive.path("rolled-back"));
        let server = archive.start("data", &[]);
        let end = put(&server.url(), "real").await;
        stop(server);

        let server = archive.start(newer, &[FORCE, "--archive-base-interval=1s"]);
        until("the history has begun", || archive.histories().len() == 2).await;
        while put(&server.url(), "other").await <= end {}
        // The first new base may have been begun before those writes.
        let bases = || archive.objects("/base/").iter().filter(|name| !name.contains('#')).count();
        for _ in 0..3 {
            let known = bases();
            // An idle cluster takes no bases.
            wait_until("another base is uploaded", async || {
                put(&server.url(), "other").await;
                bases() > known
            })
            .await;
        }
        stop(server);
        let restored = archive.value(&[]);
        assert!(restored.as_ref().is_err_and(|error| error.contains("began empty or below")), "{restored:?}");
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn time_between_histories_needs_history_flag() {
    let archive = Archive::new();
    let live = async |name: &str| {
        let server = archive.start(name, &[FORCE]);
        put(&server.url(), name).await;
        stop(server);
        (archive.histories().pop().expect("a history").0, format!("--to-time={}", jiff::Timestamp::now()))
    };
    let (first, between) = live("earlier").await;
    let (_, after) = live("later").await;
    let refusal = archive.value(&[&between]).unwrap_err();
    assert!(refusal.contains(&format!("pass --history {first}")), "{refusal}");
    assert_eq!(archive.value(&[&between, "--history", &first]).as_deref(), Ok("earlier"));
    assert_eq!(archive.value(&[&after]).as_deref(), Ok("later"));
}

async fn stranger_with_the_same_keys(flags: &[&str]) {
    let archive = Archive::new();
    let server = archive.start("data", flags);
    for value in ["a2", "a3"] {
        put(&server.url(), value).await;
    }
    stop(server);
    archive.set_available(false);
    let server = archive.start("stranger", flags);
    for value in ["b2", "b3", "b4", "b5", "b6"] {
        put(&server.url(), value).await;
    }
    server.kill();
    archive.set_available(true);
    let server = archive.start("stranger", flags);
    archive.reaches(6).await;
    stop(server);
    assert_eq!(archive.spans(), [[(1, 3)], [(6, 6)]]);
}

#[tokio::test]
#[expect(deprecated, reason = "X25519 is the kind of key that age-keygen makes by default")]
#[ignore = "full tier"]
async fn other_cluster_with_same_keys_and_longer_log_gets_own_history() {
    stranger_with_the_same_keys(&[]).await;
    let recipient = age::x25519::Identity::generate().to_public();
    stranger_with_the_same_keys(&[&format!("--archive-recipients={recipient}")]).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn an_outage_is_caught_up_unless_the_member_crashes_during_it() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    archive.reaches(put(&server.url(), "2").await).await;
    let outage = async |values: &[&str]| {
        until("all is archived", || metric(&server, AGE) == 0.0).await;
        let failures = metric(&server, FAILURES);
        archive.set_available(false);
        for value in values {
            put(&server.url(), value).await;
        }
        until("uploads fail", || metric(&server, FAILURES) > failures && metric(&server, AGE) > 0.1).await;
    };
    outage(&["3", "4"]).await;
    archive.set_available(true);
    archive.reaches(4).await;
    outage(&["5", "6", "7"]).await;
    let during = jiff::Timestamp::now();
    server.kill();

    // A member also starts without its store.
    let server = archive.start("data", &[]);
    until("uploads fail", || metric(&server, FAILURES) > 0.0).await;
    archive.set_available(true);
    archive.reaches(7).await;
    put(&server.url(), "8").await;
    stop(server);
    assert_eq!(archive.spans(), [[(1, 4), (7, 8)]]);
    for target in ["--to-revision=6".to_owned(), format!("--to-time={during}")] {
        let refusal = archive.value(&[&target]).unwrap_err();
        assert!(refusal.contains("before it is 4; the first revision after it is 7"), "{refusal}");
    }
    archive.run("verify", &[]).expect("a gap is no damage");
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_restore_reports_a_time_that_the_log_does_not_cover() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    archive.reaches(put(&server.url(), "2").await).await;
    let covered = jiff::Timestamp::now();
    put(&server.url(), "3").await;
    stop(server);
    // As after a crash.
    fs::remove_file(archive.path("data/member/snap/archive.tail")).expect("the member has saved its tail");
    let interrupted = jiff::Timestamp::now();
    let server = archive.start("data", &[]);
    put(&server.url(), "4").await;
    stop(server);
    for (time, expected) in [(covered, false), (interrupted, true), (jiff::Timestamp::now(), true)] {
        let printed = archive.run("restore", &["--output=restored.db", &format!("--to-time={time}")]);
        assert_eq!(printed.expect("restored")["log_ends_early"].as_bool(), Some(expected), "{time}");
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn clean_restarts_during_an_outage_leave_no_gap() {
    for has_begun in [false, true] {
        let archive = Archive::new();
        archive.set_available(has_begun);
        let mut server = archive.start("data", &[]);
        for value in ["2", "3", "4"] {
            if has_begun {
                until("the first base is archived", || value != "2" || metric(&server, AGE) == 0.0).await;
                archive.set_available(false);
                stop(server);
                server = archive.start("data", &[]);
            }
            put(&server.url(), value).await;
        }
        until("uploads fail", || metric(&server, FAILURES) > 0.0).await;
        archive.set_available(true);
        archive.reaches(4).await;
        assert_eq!(archive.spans(), [[(1, 4)]]);
        assert_eq!(archive.value(&["--to-revision=2"]).as_deref(), Ok("2"));
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_saved_tail_stays_until_it_is_archived_or_archiving_ends() {
    let archive = Archive::new();
    let file = archive.path("data/member/snap/archive.tail");
    let server = archive.start("data", &[]);
    until("the base is archived", || metric(&server, AGE) == 0.0).await;
    archive.set_available(false);
    put(&server.url(), "2").await;
    stop(server);
    let server = archive.start("data", &[]);
    until("uploads fail", || metric(&server, FAILURES) > 0.0).await;
    assert!(file.exists(), "a start that ends early would lose the entries");
    archive.set_available(true);
    until("the file is removed", || !file.exists()).await;
    stop(server);
    assert!(file.exists());
    stop(
        oxetcd_testkit::Server::launch(oxetcd_testkit::Server::command(&archive.path("data"), &[]))
            .expect("started"),
    );
    assert!(!file.exists());
}

#[tokio::test]
#[ignore = "full tier"]
async fn suggested_bump_exceeds_all_revisions_on_repeated_restore() {
    let mut seen = 0;
    let first = Archive::new();
    let second = Archive::new();
    let server = first.start("data", &[]);
    for value in ["2", "3", "4"] {
        put(&server.url(), value).await;
    }
    stop(server);
    // The restored clusters write to another URL, so the first archive does not know their revisions.
    for revision in ["4", "2"] {
        let printed =
            first.run("restore", &["--output=restored.db", "--to-revision", revision]).expect("restored");
        let file = first.path("restored.db").display().to_string();
        let bump = printed["bump_revision"].to_string();
        let args = ["snapshot", "restore", &file, "--mark-compacted", "--bump-revision", &bump];
        etcdutl(server_program(), &args, &second.path(revision));
        let server = second.start(revision, &[]);
        let written = put(&server.url(), "again").await;
        assert!(written > seen.max(4) + 1, "{written} after {seen}");
        seen = written;
        stop(server);
    }
    assert_eq!(second.restore(&[]).map(|(revision, _)| revision), Ok(seen));
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_long_outage_leaves_a_gap_instead_of_filling_memory() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    archive.reaches(put(&server.url(), "2").await).await;
    until("all is archived", || metric(&server, AGE) == 0.0).await;
    archive.set_available(false);
    let large = "v".repeat(1400 << 10);
    for _ in 0..100 {
        ask::put(&server.url(), "k", &large).await.expect("written");
    }
    put(&server.url(), "103").await;
    ask::compact(&server.url()).await.expect("compacted");
    archive.set_available(true);
    archive.reaches(103).await;
    until("all is archived", || metric(&server, AGE) == 0.0).await;
    assert_eq!(archive.spans(), [[(1, 2), (103, 103)]]);
    assert_eq!(archive.value(&[]).as_deref(), Ok("103"));
}

#[tokio::test]
async fn an_emptied_store_gets_a_new_base() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    archive.reaches(put(&server.url(), "2").await).await;
    until("all is archived", || metric(&server, AGE) == 0.0).await;
    fs::rename(archive.path("objects/v1"), archive.path("lost")).expect("moved");
    archive.reaches(put(&server.url(), "3").await).await;
    assert_eq!(archive.value(&[]).as_deref(), Ok("3"));
}

/// The exit code and output of `etcd check-config`.
pub(super) fn check_config(archive: &Archive, more: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(server_program());
    command.arg("check-config").arg("--data-dir").arg(archive.path("data")).args(archive.flags(more));
    let output = command.envs(archive.env.clone()).output().expect("etcd starts");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn check_config_tries_the_store() {
    let archive = Archive::new();
    assert_eq!(check_config(&archive, &[]).0, Some(0));
    assert_eq!(archive.objects(""), [""; 0]);
    archive.set_available(false);
    assert_eq!(check_config(&archive, &["--offline"]).0, Some(0));
    for (flag, expected) in [
        ("--name=default", "could not upload to its archive"),
        ("--archive-url=file://backups/prod", "takes an absolute path"),
        ("--archive-url=ftp://127.0.0.1/prod", "expected s3://"),
        ("--archive-url=", "without --archive-url"),
        ("--archive-retention=168ns", "with a unit"),
        ("--archive-recipients=age1", "recipient 1 is not an age recipient"),
    ] {
        let (code, output) = check_config(&archive, &[flag]);
        assert!(code == Some(1) && output.contains(expected), "{flag}: {output}");
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_cluster_with_only_v2_keys_counts_as_data() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    assert_eq!(crate::support::http(server.endpoint(), "PUT", "/v2/keys/a?value=1", "").status, 201);
    stop(server);
    let mut command = Server::command(&archive.path("new-disk"), &[]);
    command.args(archive.flags(&[]));
    assert!(Server::launch(command).is_err_and(|exited| exited.output.contains(FORCE)));

    let server = archive.start("new-disk", &[FORCE]);
    put(&server.url(), "new").await;
    stop(server);
    assert!(archive.value(&[]).unwrap_err().contains("--history"));
}

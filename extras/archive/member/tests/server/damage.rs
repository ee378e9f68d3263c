//! Objects that are missing, cut or altered; and retention.

use super::{AGE, Archive, metric, put, stop, until};
use std::fs;

#[tokio::test]
#[ignore = "full tier"]
async fn every_unusable_object_is_named_with_the_last_reachable_revision() {
    let archive = Archive::new();
    let server = archive.start("data", &["--archive-interval=1ms"]);
    // A two-part base needs megabytes of data, so the `s3` test covers that case.
    for value in ["2", "3", "4"] {
        until("all is archived", || metric(&server, AGE) == 0.0).await;
        put(&server.url(), value).await;
    }
    stop(server);
    let objects = [archive.objects("/base/"), archive.objects("/log/")].concat();
    assert_eq!(objects.len(), 4, "{objects:?}");
    for (reachable, name) in (0..).zip(objects) {
        let path = archive.path("objects").join(&name);
        let content = fs::read(&path).expect("an object");
        let mut altered = content.clone();
        altered[content.len() / 2] ^= 1;
        for damaged in [None, Some(&content[..content.len() - 1]), Some(&altered[..]), Some(&[])] {
            damaged.map_or_else(|| fs::remove_file(&path), |bytes| fs::write(&path, bytes)).expect("damaged");
            // For a missing object, the error can name only its index.
            let named =
                if damaged.is_some() { &name[..] } else { &name[..name.rfind('/').expect("a folder") + 21] };
            let limit = match reachable {
                0 => "no earlier revision can be reached".to_owned(),
                _ => format!("the last revision that can be reached is {reachable}"),
            };
            for failure in [archive.run("verify", &[]).map(drop), archive.restore(&[]).map(drop)] {
                let failure = failure.expect_err(&name);
                assert!(failure.contains(named) && failure.contains(&limit), "{name}, {limit}: {failure}");
            }
            if reachable > 0 {
                let restored = archive.restore(&[&format!("--to-revision={reachable}")]);
                assert_eq!(restored.map(|(revision, _)| revision), Ok(reachable));
            }
        }
        fs::write(&path, content).expect("repaired");
    }
    assert_eq!(archive.value(&[]).as_deref(), Ok("4"));
    assert!(
        fs::read_dir(archive.dir.path())
            .expect("a folder")
            .flatten()
            .all(|entry| !entry.file_name().to_string_lossy().starts_with('.'))
    );
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_damaged_base_is_bypassed_through_the_one_before() {
    let archive = Archive::new();
    let server = archive.start("data", &["--archive-base-interval=1ms"]);
    archive.reaches(1).await;
    put(&server.url(), "first").await;
    until("there is a second base", || {
        archive.objects("/base/").iter().filter(|name| !name.contains('#')).count() > 1
    })
    .await;
    put(&server.url(), "second").await;
    stop(server);
    for name in &archive.objects("/base/")[1..] {
        fs::write(archive.path("objects").join(name), "damaged").expect("written");
    }
    assert_eq!(archive.value(&[]).as_deref(), Ok("second"));
    assert!(archive.run("verify", &[]).unwrap_err().contains("truncated or altered"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn retention_deletes_only_what_its_own_history_no_longer_needs() {
    let archive = Archive::new();
    let stranger = archive.start("stranger", &[]);
    put(&stranger.url(), "stranger").await;
    stop(stranger);
    let strangers = archive.objects("");
    let stranger = archive.histories().remove(0).0;

    let server = archive
        .start("data", &["--archive-retention=1000h", "--archive-base-interval=1ms", "--force-new-cluster"]);
    for value in ["2", "3", "4"] {
        archive.reaches(put(&server.url(), value).await).await;
    }
    stop(server);
    let (own, spans) = archive.histories().remove(1);
    assert_eq!(spans, [(1, 4)]);
    let foreign = [format!("v1/{own}/log/00000000000000000001-notes.txt"), "README".to_owned()];
    for name in &foreign {
        fs::write(archive.path("objects").join(name), "").expect("written");
    }

    // After a restart, the member has to recognize its history.
    let server = archive.start("data", &["--archive-retention=1ms"]);
    until("old revisions have expired", || archive.spans().last() == Some(&vec![(4, 4)])).await;
    put(&server.url(), "5").await;
    stop(server);
    let left = archive.objects("");
    assert!(strangers.iter().chain(&foreign).all(|name| left.contains(name)), "{left:?}");
    assert_eq!(archive.histories().len(), 2);
    archive.run("verify", &[]).expect("nothing is missing");
    assert_eq!(archive.value(&[]).as_deref(), Ok("5"));
    assert_eq!(archive.value(&["--history", &stranger]).as_deref(), Ok("stranger"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_deleted_base_shows_in_the_metrics_of_an_idle_member_and_is_replaced() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    put(&server.url(), "2").await;
    until("all is archived", || metric(&server, AGE) == 0.0).await;
    fs::remove_file(archive.path("objects").join(&archive.objects("/base/")[0])).expect("deleted");
    until("the loss is counted", || metric(&server, "oxetcd_archive_losses_total") == 1.0).await;
    until("all is archived", || metric(&server, AGE) == 0.0).await;
    assert_eq!(archive.value(&[]).as_deref(), Ok("2"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn emptied_objects_count_as_lost_also_if_the_member_was_stopped_meanwhile() {
    for (directory, is_stopped) in [("/base/", false), ("/log/", false), ("/base/", true)] {
        let archive = Archive::new();
        let mut server = archive.start("data", &[]);
        until("the base is archived", || metric(&server, AGE) == 0.0).await;
        put(&server.url(), "2").await;
        until("all is archived", || metric(&server, AGE) == 0.0).await;
        let empty =
            || fs::write(archive.path("objects").join(&archive.objects(directory)[0]), "").expect("emptied");
        if is_stopped {
            stop(server);
            empty();
            server = archive.start("data", &[]);
        } else {
            empty();
        }
        until("the loss is counted", || metric(&server, "oxetcd_archive_losses_total") == 1.0).await;
        until("all is archived", || metric(&server, AGE) == 0.0).await;
        assert_eq!(archive.value(&[]).as_deref(), Ok("2"));
    }
}

//! Stores that fail, refuse or respond oddly, and settings that their client library cannot use.

use super::{
    AGE, Archive, FAILURES,
    histories::check_config,
    metric, put, stop,
    stores::{Bucket, Response, mocked},
    until,
};
use oxetcd_testkit::Server;
use std::{
    fs::File,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, SystemTime},
};

fn inject(
    bucket: &Mutex<Bucket>,
    fault: impl FnMut(&mut Bucket, &str, &str, &[u8]) -> Option<Response> + Send + 'static,
) {
    bucket.lock().expect("no panic").fault = Some(Box::new(fault));
}

fn refusal(status: u16) -> Response {
    (status, b"<Error><Code>Refused</Code></Error>".to_vec())
}

/// Sets the only key, and waits until the member reports the change as archived.
async fn put_and_archive(server: &Server, value: &str) {
    let revision = put(&server.url(), value).await;
    let is_archived =
        || metric(server, "oxetcd_archive_revision") >= revision as f64 && metric(server, AGE) == 0.0;
    until("the change is archived", is_archived).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn settings_are_trimmed_or_refused_by_name() {
    let (mut archive, _bucket) = mocked("s3");
    for (name, value) in &mut archive.env {
        if name.starts_with("AWS_") {
            value.push_str("\r\n");
        }
    }
    let server = archive.start("data", &[]);
    put_and_archive(&server, "trimmed").await;
    stop(server);
    assert_eq!(archive.value(&[]).as_deref(), Ok("trimmed"));

    archive.env.push(("AWS_SESSION_TOKEN", "hidden\nvalue".to_owned()));
    for output in [check_config(&archive, &[]).1, archive.run("list", &[]).expect_err("refused")] {
        assert!(
            output.contains("AWS_SESSION_TOKEN has a line break") && !output.contains("hidden"),
            "{output}"
        );
    }
    let server = archive.start("data", &[]);
    server.wait_for_log("AWS_SESSION_TOKEN");
    assert!(metric(&server, FAILURES) > 0.0);
}

#[tokio::test]
#[ignore = "full tier"]
async fn uploads_continue_after_a_response_that_panics_the_client_library() {
    let (mut archive, bucket) = mocked("s3");
    archive.env.push(("AWS_DISABLE_BULK_DELETE", "false".to_owned()));
    let odd = b"<DeleteResult><Error><Key></Key><Code>A</Code><Message>B</Message></Error></DeleteResult>";
    inject(&bucket, |_, method, _, _| (method == "POST").then(|| (200, odd.to_vec())));
    let server = archive.start("data", &[]);
    for value in ["1", "2", "3", "4"] {
        put_and_archive(&server, value).await;
    }
    assert!(metric(&server, FAILURES) > 0.0);
    assert_eq!(archive.value(&[]).as_deref(), Ok("4"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn restore_retries_transient_errors_and_reports_a_refused_object_as_damage() {
    let (archive, bucket) = mocked("s3");
    let server = archive.start("data", &[]);
    for value in ["1", "2", "3"] {
        put_and_archive(&server, value).await;
    }
    stop(server);
    // The client library tries a request four times by itself.
    for failing in ["/bucket/prod/v1/", "continuation-token"] {
        let mut refusals = 0..5;
        inject(&bucket, move |_, _, target, _| {
            (target.contains(failing) && refusals.next().is_some()).then(|| refusal(503))
        });
        archive.run("verify", &[]).expect("all objects are intact");
    }
    let mut refusals = 0..5;
    inject(&bucket, move |_, _, target, _| {
        (target.contains("/base/") && refusals.next().is_some()).then(|| refusal(429))
    });
    assert_eq!(archive.value(&[]).as_deref(), Ok("3"));

    inject(&bucket, |_, _, target, _| target.contains("/log/").then(|| refusal(403)));
    let output = archive.restore(&[]).expect_err("the log is unreadable");
    assert!(output.contains("cannot be read"), "{output}");
}

#[tokio::test]
#[ignore = "full tier"]
async fn write_once_store_gets_uploads_after_a_restart_and_a_lost_response() {
    let (archive, bucket) = mocked("s3");
    let mut loses_response = true;
    inject(&bucket, move |bucket, method, target, body| {
        let name = target.trim_start_matches("/bucket/");
        if ["POST", "DELETE"].contains(&method) || (method == "PUT" && bucket.objects.contains_key(name)) {
            return Some(refusal(403));
        }
        if method == "PUT" && name.contains("/log/") && std::mem::take(&mut loses_response) {
            bucket.objects.insert(name.to_owned(), body.to_vec());
            return Some(refusal(502));
        }
        None
    });
    for value in ["first run", "second run"] {
        let server = archive.start("data", &[]);
        put_and_archive(&server, value).await;
        stop(server);
        assert_eq!(archive.value(&[]).as_deref(), Ok(value));
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_transient_error_while_reading_the_clock_of_the_store_is_counted() {
    let (archive, bucket) = mocked("s3");
    let server = archive.start("data", &[]);
    put_and_archive(&server, "first run").await;
    stop(server);
    // A restarted member reads the clock by writing an existing marker again.
    inject(&bucket, |bucket, method, target, _| {
        let is_stored = bucket.objects.contains_key(target.trim_start_matches("/bucket/"));
        (method == "PUT" && target.contains("/heads/") && is_stored).then(|| refusal(503))
    });
    let server = archive.start("data", &[]);
    put(&server.url(), "delayed").await;
    until("the failure is counted", || metric(&server, FAILURES) > 0.0).await;
    inject(&bucket, |_, _, _, _| None);
    put_and_archive(&server, "second run").await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn uploads_rarely_list_the_markers_from_their_start() {
    const UPLOADS: usize = 30;
    let (archive, bucket) = mocked("s3");
    let server = archive.start("data", &["--archive-interval=10ms"]);
    put_and_archive(&server, "first").await;
    let full_listings = Arc::new(AtomicUsize::new(0));
    let counter = full_listings.clone();
    inject(&bucket, move |_, _, target, _| {
        let has_offset = target.contains("start-after") || target.contains("continuation-token");
        if target.contains("prefix=") && target.contains("heads") && !has_offset {
            counter.fetch_add(1, Ordering::Relaxed);
        }
        None
    });
    for number in 0..UPLOADS {
        put_and_archive(&server, &number.to_string()).await;
    }
    stop(server);
    let full_listings = full_listings.load(Ordering::Relaxed);
    assert!(full_listings < UPLOADS / 2, "{full_listings}");
    let bucket = bucket.lock().expect("no panic");
    assert!(
        bucket.objects.keys().filter(|name| name.contains("/heads/")).count() <= 3,
        "old markers are deleted"
    );
}

#[tokio::test]
#[ignore = "full tier"]
async fn only_old_interrupted_uploads_are_removed_from_a_folder() {
    let archive = Archive::new();
    let server = archive.start("data", &[]);
    put_and_archive(&server, "1").await;
    stop(server);
    let leave = |name: String, age_minutes: u64| {
        let path = archive.path("objects").join(name);
        let modified = SystemTime::now() - Duration::from_secs(60 * age_minutes);
        File::create(&path).and_then(|file| file.set_modified(modified)).expect("a file");
        path
    };
    let base = archive.objects("/base/").remove(0);
    let young = leave(format!("{base}#1"), 50);
    let foreign = leave("v1/notes#1".to_owned(), 70);
    for flag in ["--archive-retention=24h", "--archive-base-interval=1ms"] {
        let old = leave(format!("{base}#2"), 70);
        let server = archive.start("data", &[flag]);
        put_and_archive(&server, flag).await;
        until("the old file is removed", || !old.exists()).await;
        stop(server);
        assert!(young.exists() && foreign.exists());
    }
}

//! The time limits of a store, how far it lists, and its syncs.

use super::*;
use object_store::{
    memory::InMemory,
    throttle::{ThrottleConfig, ThrottledStore},
};
use oxetcd_testkit::syncs::{Trace, step};

#[test]
fn a_listing_may_take_longer_than_the_timeout_unless_it_stalls() {
    let list = |per_object: Duration, timeout: Duration| {
        let slow = ThrottleConfig { wait_list_per_entry: per_object, ..ThrottleConfig::default() };
        let objects = Arc::new(ThrottledStore::new(InMemory::new(), slow));
        let store = Store::open(".")?;
        let mut count = 0;
        *store.clients.lock() = Some(Clients::of(objects, true));
        let store = Store { directory: None, ..store };
        (0..300).try_for_each(|number| store.put(&format!("log/{number}"), Bytes::new()))?;
        let listed = Store { timeout, ..store }.list_names("log", None, &mut |_, _, _| {
            count += 1;
            Flow::Continue
        });
        listed.map(|()| count)
    };
    assert_eq!(list(Duration::from_millis(10), Duration::from_secs(2)).unwrap(), 300);
    assert!(matches!(list(Duration::from_secs(3600), Duration::from_millis(10)), Err(Error::Timeout { .. })));
}

#[test]
fn listing_stops_reading_early() {
    let objects = Arc::new(InMemory::new());
    let store = Store::open(".").unwrap();
    *store.clients.lock() = Some(Clients::of(objects.clone(), true));
    let store = Store { directory: None, ..store };
    for number in 0..5 {
        store.put(&format!("log/{number}"), Bytes::new()).unwrap();
    }
    for (flow, is_sorted, expected) in
        [(Flow::Stop, false, 1), (Flow::Beyond, true, 1), (Flow::Beyond, false, 5)]
    {
        let mut read = 0;
        let listing = objects.list(None).inspect(|_| read += 1).boxed();
        store.visit_listing(listing, is_sorted, &mut |_, _, _| flow).unwrap();
        assert_eq!(read, expected);
    }
}

#[test]
fn the_deadline_of_an_upload_grows_until_a_slow_link_meets_it() {
    let link = Link(FASTEST_LINK.into());
    let bytes = 8 << 20;
    let first = link.deadline(bytes);
    let needed = Duration::from_secs(bytes / (16 << 10));
    for _ in 0..2 {
        link.measure(bytes, link.deadline(bytes));
    }
    assert!(first < needed && needed < link.deadline(bytes));
    link.measure(100, Duration::from_millis(1));
    assert!(needed < link.deadline(bytes) && link.deadline(100) == STALL_TIMEOUT);
    link.measure(bytes, Duration::from_millis(100));
    assert_eq!(link.deadline(bytes), first);
}

#[test]
fn every_call_to_a_folder_that_hangs_times_out() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path().to_str().unwrap()).unwrap();
    store.put("log/1", Bytes::new()).unwrap();
    // Occupies all I/O threads, as calls to a hung file system would. Only a call that ran on the caller's
    // own thread could still succeed.
    let gate = Arc::new(parking_lot::RwLock::new(()));
    let _closed = gate.write();
    for gate in vec![gate.clone(); IO_THREADS] {
        store.handle.spawn_blocking(move || drop(gate.read()));
    }
    let store = Store { timeout: Duration::from_millis(10), ..store };
    let results = [
        store.list_names("log", None, &mut |_, _, _| Flow::Continue),
        store.list_names("log", Some("log/0"), &mut |_, _, _| Flow::Continue),
        store.directories("log").map(drop),
        store.get(&["log/1"]).map(drop),
        store.put("log/2", Bytes::new()),
        store.delete_names(vec!["log/1".into()]),
    ];
    assert!(results.iter().all(|result| matches!(result, Err(Error::Timeout { .. }))), "{results:?}");
}

#[test]
fn an_object_in_a_new_folder_is_synced_with_all_its_directories() {
    let trace = Trace::of(|root| {
        step("put");
        Ok(Store::open(&root.join("new").to_string_lossy())?
            .put(&format!("{ROOT}/log/1"), "content".into())?)
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("put", &["create new", "sync new", "sync ."]);
    trace.assert_ends_with("put", &["create */log", &format!("sync new/{ROOT}")]);
    trace.assert_ends_with(
        "put",
        &["write *", &format!("sync new/{ROOT}/log/*"), "rename * */log/1", "sync */log"],
    );
}

#[test]
fn transient_errors_are_retried_until_the_timeout_and_others_never() {
    let count_calls = |status: u16, retry_timeout| {
        let store = Store { retry_timeout, ..Store::open(".").unwrap() };
        let mut calls = 0;
        let _ = store.with_retries(|| {
            calls += 1;
            let refusal = io::Error::other(format!("Server returned non-2xx status code: {status} Text"));
            if calls < 3 { Err(failed("url", refusal)) } else { Ok(()) }
        });
        calls
    };
    for status in [408, 429, 500, 503] {
        assert_eq!(count_calls(status, Duration::MAX), 3, "{status}");
        assert_eq!(count_calls(status, Duration::ZERO), 1, "{status}");
    }
    for status in [400, 403, 501] {
        assert_eq!(count_calls(status, Duration::MAX), 1, "{status}");
    }
}

#[test]
fn an_unreadable_object_is_damage_and_spares_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path().to_str().unwrap()).unwrap();
    store.put("log/1", "content".into()).unwrap();
    // A link to itself fails to open, even for root.
    std::os::unix::fs::symlink("2", dir.path().join("log/2")).unwrap();
    let objects = store.get(&["log/1", "log/2", "log/3"]).unwrap();
    assert!(
        matches!(objects[..], [Ok(_), Err(Damage::Unreadable { .. }), Err(Damage::Missing(_))]),
        "{objects:?}"
    );
}

/// A store on an HTTP server that answers a listing with `listing_status`, and an object with the status in
/// its name.
#[cfg(feature = "object-stores")]
fn failing_store(listing_status: &'static str) -> Store {
    use object_store::{RetryConfig, aws::AmazonS3Builder};
    use std::io::{BufRead, BufReader, Write};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let request: String = lines.take_while(|line| !line.is_empty()).collect();
            let status = request.split_once("/log/").map_or(listing_status, |(_, name)| &name[..3]);
            let _ = write!(stream, "HTTP/1.1 {status} Text\r\nConnection: close\r\n\r\n<ListBucketResult/>");
        }
    });
    let store = Store::open("s3://bucket").unwrap();
    let client = AmazonS3Builder::new()
        .with_http_connector(super::connector::Connector { read_timeout: None, ca_file: None })
        .with_endpoint(endpoint)
        .with_allow_http(true)
        .with_bucket_name("bucket")
        .with_access_key_id("id")
        .with_secret_access_key("secret")
        .with_skip_signature(true)
        .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() });
    *store.clients.lock() = Some(Clients::of(Arc::new(client.build().unwrap()), true));
    Store { retry_timeout: Duration::from_millis(1), ..store }
}

#[test]
#[cfg(feature = "object-stores")]
fn an_object_that_keeps_answering_500_is_damage_unless_the_store_fails_too() {
    let store = failing_store("200");
    let objects = store.get(&["log/404", "log/500"]).unwrap();
    assert!(matches!(objects[..], [Err(Damage::Missing(_)), Err(Damage::Unreadable { .. })]), "{objects:?}");
    for names in [&["log/503"][..], &["log/429"], &["log/500", "log/503"]] {
        assert!(matches!(store.get(names), Err(Error::Store { .. })), "{names:?}");
    }
    assert!(matches!(failing_store("500").get(&["log/500"]), Err(Error::Store { .. })));
}

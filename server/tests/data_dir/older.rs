//! A data dir of etcd's own, in a cluster whose other members still run etcd 3.4. These would end on what
//! this program writes into the log.

use crate::{
    state::{contents, go_data_dir, snap},
    support::Server,
};
use oxetcd_datadir::{Member, Restore, member_id};
use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
};

/// Starts a server that answers every request with the `/version` response of etcd 3.4. Returns its URL.
fn old_member() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has ports");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let reader = BufReader::new(stream.try_clone().expect("a socket can be shared"));
            reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
            let body = r#"{"etcdserver":"3.4.45","etcdcluster":"3.4.0"}"#;
            let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}", body.len());
            // The client may be gone.
            let _ = write!(stream, "{head}\r\n\r\n{body}");
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn data_dir_with_3_4_peers_is_refused_unchanged() {
    let dir = tempfile::tempdir().expect("a folder");
    let first = dir.path().join("first");
    go_data_dir(&first, &[]).await;
    let member = |name: &str, url: String| {
        let peer_urls = vec![url];
        Member { id: member_id(&peer_urls, "t").get(), name: name.to_owned(), peer_urls, ..Member::default() }
    };
    let mine = format!("http://127.0.0.1:{}", oxetcd_testkit::free_port());
    let members = vec![member("default", mine), member("old", old_member())];
    let data_dir = dir.path().join("second");
    let restore = Restore {
        snapshot: snap(&first).join("db"),
        data_dir: data_dir.clone(),
        wal_dir: data_dir.join("member/wal"),
        me: members[0].id,
        members,
        skip_hash_check: true,
        bump_revision: 0,
        backend: None,
    };
    restore.execute(&mut |_| {}).expect("restored");
    let before = contents(&data_dir);
    let refusal = Server::try_start(&data_dir, &[]).err().expect("it does not start");
    let says = "runs etcd 3.4.45, which would crash on the log entries that this program writes";
    assert!(refusal.output.contains(says), "{}", refusal.output);
    assert!(refusal.output.contains("Upgrade all members to etcd 3.5 first"), "{}", refusal.output);
    let after = contents(&data_dir);
    assert!(before == after, "the data dir has changed: {:?} {:?}", before.keys(), after.keys());
}

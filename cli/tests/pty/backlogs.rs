//! Commands that fall behind a watch: the command of `watch`, and a mirror whose destination is down.

use super::server::{ETCDCTL, Server};
use oxetcd_testkit::{
    Process,
    relay::{Connection, Relay},
};
use std::{
    fs,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

fn spawn(server: &Server, args: &[&str]) -> Process {
    let mut command = Command::new(ETCDCTL);
    command.args(["--endpoints", server.endpoint()]).args(args).current_dir(server.dir.path());
    Process::spawn(command)
}

#[test]
fn watch_runs_its_command_for_every_change_of_a_burst() {
    let server = Server::start();
    server.put("k", "0");
    let script = "echo $ETCD_WATCH_VALUE >>seen; until [ -e go ] || [ ! -e seen ]; do sleep 0.01; done";
    let watch = spawn(&server, &["watch", "k", "--rev=1", "--", "sh", "-c", script]);
    let seen = || fs::read_to_string(server.dir.path().join("seen")).unwrap_or_default();
    watch.wait_until(|| (!seen().is_empty()).then_some(())).unwrap();
    (1..=10).for_each(|value| server.put("k", &value.to_string()));
    fs::write(server.dir.path().join("go"), "").unwrap();
    let all: Vec<_> = (0..=10).map(|value| format!("\"{value}\"")).collect();
    watch.wait_until(|| (seen().lines().count() == all.len()).then_some(())).unwrap();
    assert_eq!(seen().lines().collect::<Vec<_>>(), all);
}

#[test]
#[ignore = "full tier"]
fn a_mirror_outlasts_an_outage_and_a_compaction() {
    let (source, destination) = (Server::start(), Server::start());
    let contents = |server: &Server| server.ctl(&["get", "--prefix", ""]).1;
    source.put("gone", "soon");
    let is_down = Arc::new(AtomicBool::new(false));
    let refuses = is_down.clone();
    let relay = Relay::start_on_thread(move |connection: Connection| {
        let refuses = refuses.load(Ordering::SeqCst);
        async move {
            if !refuses {
                connection.forward().await;
            }
        }
    });
    relay.set_target(destination.endpoint());
    let mirror = spawn(&source, &["make-mirror", &relay.address().to_string()]);
    destination.wait_for_keys("gone", 1);

    is_down.store(true, Ordering::SeqCst);
    relay.cut();
    // More than a watch queues.
    for number in 0..40 {
        source.put(&format!("k{}", number % 7), &format!("{number:02}").repeat([1, 300_000][number % 2]));
    }
    source.ctl(&["del", "gone"]);
    source.put("last", "1");
    // The mirror may be starved, and a compaction ends a watcher that is behind.
    let spilled = || {
        let files = fs::read_dir(format!("/proc/{}/fd", mirror.pid())).ok()?.flatten();
        files.filter_map(|file| fs::metadata(file.path()).ok()).find(|file| file.len() > 7_800_000)
    };
    mirror.wait_until(spilled).unwrap();
    assert_eq!(source.ctl(&["compact", "42"]).0, Some(0));
    is_down.store(false, Ordering::SeqCst);
    mirror.wait_until(|| destination.ctl(&["get", "last"]).1.starts_with("last").then_some(())).unwrap();
    assert!(contents(&source) == contents(&destination));
}

#[test]
#[ignore = "full tier"]
fn a_mirror_repeats_a_write_whose_connection_breaks() {
    let (source, destination) = (Server::start(), Server::start());
    source.put("k", &"v".repeat(100_000));
    let mut is_first = true;
    let relay = Relay::start_on_thread(move |connection: Connection| {
        let limit_bytes = if std::mem::take(&mut is_first) { 50_000 } else { u64::MAX };
        async move {
            let Ok((mut requests, mut responses)) = connection.dial().await else { return };
            tokio::select! {
                () = requests.forward_up_to(limit_bytes) => {}
                () = responses.forward() => {}
            }
        }
    });
    relay.set_target(destination.endpoint());
    let mirror = spawn(&source, &["make-mirror", &relay.address().to_string()]);
    mirror.wait_for_log("the destination is unavailable");
    destination.wait_for_keys("k", 1);
}

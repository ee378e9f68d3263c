//! Commands that fall behind a watch: the command of `watch`, and a mirror whose destination is down.

use super::server::{ETCDCTL, Server};
use oxetcd_testkit::{
    Process,
    relay::{Connection, Pipe, Relay},
};
use std::{
    fs, io,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::watch,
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
    for value in 1..=10 {
        server.put("k", &value.to_string());
    }
    fs::write(server.dir.path().join("go"), "").unwrap();
    let all: Vec<_> = (0..=10).map(|value| format!("\"{value}\"")).collect();
    watch.wait_until(|| (seen().lines().count() == all.len()).then_some(())).unwrap();
    assert_eq!(seen().lines().collect::<Vec<_>>(), all);
}

#[test]
#[ignore = "full tier"]
fn a_mirror_outlasts_an_outage_and_a_compaction() {
    let source = Server::start();
    let destination = Server::start();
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
    let source = Server::start();
    let destination = Server::start();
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

/// The key whose write [`delay_one_write`] holds back.
const DELAYED_KEY: &str = "the delayed key";

/// What [`delay_one_write`] does.
#[derive(Clone, Copy, PartialEq)]
enum Delay {
    Off,
    /// It waits for a write of [`DELAYED_KEY`].
    Armed,
    /// It holds that write, and has closed the client's connection.
    Holding,
    /// It delivers the write. When the member has responded, the state is `Off` again.
    Released,
}

/// Forwards a connection as a proxy does that delivers a request long after its client has gone.
async fn delay_one_write(connection: Connection, delay: watch::Sender<Delay>) -> io::Result<()> {
    const DATA_FRAME: u8 = 0;
    let (mut requests, mut responses) = connection.dial().await?;
    let held = loop {
        let mut bytes = Vec::with_capacity(1 << 16);
        tokio::select! {
            read = requests.from.read_buf(&mut bytes) => if read? == 0 { return Ok(()) },
            () = responses.forward() => return Ok(()),
        }
        let has_key = bytes.windows(DELAYED_KEY.len()).any(|window| window == DELAYED_KEY.as_bytes());
        if has_key && *delay.borrow() == Delay::Armed {
            break bytes;
        }
        requests.to.write_all(&bytes).await?;
    };
    delay.send_replace(Delay::Holding);
    let Pipe { from: mut from_member, to: to_client } = responses;
    drop((requests.from, to_client));
    delay.subscribe().wait_for(|delay| *delay == Delay::Released).await.map_err(io::Error::other)?;
    requests.to.write_all(&held).await?;
    loop {
        let mut header = [0; 9];
        from_member.read_exact(&mut header).await?;
        let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
        from_member.read_exact(&mut vec![0; length as usize]).await?;
        if header[3] == DATA_FRAME {
            delay.send_replace(Delay::Off);
            return Ok(());
        }
    }
}

#[test]
#[ignore = "full tier"]
fn a_late_copy_of_a_mirrored_write_changes_nothing() {
    let source = Server::start();
    let destination = Server::start();
    let delay = watch::Sender::new(Delay::Off);
    let shared = delay.clone();
    let relay = Relay::start_on_thread(move |connection| {
        let serving = delay_one_write(connection, shared.clone());
        async move { drop(serving.await) }
    });
    relay.set_target(destination.endpoint());
    source.put("first", "1");
    let mirror = spawn(&source, &["make-mirror", &relay.address().to_string()]);
    destination.wait_for_keys("first", 1);
    let wait_for = |state| mirror.wait_until(|| (*delay.borrow() == state).then_some(())).unwrap();
    let contents = |server: &Server| server.ctl(&["get", "--prefix", ""]).1;
    let write = |value: Option<&str>| match value {
        Some(value) => source.put(DELAYED_KEY, value),
        None => assert_eq!(source.ctl(&["del", DELAYED_KEY]).0, Some(0)),
    };
    let changes = [
        (Some("created"), Some("updated")),
        (Some("old"), Some("new")),
        (None, Some("created again")),
        (Some("to be deleted"), None),
    ];
    for (delayed, later) in changes {
        delay.send_replace(Delay::Armed);
        write(delayed);
        wait_for(Delay::Holding);
        write(later);
        let expected = contents(&source);
        mirror.wait_until(|| (contents(&destination) == expected).then_some(())).unwrap();
        delay.send_replace(Delay::Released);
        wait_for(Delay::Off);
        assert_eq!(contents(&destination), expected, "{delayed:?}, then {later:?}");
    }
}

#[test]
#[ignore = "full tier"]
fn a_mirror_writes_where_its_comparison_fails_or_is_refused() {
    let source = Server::start();
    let destination = Server::start_with("http", &["--bcrypt-cost=4", "--max-request-bytes=2000"]);
    for command in [
        "user add root:pw",
        "user add writer:pw",
        "role add writer",
        "role grant-permission writer write --prefix write-only/",
        "user grant-role writer writer",
        "auth enable",
    ] {
        assert_eq!(destination.ctl(&Vec::from_iter(command.split(' '))).0, Some(0), "{command}");
    }
    let as_root = |args: &[&str]| destination.ctl(&[&["--user=root:pw"], args].concat()).1;
    for (user, prefix) in [("root:pw", "any/"), ("writer:pw", "write-only/")] {
        let flags = ["make-mirror", "--dest-user", user, "--prefix", prefix, destination.endpoint()];
        let mirror = spawn(&source, &flags);
        let expect_mirrored = |key: &str, value: &str| {
            source.put(key, value);
            let is_mirrored = || as_root(&["get", key, "--print-value-only"]).trim() == value;
            mirror.wait_until(|| is_mirrored().then_some(())).unwrap();
        };
        let key = format!("{prefix}key");
        expect_mirrored(&key, "first");
        as_root(&["put", &key, "changed by another client"]);
        expect_mirrored(&key, "second");
        as_root(&["del", &key]);
        expect_mirrored(&key, "third");
        // The put fits the destination's limit, but a comparison repeats the key.
        expect_mirrored(&format!("{prefix}{}", "k".repeat(1200)), "large");
    }
}

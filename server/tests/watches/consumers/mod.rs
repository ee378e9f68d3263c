//! Every consumer of watches in every scenario: each gets the whole sequence of changes, in order, or a clear
//! error.
//!
//! The consumers of a scenario run together, and watch the same directory of one member.

mod commands;
mod sockets;
mod writes;

use crate::api::proxies::proxy_at;
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, join_all, ready},
    stream::BoxStream,
};
use oxetcd_testkit::{Member, Signal, server_program};
use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::timeout};
use writes::{Sequence, Writer};

/// The longest wait for a consumer's next item.
const PATIENCE: Duration = Duration::from_secs(60);

struct Scenario {
    name: &'static str,
    /// The changes before the restart, if there is one. Another burst and a deletion follow.
    changes: usize,
    /// Nobody reads during those changes.
    is_slow: bool,
    /// Those who can request progress after every write.
    requests_progress: bool,
    /// The signal that stops the member between the bursts.
    restart: Option<Signal>,
}

const BURST: Scenario =
    Scenario { name: "burst", changes: 21, is_slow: false, requests_progress: false, restart: None };

const SCENARIOS: [Scenario; 5] = [
    BURST,
    Scenario { name: "progress", requests_progress: true, ..BURST },
    Scenario { name: "restart", requests_progress: true, restart: Some(Signal::TERM), ..BURST },
    Scenario { name: "crash", is_slow: true, restart: Some(Signal::KILL), ..BURST },
    // Over 10 MB, which fills the sockets and the client's queue.
    Scenario { name: "slow", changes: 280, is_slow: true, requests_progress: true, ..BURST },
];

#[derive(Clone, Copy, PartialEq)]
enum Api {
    V3,
    V2,
    /// v2, with commands that run concurrently, and so print in any order.
    V2Unordered,
}

/// When a consumer may end with an error.
#[derive(Clone, Copy, PartialEq)]
enum MayFail {
    Never,
    AtRestart,
    /// Also when it is behind, which on a busy machine it can be in any scenario.
    Always,
}

type Open = fn(Target) -> BoxFuture<'static, Feed>;

#[rustfmt::skip]
const CONSUMERS: [(&str, Api, MayFail, Open); 13] = [
    ("client",             Api::V3, MayFail::Never,     |to| sockets::client(to.member, 0, to).boxed()),
    ("proxy",              Api::V3, MayFail::Never,     |to| sockets::client(to.proxy, 0, to).boxed()),
    ("proxy, from before", Api::V3, MayFail::Never,     |to| sockets::client(to.proxy, 1, to).boxed()),
    ("gateway",            Api::V3, MayFail::AtRestart, |to| sockets::gateway(to).boxed()),
    ("WebSocket",          Api::V3, MayFail::AtRestart, |to| sockets::websocket(to).boxed()),
    ("watch",              Api::V3, MayFail::AtRestart, |to| ready(commands::watch(&to)).boxed()),
    ("watch -i",           Api::V3, MayFail::AtRestart, |to| ready(commands::interactive_watch(to)).boxed()),
    ("watch -- COMMAND",   Api::V3, MayFail::AtRestart, |to| ready(commands::watch_with_command(&to)).boxed()),
    ("make-mirror",        Api::V3, MayFail::Never,     |to| commands::make_mirror(to).boxed()),
    ("v2 wait",            Api::V2, MayFail::AtRestart, |to| ready(sockets::v2_wait(to)).boxed()),
    ("v2 stream",          Api::V2, MayFail::Always,    |to| sockets::v2_stream(to).boxed()),
    ("v2 watch",           Api::V2, MayFail::AtRestart, |to| ready(commands::v2_watch(&to)).boxed()),
    ("v2 exec-watch", Api::V2Unordered, MayFail::AtRestart, |to| ready(commands::v2_exec_watch(&to)).boxed()),
];

/// The consumers that can request progress.
const REQUESTERS: [&str; 6] = ["client", "proxy", "proxy, from before", "gateway", "WebSocket", "watch -i"];

/// What a consumer watches, and where.
#[derive(Clone)]
struct Target {
    member: SocketAddr,
    proxy: SocketAddr,
    /// The destination of mirrors.
    mirror: SocketAddr,
    /// The prefix of the keys, with a slash at both ends.
    dir: String,
    /// The revision and the v2 index before the first change.
    revision: i64,
    index: i64,
    /// Changes whenever progress is to be requested.
    progress: watch::Receiver<()>,
}

/// A key, and the length of its new value: 0 for a deletion.
type Change = (String, usize);

enum Item {
    Change(Change),
    Progress(i64),
    Error(String),
}

/// A consumer's output. It is read only while it is polled, and dropping it stops the consumer.
type Feed = BoxStream<'static, Item>;

/// What a consumer has delivered.
#[derive(Default)]
struct Received {
    changes: Vec<Change>,
    /// Each progress revision, and the number of changes before it.
    progress: Vec<(i64, usize)>,
    /// The error that it has reported, or else how it has stopped.
    end: Option<Result<String, &'static str>>,
}

impl Received {
    async fn read(&mut self, feed: &mut Feed, count: usize) {
        while self.changes.len() < count && self.end.is_none() {
            match timeout(PATIENCE, feed.next()).await {
                Ok(Some(Item::Change(change))) => self.changes.push(change),
                Ok(Some(Item::Progress(revision))) => self.progress.push((revision, self.changes.len())),
                Ok(Some(Item::Error(error))) => self.end = Some(Ok(error)),
                Ok(None) => self.end = Some(Err("ended without an error")),
                Err(_) => self.end = Some(Err("went silent")),
            }
        }
    }

    /// Requests progress until a response follows the last change. A server ignores requests while a watcher
    /// is behind.
    async fn read_progress(&mut self, feed: &mut Feed, writer: &Writer) {
        let deadline = Instant::now() + PATIENCE;
        while self.end.is_none() && self.progress.last().is_none_or(|(_, count)| *count < self.changes.len())
        {
            writer.request_progress();
            match timeout(Duration::from_millis(100), feed.next()).await {
                Ok(Some(Item::Progress(revision))) => self.progress.push((revision, self.changes.len())),
                Ok(_) => self.end = Some(Err("got something else than progress")),
                Err(_) if Instant::now() > deadline => self.end = Some(Err("got no progress")),
                Err(_) => {}
            }
        }
    }

    fn judge(&self, expected: &Sequence, may_fail: bool) -> Result<(), String> {
        for (at, change) in self.changes.iter().enumerate() {
            if *change != expected[at].1 {
                return Err(format!("change {at} is {change:?}, not {:?}", expected[at].1));
            }
        }
        for (revision, count) in &self.progress {
            if expected.partition_point(|(at, _)| at <= revision) != *count {
                return Err(format!("progress {revision} follows {count} changes"));
            }
        }
        let count = self.changes.len();
        match &self.end {
            Some(Ok(error)) if !may_fail || count == 0 => {
                Err(format!("failed after {count} changes: {error}"))
            }
            Some(Err(how)) => Err(format!("{how} after {count} changes")),
            _ => Ok(()),
        }
    }
}

struct Reader {
    api: Api,
    feed: Feed,
    received: Received,
}

/// Reads until each consumer has ended, or has the first `count` changes. `deleted` more are expected of v3.
async fn read_all(readers: &mut [Reader], count: usize, deleted: usize) {
    join_all(readers.iter_mut().map(|Reader { api, feed, received }| {
        received.read(feed, count + if *api == Api::V3 { deleted } else { 0 })
    }))
    .await;
}

/// Runs a scenario, and returns the faults of its consumers.
async fn run(scenario: &Scenario, member: &mut Member, proxy: SocketAddr, mirror: &Member) -> Vec<String> {
    let dir = format!("/{}/", scenario.name);
    let (mut writer, progress) = Writer::new(member.client, &dir, scenario.requests_progress).await;
    let (revision, index) = writer.position().await;
    let target =
        Target { member: member.client, proxy, mirror: mirror.client, dir, revision, index, progress };
    let mut readers = Vec::new();
    for (_, api, _, open) in CONSUMERS {
        readers.push(Reader { api, feed: open(target.clone()).await, received: Received::default() });
    }
    // Once a consumer has the first change, it is connected.
    writer.burst(1).await;
    read_all(&mut readers, 1, 0).await;
    let first = 1 + scenario.changes;
    if scenario.is_slow {
        mirror.process().signal(Signal::STOP);
        writer.burst(scenario.changes).await;
        mirror.process().signal(Signal::CONT);
    } else {
        // Half of the changes stay unread.
        tokio::join!(writer.burst(scenario.changes), read_all(&mut readers, first / 2, 0));
    }
    let rest = async {
        if let Some(signal) = scenario.restart {
            member.process().signal(signal);
            member.process().wait_async().await;
            member.spawn().expect("the member starts");
            member.process().wait_until_async(|| member.is_serving().then_some(())).await.expect("it serves");
            writer.reconnect().await;
        }
        writer.burst(BURST.changes).await;
        writer.delete().await;
    };
    tokio::join!(rest, read_all(&mut readers, first + BURST.changes, writes::DELETED));
    for ((name, ..), Reader { feed, received, .. }) in CONSUMERS.iter().zip(&mut readers) {
        if scenario.requests_progress && REQUESTERS.contains(name) {
            received.read_progress(feed, &writer).await;
        }
    }
    let verdicts = CONSUMERS.iter().zip(&mut readers).filter_map(|((name, api, may_fail, _), reader)| {
        if *api == Api::V2Unordered {
            reader.received.changes.sort();
        }
        let expected = if *api == Api::V3 { &writer.v3 } else { &writer.v2 };
        let may_fail =
            *may_fail == MayFail::Always || *may_fail == MayFail::AtRestart && scenario.restart.is_some();
        let fault = reader.received.judge(expected, may_fail).err()?;
        Some(format!("{}: {name}: {fault}", scenario.name))
    });
    verdicts.collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn every_consumer_gets_every_change_or_an_error() {
    let dir = tempfile::tempdir().expect("a directory");
    let start = |name| {
        let member = Member::new(server_program(), name, dir.path());
        member.with_flags(["--unsafe-no-fsync"]).start_alone().expect("a member")
    };
    let mut member = start("source");
    let mirror = start("mirror");
    let proxy = proxy_at(&member.client.to_string(), &[]);
    for scenario in &SCENARIOS {
        let faults = run(scenario, &mut member, proxy.address.parse().expect("an address"), &mirror).await;
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}

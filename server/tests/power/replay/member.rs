//! Power cuts in the life of a single member. Each image must start, with the state after the last
//! acknowledged request or a later one.

use super::{
    cuts::{Cuts, Points, Verdict, WriteImage},
    recording::{Recording, new_root},
    state::{DATABASE, State, WAL, call, engines, member, put, read_log, recover, stopped_member},
};
use crate::support::{Server, files};
use oxetcd_datadir::{Database, open_reader};
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::Path,
    time::Duration,
};

/// A value that a defragmentation must erase, and its base64.
const SECRET: &str = "secret";
const SECRET_BASE64: &str = "c2VjcmV0";
const CACHE: &str = "data/member/index-cache";

/// What an acknowledgement promises of every later start.
#[derive(Clone)]
struct Promise {
    state: State,
    /// `db` no longer holds [`SECRET`].
    is_erased: bool,
    /// The start uses the index cache.
    is_cached: bool,
    /// There is a `db` for etcd.
    has_database: bool,
}

/// A recorded run of a member, with one client.
struct Run<'a> {
    root: &'a Path,
    engine: &'a str,
    server: Server,
    recording: Recording,
    /// What holds at the start, and then one promise for each acknowledgement.
    promises: Vec<Promise>,
}

impl<'a> Run<'a> {
    fn start(root: &'a Path, engine: &'a str, flags: &[&str]) -> Self {
        let recording = Recording::begin(root);
        let server = Server::ready(recording.spawn(member(root, flags).args(["--backend", engine]))).unwrap();
        let state = State::of(&server).unwrap();
        let promises = vec![Promise { state, is_erased: false, is_cached: false, has_database: false }];
        Run { root, engine, server, recording, promises }
    }

    fn request(&mut self, method: &str, request: &Value) -> &mut Promise {
        let response = call(&self.server, method, request).unwrap();
        self.recording.acknowledge(method, response.as_bytes());
        let state = State::of(&self.server).unwrap();
        self.promises.push(Promise { state, ..*self.promises.last().unwrap() });
        self.promises.last_mut().unwrap()
    }

    fn wait_until(&self, holds: impl Fn() -> bool) {
        self.server.process().wait_until(|| holds().then_some(())).unwrap();
    }

    /// Stops the member, and checks the cuts of the whole run.
    fn check(self) -> Cuts<'a> {
        let Run { root, engine, server, mut recording, mut promises } = self;
        server.process().terminate();
        recording.wait(server.process());
        let last = promises.last().unwrap().clone();
        promises.push(Promise {
            is_cached: root.join(CACHE).exists(),
            has_database: root.join(DATABASE).exists(),
            ..last
        });
        Cuts::check(engine, recording.finish(), move |image| judge(image, engine, &promises))
    }
}

fn judge(image: WriteImage, engine: &str, promises: &[Promise]) -> Verdict {
    let root = image();
    read_log(root.path())?;
    let database = root.path().join(DATABASE);
    let is_erased = !String::from_utf8_lossy(&fs::read(&database).unwrap_or_default()).contains(SECRET);
    let has_database =
        open_reader(&database, Duration::from_secs(60)).is_ok_and(|reader| reader.check().is_ok());
    let found = recover(root.path(), &["--backend", engine])?;
    if Points::for_engine(engine) == Points::All {
        found.state.expect_in(root.path()).map_err(|error| format!("at the second start, {error}"))?;
    }
    let is_kept = |promise: &Promise| {
        promise.state == found.state
            && (is_erased || !promise.is_erased)
            && (found.is_from_cache || !promise.is_cached)
            && (has_database || !promise.has_database)
    };
    promises
        .iter()
        .rposition(is_kept)
        .ok_or_else(|| format!("the member never had {:?} (erased: {is_erased})", found.state))
}

#[test]
#[ignore = "full tier"]
fn first_start_commits_segment_cuts_and_raft_snapshots() {
    for engine in engines() {
        let root = new_root();
        let flags = [
            "--snapshot-count=4",
            "--snapshot-catchup-entries=1",
            "--max-wals=1",
            "--max-snapshots=1",
            "--stop-export-timeout=0",
        ];
        let mut run = Run::start(root.path(), engine, &flags);
        let first_segment = files(&root.path().join(WAL), "wal").remove(0);
        run.request("kv/put", &put(0, 4_000));
        run.request("kv/put", &put(1, 9_000));
        while first_segment.exists() {
            assert!(run.promises.len() < 1000, "the first segment is never purged");
            run.request("kv/put", &put(run.promises.len(), 30));
        }
        run.request("kv/put", &put(0, 600));
        let mut cuts = run.check();
        if engine == "bolt" {
            cuts.assert_needs_syncs_before_meta_pages();
        }
    }
}

#[test]
#[ignore = "full tier"]
fn compaction_defragmentation_and_the_index_cache() {
    for engine in engines() {
        let (root, _) = stopped_member(engine);
        let is_bolt = engine == "bolt";
        let flags = ["--stop-export-timeout=0"];
        let server = Server::launch(member(root.path(), &flags)).unwrap();
        // One lease stays, because an empty list of leases would look like the response to the compaction.
        for id in [7, 8] {
            call(&server, "lease/grant", &json!({"ID": id, "TTL": 86_400})).unwrap();
        }
        // The first value keeps the store large enough for a cache. The second is longer than all later
        // writes together.
        call(&server, "kv/put", &put(9, 33_000)).unwrap();

        call(&server, "kv/put", &json!({"key": "gone", "value": SECRET_BASE64.repeat(20_000), "lease": 7}))
            .unwrap();
        server.process().wait_until(|| (!is_bolt || root.path().join(CACHE).exists()).then_some(())).unwrap();
        assert!(server.terminate().success());

        let mut run = Run::start(root.path(), engine, &flags);
        run.wait_until(|| !is_bolt || run.server.process().log().contains("checked the database"));
        run.request("lease/revoke", &json!({"ID": 7}));
        run.request("kv/put", &put(0, 30));
        run.request("kv/compaction", &json!({"revision": 11, "physical": true}));
        run.request("maintenance/defragment", &json!({})).is_erased = is_bolt;
        run.request("kv/put", &put(1, 30));
        let mut cuts = run.check();
        if is_bolt {
            assert!(root.path().join(CACHE).exists());
            cuts.assert_needs_sync("snap", "acknowledge maintenance/defragment");
        }
    }
}

#[test]
#[ignore = "full tier"]
fn takeover_from_etcd_and_the_way_back() {
    for engine in engines() {
        let (root, state) = stopped_member("bolt");
        erase_signatures(&root.path().join(DATABASE));
        let mut run = Run::start(root.path(), engine, &[]);
        assert_eq!(run.promises[0].state, state);
        run.request("kv/put", &put(0, 600));
        run.check();
        assert!(Database::is_ours(&root.path().join(DATABASE)));
    }
}

/// Clears the unused ends of both meta pages, as etcd's commits do.
fn erase_signatures(database: &Path) {
    let file = File::options().write(true).open(database).unwrap();
    for page in [0, 4096] {
        file.write_all_at(&[0; 4096 - 80], page + 80).unwrap();
    }
    assert!(!Database::is_ours(database));
}

#[test]
#[ignore = "full tier"]
fn repair_of_a_torn_log() {
    if !engines().contains(&"bolt") {
        return;
    }
    let (root, state) = stopped_member("bolt");
    let database = fs::read(root.path().join(DATABASE)).unwrap();
    let server = Server::launch(member(root.path(), &[])).unwrap();
    call(&server, "kv/put", &json!({"key": "torn", "value": SECRET_BASE64.repeat(400)})).unwrap();
    server.kill();
    // An earlier power cut has lost a sector in the middle of that put, which was therefore never applied.
    fs::write(root.path().join(DATABASE), database).unwrap();
    let segment = files(&root.path().join(WAL), "wal").pop().unwrap();
    let mut bytes = fs::read(&segment).unwrap();
    let value_at = bytes.windows(SECRET.len()).position(|part| part == SECRET.as_bytes()).unwrap();
    bytes[value_at.next_multiple_of(512)..][..512].fill(0);
    fs::write(&segment, bytes).unwrap();

    let mut run = Run::start(root.path(), "bolt", &[]);
    assert_eq!(run.promises[0].state, state);
    run.request("kv/put", &put(0, 3_000));
    run.check();
}

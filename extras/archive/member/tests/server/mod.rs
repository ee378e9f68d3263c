//! Continuous backups: `etcd --archive-url` and `etcdutl archive`.
//!
//! covers: etcdutl archive list --history
//! covers: etcdutl archive verify --history --identity
//! covers: etcdutl archive restore --history --identity --output --to-revision --to-time

mod cost;
mod damage;
mod histories;
mod members;
mod s3;
mod secrets;
mod state;
mod store_faults;
mod stores;

use crate::harness::member::LIMIT;
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_api::mvccpb::KeyValue;
use oxetcd_datadir::FileEngine;
use oxetcd_mvcc::Store;
use oxetcd_storage::Buffer;
use oxetcd_storage_bolt::Reader;
use oxetcd_testkit::{Server, beside, poll};
use serde_json::Value;
use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};
use tempfile::TempDir;

const AGE: &str = "oxetcd_archive_age_seconds";
const FAILURES: &str = "oxetcd_archive_failures_total";

/// A test's archive, and a directory for its files.
struct Archive {
    dir: TempDir,
    url: String,
    env: Vec<(&'static str, String)>,
}

impl Archive {
    /// An archive in a directory. Members reach it by a symbolic link, which [`Archive::set_available`] can
    /// break.
    fn new() -> Archive {
        let dir = TempDir::with_prefix("oxetcd-archive-").expect("a folder");
        let url = format!("file://{}", dir.path().join("objects").display());
        fs::create_dir(dir.path().join("objects")).expect("a folder");
        fs::write(dir.path().join("no-folder"), "").expect("a file");
        let archive = Archive { dir, url, env: Vec::new() };
        archive.set_available(true);
        archive
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn set_available(&self, is_available: bool) {
        symlink(self.path(if is_available { "objects" } else { "no-folder" }), self.path("next"))
            .expect("a link");
        fs::rename(self.path("next"), self.path("link")).expect("renamed");
    }

    /// A member's flags. Later ones override earlier ones.
    fn flags(&self, more: &[&str]) -> Vec<String> {
        let url = format!("--archive-url={}", self.url.replace("/objects", "/link"));
        [&url, "--archive-interval=100ms"].iter().chain(more).map(ToString::to_string).collect()
    }

    /// A single member on the data directory `name`. All of them have the same cluster id.
    fn start(&self, name: &str, more: &[&str]) -> Server {
        let mut command = Server::command(&self.path(name), &[]);
        command.args(self.flags(more)).envs(self.env.clone());
        Server::launch(command).unwrap_or_else(|exited| panic!("not started: {exited:?}"))
    }

    /// Runs `etcdutl archive`. Returns its JSON, or its whole output if it fails.
    fn run(&self, command: &str, args: &[&str]) -> Result<Value, String> {
        let mut etcdutl = Command::new(beside("oxetcd-cli", "etcdutl"));
        etcdutl.args(["archive", command, &self.url, "-w", "json"]).args(args).envs(self.env.clone());
        let output = etcdutl.current_dir(self.dir.path()).output().expect("etcdutl starts");
        match output.status.code() {
            Some(0) => {
                assert!(!String::from_utf8_lossy(&output.stderr).contains("Error"), "{output:?}");
                Ok(serde_json::from_slice(&output.stdout).expect("JSON"))
            }
            Some(1) => Err(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()),
            _ => panic!("{output:?}"),
        }
    }

    /// The name and the spans of revisions of each history.
    fn histories(&self) -> Vec<(String, Vec<(i64, i64)>)> {
        let revision = |span: &Value, end| span[end]["revision"].as_i64().expect("a revision");
        let history = |history: &Value| {
            let spans = history["spans"].as_array().expect("spans").iter();
            let spans = spans.map(|span| (revision(span, "first"), revision(span, "last")));
            (history["history"].as_str().expect("a name").to_owned(), spans.collect())
        };
        self.run("list", &[]).iter().filter_map(Value::as_array).flatten().map(history).collect()
    }

    fn spans(&self) -> Vec<Vec<(i64, i64)>> {
        self.histories().into_iter().map(|(_, spans)| spans).collect()
    }

    async fn reaches(&self, revision: i64) {
        let reached =
            || self.spans().last().and_then(|spans| spans.last()).is_some_and(|span| span.1 >= revision);
        until(&format!("revision {revision} is archived"), reached).await;
    }

    /// Restores to `restored.db`, and returns its revision and keys.
    fn restore(&self, args: &[&str]) -> Result<(i64, Vec<KeyValue>), String> {
        let _ = fs::remove_file(self.path("restored.db"));
        let printed = self.run("restore", &[&["--output=restored.db"], args].concat());
        assert_eq!(self.path("restored.db").exists(), printed.is_ok(), "{printed:?}");
        let printed = printed?;
        let engine = FileEngine::new(Reader::open(self.path("restored.db")).expect("a database"));
        let (store, _) =
            Store::open(Arc::new(Buffer::new(Arc::new(engine))), &mut |_, _| {}).expect("a store");
        assert_eq!(printed["revision"], store.revision());
        let found = store.range(&everything()).and_then(|found| found.to_message()).expect("a range");
        Ok((store.revision(), found.kvs))
    }

    /// The restored value of the only key.
    fn value(&self, args: &[&str]) -> Result<String, String> {
        let (_, kvs) = self.restore(args)?;
        assert_eq!(kvs.len(), 1, "{kvs:?}");
        Ok(String::from_utf8_lossy(&kvs[0].value).into_owned())
    }

    /// The names of the objects in a directory that contain `part`, sorted.
    fn objects(&self, part: &str) -> Vec<String> {
        let root = self.path("objects");
        let name = |path: PathBuf| path.strip_prefix(&root).expect("below it").display().to_string();
        let mut names: Vec<_> =
            files(&root).into_iter().map(name).filter(|name| name.contains(part)).collect();
        names.sort();
        names
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn everything() -> RangeRequest {
    RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() }
}

/// Sets the key `k`, and returns the revision.
async fn put(url: &str, value: &str) -> i64 {
    use crate::harness::{ask, verdict::ask_until};
    ask_until(|| ask::put(url, "k", value)).await;
    ask_until(|| ask::get(url, "k")).await.header.expect("a header").revision
}

fn metric(server: &Server, name: &str) -> f64 {
    server.scrape().get(name).expect(name)
}

async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let in_time = poll::until_async(LIMIT, Duration::from_millis(30), async || holds()).await;
    assert!(in_time, "not in time: {what}");
}

fn stop(server: Server) {
    assert!(server.terminate().success());
}

//! A member whose keys a test reads and writes as bytes, through the client library.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, PATIENCE, Server},
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use oxetcd_client::{Client, Config};
use oxetcd_testkit::http::http_get;
use std::{
    collections::BTreeMap,
    process::{Command, Stdio},
};

pub(crate) type Keys = BTreeMap<Vec<u8>, Vec<u8>>;

pub(crate) struct Store {
    pub(crate) server: Server,
    client: Client,
    runtime: tokio::runtime::Runtime,
}

impl Store {
    pub(crate) fn start(flags: &[&str]) -> Self {
        let server = Server::start_with("http", &[flags, &["--unsafe-no-fsync"]].concat());
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let config = Config::new(vec![server.endpoint().to_owned()]);
        Store { client: runtime.block_on(Client::connect(config)).expect("a client"), server, runtime }
    }

    /// Runs a call of the client, which by itself would wait for a dead member forever.
    fn in_time<T>(&self, call: impl Future<Output = T>) -> T {
        self.runtime
            .block_on(async { tokio::time::timeout(PATIENCE, call).await })
            .expect("a response in time")
    }

    /// Returns the revision.
    pub(crate) fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> i64 {
        let put = PutRequest::new(key.as_ref().to_vec(), value.as_ref().to_vec());
        self.in_time(self.client.put(put)).expect("a put").header.expect("a header").revision
    }

    /// Runs one operation, and returns the revision.
    pub(crate) fn write(&self, operation: impl Into<RequestOp>) -> i64 {
        let txn = self.client.txn(TxnRequest::default().and_then(operation));
        self.in_time(txn).expect("a transaction").header.expect("a header").revision
    }

    /// Grants a lease that outlasts the test, and returns its id.
    pub(crate) fn grant(&self) -> i64 {
        self.in_time(self.client.lease_grant(LeaseGrantRequest::new(3600))).expect("a lease").id
    }

    /// The time that the member gives to `revision`. A busy machine can leave it unknown.
    pub(crate) fn time_of(&self, revision: i64) -> Option<jiff::Timestamp> {
        let (_, body) = http_get(self.server.endpoint(), &format!("/timeline?revisions={revision}"));
        let answer: serde_json::Value = serde_json::from_str(&body).expect("JSON");
        jiff::Timestamp::from_millisecond(answer["times_ms"][0].as_i64()?).ok()
    }

    /// Writes the key `mark` until a write has a time. Returns that write's revision and time.
    pub(crate) fn mark(&self) -> (i64, jiff::Timestamp) {
        let timed = (0..50)
            .map(|_| self.put("mark", ""))
            .find_map(|revision| Some((revision, self.time_of(revision)?)));
        timed.expect("a write with a time")
    }

    /// The keys below `prefix`, without it.
    pub(crate) fn keys(&self, prefix: &str) -> Keys {
        let range = self.client.range(RangeRequest::prefix(Bytes::from(prefix.to_owned())));
        let kvs = self.in_time(range).expect("a range").kvs;
        kvs.iter().map(|kv| (kv.key[prefix.len()..].to_vec(), kv.value.to_vec())).collect()
    }

    pub(crate) fn lease_of(&self, key: &'static str) -> i64 {
        self.in_time(self.client.range(RangeRequest::key(key))).expect("a range").kvs[0].lease
    }

    pub(crate) fn revision(&self) -> i64 {
        self.in_time(self.client.range(RangeRequest::key("-")))
            .expect("a range")
            .header
            .expect("a header")
            .revision
    }

    /// etcdctl with the words of `line`, in the member's directory.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(ETCDCTL);
        command.args(["--command-timeout=100s", "--endpoints", self.server.endpoint()]).args(line.split(' '));
        command.current_dir(self.server.dir.path()).stdin(Stdio::null()).stdout(Stdio::piped());
        command
    }

    /// The output of a command that must succeed without a warning.
    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> String {
        let output = self.command(line).output_in_time().expect("it starts");
        let problem = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && problem.is_empty(), "{line}: {problem}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// The standard output and standard error of a command that must exit with `code`.
    #[track_caller]
    pub(crate) fn exits(&self, line: &str, code: i32) -> (String, String) {
        let output = self.command(line).output_in_time().expect("it starts");
        let [shown, problem] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("text"));
        assert_eq!(output.status.code(), Some(code), "{line}: {shown}{problem}");
        (shown, problem)
    }

    /// The output of an import that must succeed, and announce that it takes several transactions.
    #[track_caller]
    pub(crate) fn ok_in_parts(&self, line: &str) -> String {
        let (shown, notice) = self.exits(line, 0);
        assert!(
            notice.starts_with("The plan changes") && notice.contains("\nTo resume it: etcdctl "),
            "{notice}"
        );
        shown
    }

    /// Checks that a command fails with `code` and `message`, and changes no key.
    #[track_caller]
    pub(crate) fn fails(&self, line: &str, code: i32, message: &str) {
        let before = self.keys("");
        let output = self.command(line).output_in_time().expect("it starts");
        let problem = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(code) && problem.contains(message),
            "{line}: {}: {problem}",
            output.status
        );
        assert!(self.keys("") == before, "{line} changed keys");
    }

    /// Writes the file `f` in the member's directory.
    pub(crate) fn file(&self, text: impl AsRef<[u8]>) {
        std::fs::write(self.server.dir.path().join("f"), text).expect("a file");
    }
}

/// A line of an export.
pub(crate) fn line(key: impl AsRef<str>, value: &str) -> String {
    format!("{}\n", serde_json::json!({"key": key.as_ref(), "value": value}))
}

//! A member in a temporary directory, and etcdctl calls to it.

use super::deadline::OutputInTime as _;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use oxetcd_testkit::{http::http, poll};
use std::{
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};
use tempfile::TempDir;

/// Timeout for anything that must happen, on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// The program under test.
pub(crate) const ETCDCTL: &str = env!("CARGO_BIN_EXE_etcdctl");

/// A single member with an empty store. Killed on drop.
pub(crate) struct Server {
    member: oxetcd_testkit::Server,
    pub(crate) dir: TempDir,
}

impl Server {
    pub(crate) fn start() -> Self {
        Server::start_with("http", &[])
    }

    /// A member that serves TLS with a self-signed certificate.
    pub(crate) fn start_encrypted() -> Self {
        Server::start_with("https", &["--auto-tls"])
    }

    /// The path of the self-signed certificate.
    pub(crate) fn certificate(&self) -> PathBuf {
        self.dir.path().join("data/fixtures/client/cert.pem")
    }

    pub(crate) fn start_with(scheme: &str, flags: &[&str]) -> Self {
        let dir = TempDir::with_prefix("pty-").expect("a folder can be made");
        let listen = format!("--listen-client-urls={scheme}://127.0.0.1:0");
        let advertise = format!("--advertise-client-urls={scheme}://127.0.0.1:2379");
        let flags = [&[&*listen, &*advertise], flags].concat();
        Server { member: oxetcd_testkit::Server::start(&dir.path().join("data"), &flags), dir }
    }

    /// The client address.
    pub(crate) fn endpoint(&self) -> &str {
        self.member.endpoint()
    }

    /// Sends SIGTERM and waits for the exit. The directory stays.
    pub(crate) fn stop(&mut self) {
        self.member.process().terminate();
    }

    /// Sends SIGKILL and waits for the exit. The directory stays.
    pub(crate) fn kill(&mut self) {
        self.member.process().kill();
    }

    /// Runs etcdctl, and returns its exit code, stdout and stderr.
    pub(crate) fn ctl(&self, args: &[&str]) -> (Option<i32>, String, String) {
        let output = Command::new(ETCDCTL)
            .args(["--command-timeout=100s", "--endpoints", self.endpoint()])
            .args(args)
            .stdin(Stdio::null())
            .output_in_time()
            .expect("etcdctl can be started");
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        (output.status.code(), text(output.stdout), text(output.stderr))
    }

    /// Writes a key without starting a process, and so without its limit on arguments.
    pub(crate) fn put(&self, key: &str, value: &str) {
        let request = format!(r#"{{"key":"{}","value":"{}"}}"#, STANDARD.encode(key), STANDARD.encode(value));
        assert_eq!(http(self.endpoint(), "POST", "/v3/kv/put", &request).status, 200);
    }

    /// Waits until this many keys have this prefix, and returns them.
    pub(crate) fn wait_for_keys(&self, prefix: &str, count: usize) -> Vec<String> {
        let keys = poll::retry(PATIENCE, Duration::from_millis(20), || {
            let (code, keys, problem) = self.ctl(&["get", "--prefix", "--keys-only", prefix]);
            assert_eq!(code, Some(0), "{problem}");
            let keys: Vec<_> = keys.lines().filter(|key| !key.is_empty()).map(str::to_owned).collect();
            if keys.len() == count { Ok(keys) } else { Err(keys) }
        });
        keys.unwrap_or_else(|keys| panic!("{count} keys were to come, these are there: {keys:?}"))
    }
}

//! Runs command lines as a user would paste them into a shell, with the binaries under test.

use crate::harness::{member::LIMIT, tls::Pki};
use oxetcd_testkit::beside;
use std::{
    env, fmt,
    path::{self, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};
use tempfile::TempDir;
use tokio::{
    process::Command,
    time::{Instant, sleep, timeout},
};

/// The errors that an election, a young cluster or an overloaded machine can cause. The command may have had
/// its effect nevertheless.
const TRANSIENT: [&str; 9] = [
    "deadline exceeded",
    "timed out",
    "no leader",
    "leader changed",
    "unhealthy cluster",
    "Unavailable",
    "connection",
    "transport",
    "revision of auth store is old",
];
/// The errors of a command whose earlier attempt has taken effect.
const DONE: [&str; 3] = ["already exists", "member not found", "has been compacted"];
const RETRY_PAUSE: Duration = Duration::from_millis(300);

pub(super) struct Shell {
    /// The directory of `etcd`, `etcdctl` and `etcdutl`.
    binaries: PathBuf,
    /// The working directory.
    dir: TempDir,
    pki: Option<Arc<Pki>>,
    /// The value of `ETCDCTL_ENDPOINTS`.
    pub(super) endpoints: Vec<String>,
}

/// The result of a command line. It displays as a transcript.
pub(super) struct Outcome {
    line: String,
    pub(super) is_success: bool,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl Shell {
    pub(super) fn new(pki: Option<Arc<Pki>>) -> Shell {
        let binaries = match env::var_os("OXETCD_BINARIES") {
            Some(dir) => path::absolute(dir).expect("a path"),
            // All three are in one directory. Asking for each makes sure that it is up to date.
            None => {
                beside("oxetcd-cli", "etcdctl");
                beside("oxetcd-cli", "etcdutl");
                beside("oxetcd-server", "etcd").with_file_name("")
            }
        };
        let dir = TempDir::with_prefix("oxetcd-life-").expect("a directory");
        Shell { binaries, dir, pki, endpoints: Vec::new() }
    }

    /// The server under test.
    pub(super) fn server(&self) -> PathBuf {
        self.binaries.join("etcd")
    }

    /// A path in the working directory.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs `line` once. Without authentication, `user` makes no difference.
    pub(super) async fn run_as(&self, user: &str, line: &str) -> Outcome {
        let search_path = format!("{}:{}", self.binaries.display(), env::var("PATH").unwrap_or_default());
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(self.dir.path()).stdin(Stdio::null()).kill_on_drop(true);
        command.env("PATH", search_path).env("ETCDCTL_ENDPOINTS", self.endpoints.join(","));
        command.envs(self.pki.iter().flat_map(|pki| pki.etcdctl_variables(user)));
        let output = timeout(2 * LIMIT, command.output()).await;
        let output = output.unwrap_or_else(|_| panic!("`{line}` hangs")).expect("the shell starts");
        Outcome {
            line: line.to_owned(),
            is_success: output.status.success(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    /// Repeats `line` as `user` while its error is transient, and returns the last outcome.
    pub(super) async fn retry_as(&self, user: &str, line: &str) -> Outcome {
        let end = Instant::now() + LIMIT;
        let mut outcome = self.run_as(user, line).await;
        while outcome.is_transient() && Instant::now() < end {
            sleep(RETRY_PAUSE).await;
            outcome = self.run_as(user, line).await;
            outcome.is_success |= DONE.iter().any(|words| outcome.fails_with(words));
        }
        outcome
    }

    /// Runs `line` as root. It must succeed, although transient errors may precede that.
    pub(super) async fn insist(&self, line: &str) -> Outcome {
        let outcome = self.retry_as("root", line).await;
        assert!(outcome.is_success, "{outcome}");
        outcome
    }
}

impl Outcome {
    /// Whether the command has failed with an error that contains `words`.
    pub(super) fn fails_with(&self, words: &str) -> bool {
        !self.is_success && self.stderr.lines().any(|line| line.starts_with("Error") && line.contains(words))
    }

    pub(super) fn is_transient(&self) -> bool {
        TRANSIENT.iter().any(|words| self.fails_with(words))
    }

    /// The command that the output suggests after `label`.
    pub(super) fn suggestion(&self, label: &str) -> Option<String> {
        let lines = self.stdout.lines().chain(self.stderr.lines());
        lines.rev().find_map(|line| line.strip_prefix(label)).map(str::to_owned)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.is_success { "succeeded" } else { "failed" };
        write!(f, "`{}` {verdict}:\n{:.2000}{:.2000}", self.line, self.stdout, self.stderr)
    }
}

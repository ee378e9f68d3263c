//! One script, run with one pair.

use super::{
    column::Column,
    files::Files,
    identity,
    normalise::Normaliser,
    script::{Action, Call, Script, Tool},
};
use anyhow::{Context, Result};
use oxetcd_testkit::{Member, Scrape, poll};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    collections::HashMap,
    fs::{self, File},
    io::Write,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, ExitStatus, Stdio},
    time::Duration,
};
use tempfile::TempDir;

/// A command that takes longer than this is killed, and that is its result.
const LIMIT: Duration = Duration::from_secs(30);
/// Length of `{large}`.
const LARGE_BYTES: usize = 4096;
const POLL: Duration = Duration::from_millis(5);

/// The normalised output of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) status: String,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// The output of each step of a script; `None` for steps without output.
pub(crate) type Records = Vec<Option<Record>>;

/// A running command.
struct Job {
    child: Child,
    /// Kept open while the command should keep reading.
    stdin: Option<ChildStdin>,
    stdout: PathBuf,
    stderr: PathBuf,
    /// Whether it was asked for hexadecimal numbers.
    hex: bool,
}

struct Runner<'a> {
    column: &'a Column,
    /// The API version for etcdctl.
    api: &'a str,
    client: String,
    dir: &'a Path,
    files: &'a Path,
    captured: HashMap<String, String>,
    jobs: HashMap<String, Job>,
    normaliser: Normaliser,
    /// Numbers the output files.
    calls: usize,
}

/// Runs a script on a fresh server, or on a server's fixture files.
pub(crate) fn run(script: &Script, column: &Column, files: &Files) -> Result<Records> {
    let data = TempDir::with_prefix("compat-")?;
    let scratch = TempDir::with_prefix("compat-")?;
    let mut server = None;
    if script.on_files {
        files.copy(column, data.path())?;
    } else {
        server = Some(start_server(script, column, data.path())?);
    }
    // Without a server, the addresses are placeholders on which nothing listens.
    let (client, peer) = server.as_ref().map(|at| (at.client.to_string(), at.peer.to_string())).unzip();
    let client = client.unwrap_or_else(|| "127.0.0.1:1".to_owned());
    let dir = scratch.path().to_string_lossy();
    let data_dir = data.path().to_string_lossy();
    let normaliser =
        Normaliser::new(&client, &peer.unwrap_or_default(), &[(&dir, "<dir>"), (&data_dir, "<files>")]);
    let mut runner = Runner {
        column,
        api: &script.api,
        client,
        dir: scratch.path(),
        files: data.path(),
        captured: HashMap::new(),
        jobs: HashMap::new(),
        normaliser,
        calls: 0,
    };
    let mut records = Vec::with_capacity(script.steps.len());
    for step in &script.steps {
        records.push(runner.step(&step.action).with_context(|| format!("line {}", step.line))?);
        if let Some(server) = &mut server
            && let Some(status) = server.process().status()
        {
            anyhow::bail!(
                "the server exited ({status}) at line {}: {}",
                step.line,
                server.process().log_tail()
            );
        }
    }
    Ok(records)
}

fn start_server(script: &Script, column: &Column, dir: &Path) -> Result<Member> {
    let mut member = Member::new(&column.server, "default", dir).quiet();
    member.flags.push(format!("--initial-cluster-token={}", identity::token(&member.peer_url())));
    Ok(member.with_flags(&script.server_args).start_alone()?)
}

impl Runner<'_> {
    fn step(&mut self, action: &Action) -> Result<Option<Record>> {
        match action {
            Action::Run { call, capture } => {
                let mut job = self.start(call)?;
                job.stdin = None;
                let status = wait(&mut job.child)?;
                let (record, raw) = self.record(&job, status)?;
                if let (Some(name), Some(id)) = (capture, self.normaliser.first_id(&raw)) {
                    self.captured.insert(name.clone(), id);
                }
                Ok(Some(record))
            }
            Action::Start { job, call } => {
                let started = self.start(call)?;
                self.jobs.insert(job.clone(), started);
                Ok(None)
            }
            Action::Stop { job, lines } => {
                let mut job = self.jobs.remove(job).with_context(|| format!("no job {job}"))?;
                let status = interrupt_after(&mut job, *lines)?;
                Ok(Some(self.record(&job, status)?.0))
            }
            Action::Printed { job, lines } => {
                let job = self.jobs.get(job).with_context(|| format!("no job {job}"))?;
                until(|| Ok(printed_lines(job)? >= *lines))?;
                Ok(None)
            }
            Action::Watchers { count } => {
                let gauge = if self.api == "2" {
                    "etcd_debugging_store_watchers"
                } else {
                    "etcd_debugging_mvcc_watcher_total"
                };
                until(|| Ok(Scrape::of(self.client.parse()?)?.value(gauge) == f64::from(*count)))?;
                Ok(None)
            }
        }
    }

    fn start(&mut self, call: &Call) -> Result<Job> {
        self.calls += 1;
        let file = |kind: &str| self.dir.join(format!(".{kind}-{}", self.calls));
        let stdout = file("stdout");
        let stderr = file("stderr");
        let program = match call.tool {
            Tool::Ctl => self.column.ctl.as_path(),
            Tool::Utl => self.column.utl.as_path(),
            Tool::Curl => Path::new("curl"),
        };
        let mut command = Command::new(program);
        // The inherited environment could affect the two programs differently.
        let kept = ["PATH", "HOME"].into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
        command.env_clear().envs(kept);
        if call.tool == Tool::Ctl {
            command.env("ETCDCTL_API", self.api);
            if !call.args.iter().any(|arg| arg.starts_with("--endpoint")) {
                let scheme = if self.api == "2" { "http://" } else { "" };
                command.env("ETCDCTL_ENDPOINTS", format!("{scheme}{}", self.client));
            }
        }
        command.envs(call.env.iter().map(|(name, value)| (name, self.fill(value))));
        command.args(call.args.iter().map(|arg| self.fill(arg))).current_dir(self.dir);
        command.stdin(if call.stdin.is_empty() { Stdio::null() } else { Stdio::piped() });
        command.stdout(File::create(&stdout)?).stderr(File::create(&stderr)?);
        let mut child = command.spawn().with_context(|| format!("cannot start {}", program.display()))?;
        let mut stdin = child.stdin.take();
        if let Some(stdin) = &mut stdin {
            // The command may exit without reading its input.
            let _ = stdin.write_all(self.fill(&call.stdin).as_bytes());
        }
        let hex = call.args.iter().any(|arg| arg == "--hex")
            || call.env.iter().any(|(name, _)| name == "ETCDCTL_HEX");
        Ok(Job { child, stdin, stdout, stderr, hex })
    }

    /// Replaces `{client}`, `{dir}`, `{files}`, `{large}` and captured names.
    fn fill(&self, text: &str) -> String {
        let known = text.replace("{client}", &self.client).replace("{dir}", &self.dir.to_string_lossy());
        let known = known.replace("{files}", &self.files.to_string_lossy());
        let known = known.replace("{large}", &"x".repeat(LARGE_BYTES));
        self.captured.iter().fold(known, |text, (name, id)| text.replace(&format!("{{{name}}}"), id))
    }

    fn record(&mut self, job: &Job, status: Option<ExitStatus>) -> Result<(Record, String)> {
        let stdout = fs::read(&job.stdout)?;
        let stderr = fs::read(&job.stderr)?;
        let succeeded = status.is_some_and(|status| status.success());
        let status = match status {
            None => format!("killed after {LIMIT:?}"),
            Some(status) => match (status.code(), status.signal()) {
                (Some(code), _) => format!("exit {code}"),
                (None, signal) => format!("signal {}", signal.unwrap_or(0)),
            },
        };
        let record = Record {
            status,
            stdout: self.normaliser.stdout(&stdout, succeeded, job.hex),
            stderr: self.normaliser.stderr(&stderr),
        };
        Ok((record, String::from_utf8_lossy(&stdout).into_owned()))
    }
}

impl Drop for Runner<'_> {
    fn drop(&mut self) {
        for job in self.jobs.values_mut() {
            let _ = job.child.kill();
            let _ = job.child.wait();
        }
    }
}

/// Whether `holds` returns true within [`LIMIT`]. Its first error ends the wait.
fn holds_in_time(mut holds: impl FnMut() -> Result<bool>) -> Result<bool> {
    let attempt = || match holds() {
        Ok(false) => Err(()),
        outcome => Ok(outcome),
    };
    poll::retry(LIMIT, POLL, attempt).unwrap_or(Ok(false))
}

fn until(is_reached: impl Fn() -> Result<bool>) -> Result<()> {
    anyhow::ensure!(holds_in_time(is_reached)?, "not reached within {LIMIT:?}");
    Ok(())
}

fn printed_lines(job: &Job) -> Result<usize> {
    Ok(fs::read(&job.stdout)?.iter().filter(|byte| **byte == b'\n').count())
}

/// Waits for a call to end; `None` when it had to be killed.
fn wait(child: &mut Child) -> Result<Option<ExitStatus>> {
    if holds_in_time(|| Ok(child.try_wait()?.is_some()))? {
        return Ok(child.try_wait()?);
    }
    child.kill()?;
    child.wait()?;
    Ok(None)
}

/// Interrupts a command once it has printed `lines` lines, unless it exits first.
fn interrupt_after(job: &mut Job, lines: usize) -> Result<Option<ExitStatus>> {
    if holds_in_time(|| Ok(job.child.try_wait()?.is_some() || printed_lines(job)? >= lines))? {
        if job.child.try_wait()?.is_none() {
            // The child has not been reaped, so its pid cannot have been reused.
            kill_process(Pid::from_child(&job.child), Signal::INT)?;
        }
        return wait(&mut job.child);
    }
    job.child.kill()?;
    job.child.wait()?;
    Ok(None)
}

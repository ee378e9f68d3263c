//! Test code that runs in a child process, to be killed, to run out of space, or to contend for a lock.
//!
//! The test binary runs itself with only the test `child`, which reads its task from the environment. Its
//! reports are prefixed, to distinguish them from the test harness's output.

use super::{Subject, crashes, full, neighbours, resources, syncs};
use crate::Error;
use std::{
    io::{BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const TASK: &str = "OXETCD_CONTRACT_TASK";
const DIR: &str = "OXETCD_CONTRACT_DIR";
const MARK: &str = "contract:";
/// The first and the last report of a task that runs to its end.
pub(super) const STARTED: &str = "started";
pub(super) const PASSED: &str = "passed";
/// The beginning of a report that carries a panic's location and message.
const PANICKED: &str = "panicked";
/// The script for a child that needs no special environment.
pub(super) const NO_SETUP: &str = r#"exec "$@""#;

/// How to start the test `child` of this program.
#[derive(Debug)]
pub struct Child {
    test: String,
}

impl Child {
    /// The test `child` in the module that `module_path!()` names.
    pub fn new(module_path: &str) -> Self {
        // The harness leaves out the crate.
        let test = match module_path.split_once("::") {
            Some((_, module)) => format!("{module}::child"),
            None => "child".to_owned(),
        };
        Child { test }
    }

    /// A command that does `task` in `dir`. `shell` runs before it in the same process, and ends in
    /// `exec "$@"`; it finds `dir` as `$0`.
    pub(super) fn command(&self, task: &str, dir: &Path, shell: Option<&str>) -> Command {
        let program = std::env::current_exe().expect("the path of this program");
        let mut command = match shell {
            None => Command::new(program),
            Some(script) => {
                let mut command = Command::new("sh");
                command.args(["-c", script]).arg(dir).arg(program);
                command
            }
        };
        command.args([&self.test, "--exact", "--ignored", "--nocapture", "--test-threads=1"]);
        command.env(TASK, task).env(DIR, dir).stdin(Stdio::null()).stdout(Stdio::piped());
        command
    }

    /// Runs `task` to its end, after the shell script `shell`. Returns `false` if the script could not set up
    /// the child's environment, so that the task has not started.
    ///
    /// # Panics
    /// If the task fails.
    #[must_use]
    pub(super) fn try_run(&self, task: &str, dir: &Path, shell: &str) -> bool {
        let Ok(mut process) = self.command(task, dir, Some(shell)).spawn() else { return false };
        let answer: Vec<_> = reports(&mut process).collect();
        let status = process.wait().expect("the child's end");
        assert!(
            answer.is_empty() || answer == [STARTED, PASSED],
            "the child process ended early, with {status}"
        );
        !answer.is_empty()
    }

    /// Runs `task` to its end in a new directory, after the shell script `shell`, which has to work
    /// everywhere.
    pub(super) fn run(&self, task: &str, shell: &str) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        assert!(self.try_run(task, dir.path(), shell), "cannot start a child process with `{shell}`");
    }
}

/// The reports of a child process, in order. The iterator panics with the child's message if the child has
/// panicked.
pub(super) fn reports(child: &mut std::process::Child) -> impl Iterator<Item = String> + use<> {
    let out = child.stdout.take().expect("is piped");
    let lines = BufReader::new(out).lines().map_while(Result::ok);
    let reports = lines.filter_map(|line| Some(line.split_once(MARK)?.1.to_owned()));
    reports.inspect(|report| assert!(!report.starts_with(PANICKED), "a child process {report}"))
}

/// Reports to the parent.
pub(super) fn report(what: impl std::fmt::Display) {
    let mut out = std::io::stdout().lock();
    // The write fails when the parent is gone; this process is then about to be killed.
    let _ = writeln!(out, "{MARK}{what}").and_then(|()| out.flush());
}

/// The body of the test `child`: runs the task named in the environment. It does nothing unless another test
/// has started this process, so that a run with `--include-ignored` passes.
///
/// # Panics
/// When the engine breaks the contract.
pub fn run_child<S: Subject>(subject: &S) {
    let Ok(task) = std::env::var(TASK) else { return };
    let dir = PathBuf::from(std::env::var_os(DIR).expect("comes with the task"));
    // A panic in any thread ends the process: the other threads run until they are killed.
    std::panic::set_hook(Box::new(|panic| {
        // The parent may have stopped reading, and then only shows standard error.
        eprintln!("the child {panic}");
        report(format_args!(
            "{PANICKED}: {}",
            panic.to_string().trim_start_matches("panicked ").replace('\n', " ")
        ));
        std::process::exit(1);
    }));
    match &task[..] {
        "commit" => crashes::commit_for_ever(subject, &dir),
        "defragment" => crashes::commit_beside_defragmenting(subject, &dir),
        "fill-disk" => full::fill_up(subject, &dir, full::Limit::DiskSize),
        "fill-file" => full::fill_up(subject, &dir, full::Limit::FileSize),
        "backup" => full::fill_up_during_backup(subject, &dir),
        "sync" => syncs::sync_on_failing_disk(subject, &dir),
        "count" => resources::work_with_few_files(subject, &dir),
        "squeeze" => resources::defragment_without_space(subject, &dir),
        "fork" => neighbours::reopen_beside_forks(subject, &dir),
        "hold" => neighbours::hold_replaced_files(subject, &dir),
        "open" => report(match subject.open(&dir) {
            Ok(_) => "open".to_owned(),
            Err(Error::Locked(_)) => "locked".to_owned(),
            Err(error) => format!("failed: {error}"),
        }),
        task => panic!("no such task: {task}"),
    }
}

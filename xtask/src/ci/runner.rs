//! Runs lanes of commands concurrently, and prints each command's output in one piece.

use crate::command;
use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use std::{
    fs::File,
    io::{self, Read, Seek},
    process::{Command, Stdio},
    sync::{OnceLock, mpsc},
    thread,
    time::{Duration, Instant},
};

/// How many lines of a failed command's output are repeated.
const TAIL_LINES: usize = 60;

/// Named commands that run one after another.
pub(super) type Lane = Vec<(&'static str, Command)>;

pub(super) struct Report {
    pub(super) name: &'static str,
    pub(super) outcome: Result<()>,
    /// Since the start of the run.
    started: Duration,
    took: Duration,
    /// Of the command and its descendants; `None` if the system does not tell.
    cpu: Option<Duration>,
    /// Empty if the output was passed through.
    output: String,
}

/// Runs `test` and the `background` lanes at once. The `foreground` lanes start when `test` has ended, and
/// the background command named `prerequisite` too if there is one. A failure stops nothing.
///
/// The output of `test` is passed through. That of the others follows it, in the order in which they end.
pub(super) fn run(
    test: Option<Command>,
    background: Vec<Lane>,
    prerequisite: &str,
    foreground: Vec<Lane>,
) -> Vec<Report> {
    let origin = Instant::now();
    let prerequisite_ended = &OnceLock::new();
    let has_prerequisite = background.iter().flatten().any(|(name, _)| *name == prerequisite);
    let (sender, ended) = mpsc::channel();
    let run_lane = move |lane: Lane, sender: mpsc::Sender<_>| {
        for (name, mut command) in lane {
            let mut log = None;
            let report = timed(name, origin, |cpu| {
                let log = log.insert(tempfile::tempfile()?);
                run_measured(
                    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?),
                    cpu,
                )
            });
            if name == prerequisite {
                prerequisite_ended.get_or_init(|| ());
            }
            sender.send((report, log)).expect("the receiver outlives the lanes");
        }
    };
    let mut reports = Vec::new();
    thread::scope(|scope| {
        for lane in background {
            let sender = sender.clone();
            scope.spawn(move || run_lane(lane, sender));
        }
        if let Some(mut test) = test {
            println!("\n== test\n+ {}", command::describe(&test));
            reports.push(conclude(timed("test", origin, |cpu| run_measured(&mut test, cpu))));
        }
        for lane in foreground {
            let sender = sender.clone();
            scope.spawn(move || {
                if has_prerequisite {
                    prerequisite_ended.wait();
                }
                run_lane(lane, sender);
            });
        }
        drop(sender);
        for (mut report, log) in &ended {
            println!("\n== {}", report.name);
            if let Some(log) = log {
                report.output =
                    read_log(log).unwrap_or_else(|error| format!("cannot read the output: {error}\n"));
            }
            print!("{}", report.output);
            reports.push(conclude(report));
        }
    });
    reports.sort_by_key(|report| report.started);
    reports
}

fn timed(
    name: &'static str,
    origin: Instant,
    work: impl FnOnce(&mut Option<Duration>) -> Result<()>,
) -> Report {
    let start = Instant::now();
    let mut cpu = None;
    let outcome = work(&mut cpu);
    Report { name, outcome, started: start - origin, took: start.elapsed(), cpu, output: String::new() }
}

/// Runs `command`, and sets `cpu` even if it fails.
fn run_measured(command: &mut Command, cpu: &mut Option<Duration>) -> Result<()> {
    let line = command::describe(command);
    let mut child = command.spawn().with_context(|| format!("cannot run {line}"))?;
    // Its times can be read between its end and its reaping.
    if waitid(WaitId::Pid(Pid::from_child(&child)), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).is_ok() {
        *cpu = oxetcd_testkit::usage::cpu_time_with_children(child.id()).ok();
    }
    let status = child.wait()?;
    ensure!(status.success(), "{line}: {status}");
    Ok(())
}

fn read_log(mut log: File) -> io::Result<String> {
    log.rewind()?;
    let mut bytes = Vec::new();
    log.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn conclude(report: Report) -> Report {
    match &report.outcome {
        Ok(()) => println!("== {} passed in {}", report.name, minutes(report.took)),
        Err(error) => println!("== {} FAILED in {}: {error:#}", report.name, minutes(report.took)),
    }
    report
}

/// The last lines of each failed command, for the end of the run: CI systems often keep only the end of a
/// log.
pub(super) fn failures(reports: &[Report]) -> String {
    let mut text = String::new();
    for report in reports.iter().filter(|report| report.outcome.is_err() && !report.output.is_empty()) {
        let lines: Vec<&str> = report.output.lines().collect();
        let tail = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n");
        text.push_str(&format!("\n== the end of {}\n{tail}\n", report.name));
    }
    text
}

/// One row for each command: start, duration, CPU time and result.
pub(super) fn table(reports: &[Report]) -> String {
    let row = |name: &str, start: &str, took: &str, cpu: &str, result: &str| {
        format!("{name:16}{start:>6}{took:>10}{cpu:>8}  {result}\n")
    };
    let rows = reports.iter().map(|report| {
        let result = if report.outcome.is_ok() { "passed" } else { "FAILED" };
        let cpu = report.cpu.map(minutes).unwrap_or_default();
        row(report.name, &minutes(report.started), &minutes(report.took), &cpu, result)
    });
    row("step", "start", "duration", "CPU", "result") + &rows.collect::<String>()
}

fn minutes(duration: Duration) -> String {
    format!("{}:{:02}", duration.as_secs() / 60, duration.as_secs() % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lanes_overlap_keep_their_order_and_continue_after_failures() {
        let dir = tempfile::tempdir().unwrap();
        let sh = |script: &str| {
            let mut command = Command::new("sh");
            let wait =
                "await() { n=0; until [ -e $1 ]; do [ $((n += 1)) -lt 6000 ] || exit 1; sleep 0.01; done; }";
            command.arg("-ec").arg(format!("{wait}; {script}")).current_dir(dir.path());
            command
        };
        let background = vec![
            vec![
                ("fetch", sh("touch fetching; await tested; touch fetched; echo the cause; false")),
                ("slow", sh("await done")),
            ],
            vec![("missing", Command::new("/no/such/program")), ("next", sh("true"))],
        ];
        let foreground = vec![vec![("compare", sh("ls tested fetched; touch done"))]];
        let reports = run(Some(sh("await fetching; touch tested")), background, "fetch", foreground);
        let mut results: Vec<_> =
            reports.iter().map(|report| (report.name, report.outcome.is_ok())).collect();
        results.sort_unstable();
        let expected = [
            ("compare", true),
            ("fetch", false),
            ("missing", false),
            ("next", true),
            ("slow", true),
            ("test", true),
        ];
        assert_eq!(results, expected);
        assert_eq!(table(&reports).matches("FAILED").count(), 2);
        assert_eq!(failures(&reports), "\n== the end of fetch\nthe cause\n");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_step_is_charged_the_cpu_time_of_its_descendants() {
        let mut command = Command::new("sh");
        // The inner shell spins until the kernel has counted ten ticks for it.
        let spin =
            "while read -r stat </proc/$$/stat; set -- $stat; [ $((${14} + ${15})) -lt 10 ]; do :; done";
        command.args(["-c", r#"sh -c "$0"; false"#, spin]);
        let reports = run(None, Vec::new(), "fetch", vec![vec![("spin", command)]]);
        assert!(reports[0].outcome.is_err());
        assert!(reports[0].cpu >= Some(Duration::from_millis(80)), "{:?}", reports[0].cpu);
    }

    #[test]
    fn nothing_waits_for_a_prerequisite_that_is_left_out() {
        let reports = run(None, Vec::new(), "fetch", vec![vec![("only", Command::new("true"))]]);
        assert!(matches!(reports[..], [Report { outcome: Ok(()), .. }]));
    }
}

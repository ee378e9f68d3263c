//! Runs lanes of commands concurrently, and prints each command's output in one piece.

use crate::command;
use anyhow::Result;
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
    /// Empty if the output was passed through.
    output: String,
}

/// Runs `test` and the `background` lanes at once. The `foreground` lanes start when `test` has ended, and the background
/// command named `prerequisite` too if there is one. A failure stops nothing.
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
            let report = timed(name, origin, || run_logged(&mut command, log.insert(tempfile::tempfile()?)));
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
            println!("\n== test");
            reports.push(conclude(timed("test", origin, || command::run(&mut test))));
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

fn timed(name: &'static str, origin: Instant, work: impl FnOnce() -> Result<()>) -> Report {
    let start = Instant::now();
    let outcome = work();
    Report { name, outcome, started: start - origin, took: start.elapsed(), output: String::new() }
}

fn run_logged(command: &mut Command, log: &File) -> Result<()> {
    command::run_silently(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?))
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

/// The last lines of each failed command, for the end of the run: CI systems often keep only the end of a log.
pub(super) fn failures(reports: &[Report]) -> String {
    let mut text = String::new();
    for report in reports.iter().filter(|report| report.outcome.is_err() && !report.output.is_empty()) {
        let lines: Vec<&str> = report.output.lines().collect();
        let tail = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n");
        text.push_str(&format!("\n== the end of {}\n{tail}\n", report.name));
    }
    text
}

/// One row for each command: start, duration and result.
pub(super) fn table(reports: &[Report]) -> String {
    let row = |name: &str, start: &str, took: &str, result: &str| {
        format!("{name:16}{start:>6}{took:>10}  {result}\n")
    };
    let rows = reports.iter().map(|report| {
        let result = if report.outcome.is_ok() { "passed" } else { "FAILED" };
        row(report.name, &minutes(report.started), &minutes(report.took), result)
    });
    row("step", "start", "duration", "result") + &rows.collect::<String>()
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
    fn nothing_waits_for_a_prerequisite_that_is_left_out() {
        let reports = run(None, Vec::new(), "fetch", vec![vec![("only", Command::new("true"))]]);
        assert!(matches!(reports[..], [Report { outcome: Ok(()), .. }]));
    }
}

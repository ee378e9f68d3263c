//! Tests that cannot run on this machine.

use std::{
    env,
    io::{self, Write},
    process::{Command, Stdio},
    thread,
};

/// Set to `1` by CI, where every test must run.
const REQUIRE_ALL: &str = "OXETCD_REQUIRE_ALL";

/// Reports that the calling test, or a part of it, cannot run here: `return skip("needs root")`.
///
/// # Panics
/// If `OXETCD_REQUIRE_ALL=1`.
#[track_caller]
pub fn skip(reason: &str) {
    report("SKIPPED", reason);
    let is_required = env::var_os(REQUIRE_ALL).is_some_and(|value| value == "1");
    assert!(!is_required, "{REQUIRE_ALL}=1 forbids skipping: {reason}");
}

/// Reports that the calling test is about another etcd release than the one it was given. CI runs it with
/// each release.
pub fn not_applicable(reason: &str) {
    report("NOT APPLICABLE", reason);
}

/// Whether `program` can be run with `args`. If not, calls [`skip`].
#[track_caller]
#[must_use]
pub fn require_program(program: &str, args: &[&str]) -> bool {
    let output = Command::new(program).args(args).stdin(Stdio::null()).output();
    let works = output.is_ok_and(|output| output.status.success());
    if !works {
        skip(&format!("cannot run `{program} {}`", args.join(" ")));
    }
    works
}

fn report(verdict: &str, reason: &str) {
    // libtest names the thread after the test. It captures `eprintln!`, but not writes to the handle.
    let line = format!("{verdict} {}: {reason}\n", thread::current().name().unwrap_or("a test"));
    let _ = io::stderr().write_all(line.as_bytes());
}

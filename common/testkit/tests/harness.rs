//! The harness itself, with `sh` as the server and this test program as the caller.

use oxetcd_testkit::{Process, Signal, WaitError, poll, require_program};
use std::{env, os::unix::process::ExitStatusExt, process::Command, thread, time::Duration};

fn shell(script: &str) -> Process {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    Process::spawn(command)
}

/// Runs one of the ignored tests in a process of its own.
fn helper(name: &str) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--ignored", "--exact", name]);
    command
}

#[test]
fn log_lines_are_consumed_in_order_and_survive_the_exit() {
    let process = shell("echo 'a 1'; echo b >&2; echo 'a 2'; printf 'a 3'; exit 7");
    assert_eq!([process.wait_for_log("a"), process.wait_for_log("a")], ["a 1", "a 2"]);
    let Err(WaitError::Exited(exited)) = process.wait_until(|| None::<()>) else { panic!("no exit") };
    assert_eq!((exited.status.code(), &*exited.output), (Some(7), "a 1\nb\na 2\na 3"));
    assert_eq!(process.unread_log(), "a 3");
}

#[test]
fn a_process_outlives_the_thread_that_spawned_it_and_can_be_restarted() {
    let mut process = thread::spawn(|| shell("echo up; exec sleep 600")).join().unwrap();
    process.wait_for_log("up");
    assert_eq!(process.terminate().signal(), Some(Signal::TERM.as_raw()));
    process.restart().unwrap();
    process.wait_for_log("up");
    assert!(process.is_running());
}

#[test]
fn a_process_that_ignores_sigterm_is_killed_after_the_grace_period() {
    let process = shell("trap '' TERM; echo up; exec sleep 600");
    process.wait_for_log("up");
    process.stop(Duration::from_millis(20));
    assert_eq!(process.wait().signal(), Some(Signal::KILL.as_raw()));
}

#[test]
#[ignore = "run by the test below"]
fn parent_external() {
    let child = shell("exec sleep 600");
    println!("\nchild {}", child.pid());
    child.wait();
}

#[test]
fn a_process_dies_with_a_killed_test() {
    let mut command = helper("parent_external");
    command.arg("--nocapture");
    let parent = Process::spawn(command);
    let stat = format!("/proc/{}/stat", parent.wait_for_log("child ").trim_start_matches("child "));
    let is_alive = || std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z "));
    assert!(is_alive());
    parent.kill();
    let has_died = poll::until(Duration::from_secs(60), Duration::from_millis(10), || !is_alive());
    assert!(has_died);
}

#[test]
#[ignore = "run by the test below"]
fn needy_external() {
    assert!(require_program("sh", &["-c", ":"]));
    assert!(!require_program("/no/such/program", &["-V"]));
}

#[test]
fn a_skip_is_visible_and_fails_where_all_tests_are_required() {
    for (require_all, passes) in [("", true), ("1", false)] {
        let output = helper("needy_external").env("OXETCD_REQUIRE_ALL", require_all).output().unwrap();
        assert_eq!(output.status.success(), passes, "{output:?}");
        assert_eq!(
            String::from_utf8_lossy(&output.stderr),
            "SKIPPED needy_external: cannot run `/no/such/program -V`\n"
        );
    }
}

#[test]
#[ignore = "full tier"]
fn postgres_goes_back_in_time_and_fails_over() {
    let Some(primary) = oxetcd_testkit::Postgres::start() else { return };
    primary.sql("CREATE TABLE t AS SELECT 1 AS n");
    let backup = primary.backup();
    primary.sql("UPDATE t SET n = 2");
    primary.restart();
    assert_eq!(primary.sql("TABLE t"), "2");
    primary.restore(&backup);
    assert_eq!(primary.sql("TABLE t"), "1");

    let standby = primary.synchronous_standby();
    primary.sql("UPDATE t SET n = 3");
    primary.kill();
    standby.promote();
    assert_eq!(standby.sql("UPDATE t SET n = n + 1 RETURNING n"), "4");
}

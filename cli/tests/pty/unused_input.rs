//! Input that a command leaves unused draws a warning on standard error, and changes nothing else.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use std::{
    io::{self, Write as _},
    process::Command,
};

/// Runs a shell script, in which `ctl` and `v2` are etcdctl, and returns its standard output and standard
/// error. The script must succeed. Its standard input has `input`, and stays open.
fn run(server: &Server, script: &str, input: &str) -> (String, String) {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(input.as_bytes()).unwrap();
    let functions = r#"
        ctl() { "$0" --endpoints "$ENDPOINT" --dial-timeout 100s --command-timeout 100s "$@"; }
        v2() { ETCDCTL_API=2 "$0" --no-sync --endpoints "http://$ENDPOINT" --timeout 100s --total-timeout 100s "$@"; }
    "#;
    let mut command = Command::new("sh");
    command.args(["-ec", &format!("{functions}{script}"), ETCDCTL]).env("ENDPOINT", server.endpoint());
    let output = command.stdin(reader).output_in_time().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// Asserts that `stderr` is one warning that contains `warning`, or that both are empty.
#[track_caller]
fn assert_warning(stderr: &str, warning: &str) {
    assert_eq!(stderr.lines().count(), usize::from(!warning.is_empty()), "{warning:?}: {stderr}");
    assert!(stderr.contains(warning), "{warning:?}: {stderr}");
}

#[test]
fn txn_warns_of_unused_input_without_waiting_for_its_end() {
    let server = Server::start();
    let beyond_the_first_read = format!("\nput k v\n\n\n{}put k w\n", "\n".repeat(10_000));
    for (input, warning) in [
        ("mod(\"x\") = \"0\" \r\n\nput k \"v w\"\n\nput k v\n\n\n \n", ""),
        ("\nput k v w\n\n\n", "put \"k\" ignores 1 extra argument"),
        ("\nput k \"v\n\n\n", "the quote in column 7"),
        ("mod(\"x\") = \"0\" && mod(\"x\") = \"1\"\n\nput k v\n\n\n", "after the comparison of \"x\""),
        ("\nput k v\n\n\nput k w\n", "after the third blank line"),
        (&beyond_the_first_read, "after the third blank line"),
    ] {
        let (stdout, stderr) = run(&server, "ctl txn", input);
        assert_eq!(stdout, "SUCCESS\n\nOK\n");
        assert_warning(&stderr, warning);
    }
}

#[test]
fn extra_arguments_and_altered_values_draw_a_warning() {
    let server = Server::start();
    for (script, expected, warning) in [
        ("ctl put k two words", "OK\n", "put \"k\" ignores 1 extra argument"),
        ("ctl get k l", "k\ntwo\n", ""),
        ("ctl get k l m n", "k\ntwo\n", "get \"k\" ignores 2 extra arguments"),
        ("v2 set k one", "one\n", ""),
        ("v2 set k two words", "two\n", "set \"k\" ignores 1 extra argument"),
        ("v2 get k l", "two\n", "get \"k\" ignores 1 extra argument"),
        ("printf '\\377' | v2 set k", "\u{fffd}\n", "not UTF-8"),
    ] {
        let (stdout, stderr) = run(&server, script, "");
        assert_eq!(stdout, expected, "{script}");
        assert_warning(&stderr, warning);
    }
    let (_, stderr) = run(&server, "echo 'watch a b c' | ctl watch -i || true", "");
    assert!(stderr.contains("watch \"a\" ignores 2 extra arguments"), "{stderr}");
}

#[test]
fn a_piped_password_that_is_cut_or_empty_draws_a_warning() {
    let server = Server::start_with("http", &["--bcrypt-cost=4"]);
    for (script, input, warning) in [
        ("ctl user add root --interactive=false", "one two\n", "only the first word"),
        ("ctl user passwd root --interactive=false", " one\n", "only the first word"),
        ("ctl user passwd root --interactive=false", "one\ntwo\n", "only the first line"),
        ("ctl user passwd root --interactive=false", "\n", "the password is empty"),
        ("ctl user passwd root --interactive=false </dev/null", "", "the password is empty"),
        ("ctl user passwd root --interactive=false", "one\r\n\r\n", ""),
        ("ctl get k --user root </dev/null", "", "standard input has ended"),
        ("v2 user add ann", "one two\n", ""),
        ("v2 user passwd ann", "\n", "the old one stays valid"),
    ] {
        assert_warning(&run(&server, script, input).1, warning);
    }
    // Each command takes only its own line.
    let script =
        "ctl user passwd root --interactive=false; ctl user add bob --interactive=false; ctl auth enable
        ctl user get root --user root:first; ctl user get bob --user bob:second";
    run(&server, script, "first\nsecond\n");
}

//! Input that a command would leave unused makes a write fail, and draws a warning from a read.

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
fn run(server: &Server, script: &str, input: impl AsRef<[u8]>) -> (String, String) {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(input.as_ref()).unwrap();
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

/// Asserts that `script` fails with `message`.
#[track_caller]
fn assert_refused(server: &Server, script: &str, input: impl AsRef<[u8]>, message: &str) {
    let (stdout, stderr) = run(server, &format!("if {script}; then exit 1; fi"), input);
    assert!(stdout.is_empty() && stderr.contains(message), "{script}: {stdout}{stderr}");
}

#[test]
fn txn_refuses_unused_input_without_waiting_for_its_end() {
    let server = Server::start();
    let beyond_the_first_read = format!("\nput k v\n\n\n{}put k w\n", "\n".repeat(10_000));
    for (input, message) in [
        ("\nput k v w\n\n\n", "put \"k\" has 1 extra argument"),
        ("\nput k \"v\n\n\n", "the quote in column 7"),
        ("mod(\"x\") = \"0\" && mod(\"x\") = \"1\"\n\nput k v\n\n\n", "after the comparison of \"x\""),
        ("\nput k v\n\n\nput k w\n", "after the third blank line"),
        (&beyond_the_first_read, "after the third blank line"),
    ] {
        assert_refused(&server, "ctl txn", input, message);
    }
    assert_eq!(run(&server, "ctl get k", "").0, "");
    let complete = "mod(\"x\") = \"0\" \n\nput k \"v w\"\n\nput k v\n\n\n \n";
    assert_eq!(run(&server, "ctl txn", complete), ("SUCCESS\n\nOK\n".into(), String::new()));
}

#[test]
fn extra_arguments_fail_a_write_and_draw_a_warning_from_a_read() {
    let server = Server::start();
    run(&server, "ctl put k one; v2 set k one", "");
    for (script, message) in [
        ("ctl put k two words", "put \"k\" has 1 extra argument"),
        ("v2 set k two words", "set \"k\" has 1 extra argument"),
        ("v2 rm k l", "rm \"k\" has 1 extra argument"),
        ("printf '\\377' | v2 set k", "not UTF-8"),
    ] {
        assert_refused(&server, script, "", message);
    }
    for (script, expected, warning) in [
        ("ctl get k l", "k\none\n", ""),
        ("ctl get k l m n", "k\none\n", "get \"k\" has 2 extra arguments"),
        ("v2 get k l", "one\n", "get \"k\" has 1 extra argument"),
    ] {
        let (stdout, stderr) = run(&server, script, "");
        assert_eq!(stdout, expected, "{script}");
        assert_warning(&stderr, warning);
    }
    let (_, stderr) = run(&server, "echo 'watch a b c' | ctl watch -i || true", "");
    assert!(stderr.contains("watch \"a\" has 2 extra arguments"), "{stderr}");
}

#[test]
fn a_piped_password_that_would_be_cut_or_empty_is_refused() {
    let server = Server::start_with("http", &["--bcrypt-cost=4"]);
    assert_refused(&server, "ctl user add root --interactive=false", "one two\n", "with spaces");
    run(&server, "ctl user add root --interactive=false", "one\n");
    for (input, message) in [(" one\n", "with spaces"), ("\n", "empty password")] {
        assert_refused(&server, "ctl user passwd root --interactive=false", input, message);
    }
    assert_refused(&server, "ctl user passwd root --interactive=false </dev/null", "", "empty password");
    for (script, input, warning) in [
        ("ctl user passwd root --interactive=false", "one\r\n\r\n", ""),
        ("ctl user add eve --interactive=false", "\n", "the password is empty"),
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

/// `text` as Windows saves it: in UTF-8 and in UTF-16, each with a byte order mark.
fn saved_on_windows(text: &str) -> [Vec<u8>; 2] {
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), marked.into_bytes()]
}

#[test]
fn piped_text_is_decoded_and_a_piped_value_is_not() {
    let server = Server::start_with("http", &["--bcrypt-cost=4"]);
    for script in saved_on_windows("mod(\"x\") = \"0\"\n\nput k é\nget k\n\n\n \n") {
        assert_eq!(run(&server, "ctl txn", script).0, "SUCCESS\n\nOK\n\nk\né\n");
    }
    for script in saved_on_windows("\nput k v\n\n\nput k w\n") {
        assert_refused(&server, "ctl txn", script, "after the third blank line");
    }
    for command in ["ctl txn", "ctl user add u --interactive=false", "ctl watch -i"] {
        for bytes in [&b"caf\xe9\n"[..], b"a\0\n\0"] {
            assert_refused(&server, command, bytes, "save it as UTF-8");
        }
    }
    let value = r"printf '\357\273\277\377\r\n' | ctl put k; ctl get k --hex --print-value-only";
    assert_eq!(run(&server, value, "").0, "OK\n\\xef\\xbb\\xbf\\xff\\x0d\\x0a\n");

    let [utf16, utf8] = saved_on_windows("sésame\nsésame\n");
    run(&server, "ctl user add root", utf16);
    run(&server, "ctl user add bob --interactive=false; ctl auth enable", utf8);
    run(&server, "ctl user get root --user root:sésame; ctl user get bob --user bob:sésame", "");
}

#[test]
fn endless_input_is_refused_with_its_limit() {
    let server = Server::start();
    for (script, limit) in [
        ("ctl put k </dev/zero", "limit of 480 MiB"),
        ("ctl txn </dev/zero", "limit of 480 MiB"),
        ("ctl --cacert /dev/zero get k", "limit of 64 MiB"),
        ("ctl user add u --interactive=false </dev/zero", "limit of 1 MiB"),
    ] {
        assert_refused(&server, script, "", limit);
    }
}

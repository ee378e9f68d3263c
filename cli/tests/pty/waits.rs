//! A command that waits tells a person why, and tells a script nothing.

use super::{server::Server, terminal::Terminal};

const PERSON: [(&str, &str); 2] = [("TERM", "xterm"), ("NO_COLOR", "1")];

#[test]
#[ignore = "full tier"]
fn reads_from_the_terminal_say_what_to_type() {
    let server = Server::start();
    for (args, hint, keys, result) in [
        (&["txn"][..], "type the comparisons", "\nput k v\n\n\n", "SUCCESS"),
        (&["put", "k"], "no value was given", "v\n\x04", "OK"),
        (
            &["import", "-"],
            "the keys are read from the terminal",
            "{\"key\":\"a\",\"value\":\"b\"}\n\x04\x04\x04",
            "1 created",
        ),
        (&["watch", "-i"], "type a line such as `watch KEY`", "watch --rev 1 k\n", "PUT"),
        (
            &["user", "add", "anna", "--interactive=false"],
            "type the password",
            "secret\n",
            "User anna created",
        ),
    ] {
        let mut script = Terminal::open(&server, args);
        script.press(keys);
        assert!(!script.expect(result).contains("Hint"), "{args:?}");
        server.ctl(&["user", "delete", "anna"]);
        server.ctl(&["del", "a"]);
        let mut person = Terminal::open_with(&server, args, &PERSON);
        person.expect(&format!("Hint: {hint}"));
        person.press(keys);
        person.expect(result);
    }
    let v2 = [PERSON[0], ("ETCDCTL_API", "2")];
    let args = ["--endpoints", &format!("http://{}", server.endpoint()), "set", "k"];
    Terminal::run(super::server::ETCDCTL, &args, server.dir.path(), &v2).expect("Hint: no value was given");
}

#[test]
#[ignore = "full tier"]
fn queued_commands_say_what_they_wait_for() {
    let server = Server::start();
    for (args, notice) in [(&["lock", "job"][..], "the lock"), (&["elect", "chief", "me"], "the leadership")]
    {
        let prefix = format!("{}/", args[1]);
        let mut holder = Terminal::open(&server, args);
        holder.expect(&prefix);
        let mut script = Terminal::open(&server, args);
        server.wait_for_keys(&prefix, 2);
        let mut person = Terminal::open_with(&server, args, &PERSON);
        person.expect(&format!("Waiting for {notice}"));
        holder.interrupt();
        assert_eq!(script.expect(&prefix), "");
        script.interrupt();
        person.expect(&prefix);
    }
    for (args, notice) in [
        (&["elect", "--listen", "vacant"][..], "a leader"),
        (&["watch", "k"], "changes"),
        (&["doctor", "--sample-time=1h"], "1h0m0s between two samples"),
    ] {
        Terminal::open_with(&server, args, &PERSON).expect(&format!("Waiting for {notice}"));
    }
    let before = Terminal::open(&server, &["doctor", "--sample-time=1s"]).expect("(1 member)");
    assert!(!before.contains("Waiting"), "{before}");
}

#[test]
#[ignore = "full tier"]
fn an_interactive_watch_leaves_the_typing_undisturbed() {
    let server = Server::start();
    let mut person = Terminal::open_with(&server, &["watch", "-i"], &PERSON);
    person.expect("Hint: type a line");
    person.type_line("watch --rev 1 k");
    // This one starts later, so the first has been idle for long enough.
    Terminal::open_with(&server, &["watch", "k"], &PERSON).expect("Waiting for changes");
    server.put("k", "v");
    let before = person.expect("PUT");
    assert!(!before.contains("Waiting"), "{before}");
}

#[test]
#[ignore = "full tier"]
fn a_member_that_does_not_answer_is_named() {
    let dir = tempfile::tempdir().expect("a folder");
    // The kernel accepts connections for it, as for a frozen member.
    let frozen = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let endpoint = frozen.local_addr().expect("an address").to_string();
    for command in ["snapshot save backup.db", "lock job", "elect chief me"] {
        let args: Vec<_> = ["--endpoints", &endpoint].into_iter().chain(command.split(' ')).collect();
        let mut person = Terminal::run(super::server::ETCDCTL, &args, dir.path(), &PERSON);
        person.expect("Waiting for ");
        assert!(person.line().contains(&endpoint), "{command}");
    }
}

#[test]
#[ignore = "full tier"]
fn a_locked_database_is_named() {
    let server = Server::start();
    for command in
        ["hashkv data", "hashkv data/member/snap/db", "snapshot status data/member/snap/db", "export data k"]
    {
        let args: Vec<_> = command.split(' ').collect();
        let mut person = Terminal::run(env!("CARGO_BIN_EXE_etcdutl"), &args, server.dir.path(), &PERSON);
        // The line is cleared first, because `export` shows a spinner.
        person.expect("\r\x1b[2KWaiting for data/member/snap/db, which a running member may have locked");
    }
}

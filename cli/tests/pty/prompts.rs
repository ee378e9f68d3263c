//! Password prompts and log lines must not mix with the data that commands such as `export` and `import`
//! write or read.

use super::{
    deadline::{OutputInTime as _, in_time},
    server::ETCDCTL,
    store::{Store, line},
    terminal::Terminal,
};
use std::{
    io::Write as _,
    process::{Output, Stdio},
};

const READERS: [&str; 5] = ["export a", "ls", "get a --decode", "top --interval=100ms", "cluster-health"];

fn guarded() -> Store {
    let store = Store::start(&["--bcrypt-cost=4"]);
    store.put("a", "1");
    for setup in ["user add root:secret", "user grant-role root root", "auth enable"] {
        assert!(store.command(setup).output_in_time().expect("it starts").status.success(), "{setup}");
    }
    store
}

fn piped(store: &Store, line: &str, input: &str) -> Output {
    let mut child =
        store.command(line).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
    in_time(move || child.wait_with_output()).expect("it ends")
}

/// Runs a script in which `ctl` is etcdctl as root, and answers its prompts.
fn typed(store: &Store, script: &str, prompts: usize) -> Terminal {
    let endpoint = store.server.endpoint();
    let script = format!(
        r#"ctl() {{ "$0" --endpoints {endpoint} --command-timeout 100s --user root "$@"; }}; {script}"#
    );
    let mut terminal = Terminal::run("sh", &["-c", &script, ETCDCTL], store.server.dir.path(), &[]);
    for _ in 0..prompts {
        terminal.expect("Password: ");
        terminal.press("secret\n");
        assert_eq!(terminal.line(), "", "the password is not echoed");
    }
    terminal
}

#[test]
#[ignore = "full tier"]
fn a_prompt_goes_to_the_terminal() {
    let store = guarded();
    assert!(typed(&store, "ctl export a >f 2>errors", 1).wait().success());
    assert_eq!(store.ok("import f --user root:secret"), "0 created, 0 replaced, 1 unchanged\n");
    for (at, name) in ["-", "/dev/stdin"].into_iter().enumerate() {
        typed(&store, &format!("ctl export a | ctl import {name} --dest-prefix {at}"), 2).expect("1 created");
    }
}

#[test]
fn a_password_may_be_piped_unless_standard_input_is_the_data() {
    let store = guarded();
    store.file(line("b", "2"));
    for command in READERS.into_iter().chain(["import f -w json"]) {
        let output = piped(&store, &format!("{command} --user root"), "secret\n");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(!text.is_empty() && !text.contains("Password"), "{command}: {output:?}");
    }
    assert_eq!(piped(&store, "get a --user root", "secret\n").stdout, b"Password: \na\n1\n");
    assert_eq!(piped(&store, "get a --user root", "secret \r\n").stdout, b"Password: \na\n1\n");
    if oxetcd_testkit::require_program("setsid", &["--version"]) {
        let mut terminal = typed(
            &store,
            &format!(r#"setsid -w "$0" --endpoints {} --user root import - <f"#, store.server.endpoint()),
            0,
        );
        terminal.expect("there is no terminal to ask for the password");
    }
}

#[test]
fn no_log_line_precedes_an_error() {
    let store = guarded();
    store.file(line("b", "2"));
    let error = |command: &str| {
        String::from_utf8(piped(&store, &format!("{command} --user root:wrong"), "").stderr).expect("text")
    };
    for command in READERS.into_iter().chain(["import f", "watch a --decode"]) {
        assert!(error(command).starts_with("Error: "), "{command}: {}", error(command));
    }
    assert!(error("get a").starts_with(r#"{"level":"warn""#));
}

#[test]
fn interrupted_prompt_restores_echo() {
    let store = guarded();
    let rehearsal = format!("'{}' check-move --user root", oxetcd_testkit::server_program().display());
    for command in ["ctl get a", &rehearsal] {
        let script = format!("trap : INT; stty echo; {command}; echo status $?; stty -a | grep -o ' echo '");
        let mut terminal = typed(&store, &script, 0);
        terminal.expect("Password: ");
        terminal.press("sec\x03");
        terminal.expect("status ");
        assert_ne!(terminal.line(), "0");
        assert!(terminal.wait().success(), "the echo is off");
    }
}

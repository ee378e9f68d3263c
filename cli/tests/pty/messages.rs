//! Messages for people: causes, hints, the server's log, and output that fits the terminal.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
    terminal::Terminal,
};
use std::process::Command;

/// The last line of a command that fails.
fn refusal(line: &str) -> String {
    let output =
        Command::new(ETCDCTL).args(line.split(' ')).output_in_time().expect("etcdctl can be started");
    assert!(!output.status.success(), "{line}");
    String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().to_owned()
}

fn nobody() -> String {
    format!("127.0.0.1:{}", oxetcd_testkit::free_port())
}

#[test]
#[ignore = "full tier"]
fn a_timeout_names_address_and_cause() {
    let nobody = nobody();
    let plain = Server::start();
    let encrypted = Server::start_encrypted();
    let file =
        |flag, name| format!("--{flag}-file={}", encrypted.certificate().with_file_name(name).display());
    let asking = Server::start_with(
        "https",
        &[&file("cert", "cert.pem"), &file("key", "key.pem"), &file("trusted-ca", "cert.pem")],
    );
    std::thread::scope(|scope| {
        for (scheme, address, command, cause) in [
            ("http", &*nobody, "get k", "connection refused"),
            ("http", &nobody, "--user=a:b --dial-timeout=5s get k", "connection refused"),
            ("https", plain.endpoint(), "get k", "may speak http://"),
            ("http", encrypted.endpoint(), "get k", "may speak https://"),
            ("https", encrypted.endpoint(), "get k", "--cacert"),
            ("https", asking.endpoint(), "--insecure-skip-tls-verify get k", "--cert and --key"),
        ] {
            scope.spawn(move || {
                let said = refusal(&format!("--endpoints={scheme}://{address} {command}"));
                let start = format!("Error: context deadline exceeded: {address}: ");
                assert!(said.starts_with(&start) && said.contains(cause), "{cause}: {said}");
            });
        }
    });
}

#[test]
#[ignore = "full tier"]
fn waiting_commands_report_unreachable_endpoint() {
    let nobody = nobody();
    let dir = tempfile::tempdir().expect("a folder");
    for command in [&["watch", "k"][..], &["snapshot", "save", "s.db"], &["make-mirror", &nobody], &["top"]] {
        let mut terminal =
            Terminal::run(ETCDCTL, &[&["--endpoints", &nobody], command].concat(), dir.path(), &[]);
        terminal.expect(&format!("cannot reach {nobody}: connection refused"));
    }
}

#[test]
#[ignore = "full tier"]
fn a_dead_endpoint_does_not_hide_the_hint_for_another_error() {
    let server = Server::start();
    let endpoints = format!("--endpoints={},{}", nobody(), server.endpoint());
    let args = [endpoints.as_str(), "get", "k", "--rev=99"];
    Terminal::run(ETCDCTL, &args, server.dir.path(), &[("TERM", "xterm")])
        .expect("shows the current revision");
}

#[test]
fn bad_permission_type_lists_valid_types() {
    let said = refusal(&format!("--endpoints={} role grant-permission app rw /x", nobody()));
    assert!(said.contains("read, write and readwrite"), "{said}");
}

#[test]
#[ignore = "full tier"]
fn tables_and_top_fit_the_window() {
    let server = Server::start();
    let fits =
        |screen: &str| screen.lines().all(|line| line.chars().count() <= 120) && screen.lines().count() < 24;
    let status = Terminal::open(&server, &["endpoint", "status", "-w=table"]).expect("DOWNGRADE ENABLED");
    assert!(fits(&status) && status.contains(server.endpoint()), "{status}");
    for number in 0..25 {
        assert_eq!(server.ctl(&["put", &format!("{number:x<200}/k"), "v"]).0, Some(0));
    }
    let top = Terminal::open(&server, &["top", "--interval=100ms"]).expect("others)");
    assert!(fits(&top), "{top}");
}

#[test]
#[ignore = "full tier"]
fn the_servers_log_is_text_on_a_terminal_unless_a_format_is_given() {
    let url = format!("http://{}", nobody());
    let dir = tempfile::tempdir().expect("a folder");
    let start = |flag| {
        let args = [
            "--listen-client-urls",
            &url,
            "--advertise-client-urls",
            &url,
            "--listen-peer-urls=http://127.0.0.1:0",
            flag,
        ];
        Terminal::run(
            &oxetcd_testkit::server_program().to_string_lossy(),
            &args,
            dir.path(),
            &[("NO_COLOR", "1")],
        )
    };
    let log = start("--log-level=info").expect(&format!(" INFO  ready to serve client requests at {url}"));
    let id = 0x8e9e_05c5_2164_694d_u64;
    assert!(log.contains(&format!("{id:x}")) && !log.contains(&id.to_string()), "{log}");
    assert!(!log.contains(['{', '\x1b']), "{log}");
    start("--log-format=json").expect(r#""msg":"ready to serve client requests""#);
    start("--log-level=loud").expect("WARN  failed to verify flags  error=unrecognized level");
}

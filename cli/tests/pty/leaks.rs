//! Stored text stays text on a terminal, and secrets reach nobody else.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
    store::Store,
    terminal::Terminal,
};
use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt},
    process::Command,
};

#[test]
fn a_terminal_gets_control_characters_escaped_and_a_pipe_gets_the_bytes() {
    let store = Store::start(&[]);
    let text = "é\x1b]0;title\x07\r\u{9b}\u{202e}";
    store.put(text, [text.as_bytes(), b"\xff"].concat());
    store.command("role add").arg(text).output_in_time().unwrap();
    let shown = r"é\x1b]0;title\x07\x0d\u009b\u202e";
    for args in [&["get", "", "--prefix"][..], &["watch", "", "--prefix", "--rev=1"], &["role", "list"]] {
        Terminal::open(&store.server, args).expect(shown);
    }
    Terminal::open(&store.server, &["get", text, "--print-value-only"]).expect(&format!(r"{shown}\xff"));
    assert_eq!(
        store.command("get --keys-only").arg(text).output_in_time().unwrap().stdout,
        format!("{text}\n\n").as_bytes()
    );
}

#[test]
fn a_snapshot_inherits_no_rights_of_others() {
    let store = Store::start(&[]);
    let path = store.server.dir.path().join("backup.db");
    fs::write(&path, "").unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
    assert!(store.command("snapshot save").arg(&path).output_in_time().unwrap().status.success());
    assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o640);
}

#[test]
fn credentials_go_to_no_advertised_url_that_lacks_the_chosen_tls() {
    let advertised = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    advertised.set_nonblocking(true).unwrap();
    let url = format!("http://{}", advertised.local_addr().unwrap());
    let server = Server::start_with("https", &["--auto-tls", "--advertise-client-urls", &url]);
    let mut status = Command::new(ETCDCTL);
    status.args(["--endpoints", &format!("https://{}", server.endpoint()), "--insecure-skip-tls-verify"]);
    let output =
        status.args(["--user=root:secret", "endpoint", "status", "--cluster"]).output_in_time().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains(&format!("advertises only {url}")), "{error}");
    assert!(advertised.accept().is_err());
}

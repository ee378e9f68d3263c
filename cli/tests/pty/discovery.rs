//! Members by DNS, with a name server of our own.
//!
//! covers: etcdctl --discovery-srv -d --discovery-srv-name --insecure-discovery
//! covers: etcdctl2 --discovery-srv

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use oxetcd_dns::{NAME_SERVER_VARIABLE, testing::NameServer};
use std::process::{Command, Stdio};

/// Runs etcdctl to its end; exit code, stdout, stderr.
fn ctl(names: &NameServer, args: &[&str]) -> (Option<i32>, String, String) {
    let output = Command::new(ETCDCTL)
        .env(NAME_SERVER_VARIABLE, names.address().to_string())
        .args(args)
        .stdin(Stdio::null())
        .output_in_time()
        .expect("etcdctl can be started");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn members_are_found_by_a_domain() {
    let server = Server::start();
    let (_, port) = server.endpoint().rsplit_once(':').expect("it has a port");
    let port = port.parse().expect("a number");
    let names = NameServer::start([
        ("_etcd-client._tcp.example.org", "localhost.", port),
        ("_etcd-client-second._tcp.example.org", "localhost.", port),
    ]);
    let patience = "--command-timeout=100s";
    let put = ctl(&names, &[patience, "--discovery-srv", "example.org", "put", "k", "v"]);
    assert_eq!(put, (Some(0), "OK\n".to_owned(), String::new()));
    let by_name = ["-d", "example.org", "--discovery-srv-name=second", "get", "k", "--print-value-only"];
    let got = ctl(&names, &[&[patience], &by_name[..]].concat());
    assert_eq!(got, (Some(0), "v\n".to_owned(), String::new()));

    let mut v2 = Command::new(ETCDCTL);
    v2.env("ETCDCTL_API", "2").env(NAME_SERVER_VARIABLE, names.address().to_string());
    v2.args([
        "-D",
        "example.org",
        "--insecure-discovery",
        "--no-sync",
        "--timeout=100s",
        "--total-timeout=100s",
    ]);
    let set = v2.args(["set", "k", "two"]).output_in_time().expect("etcdctl can be started");
    assert_eq!(set.stdout, b"two\n", "{set:?}");

    // All discovered endpoints lack TLS and are ignored, so `--endpoints` applies.
    let endpoint = format!("--endpoints=http://{}", server.endpoint());
    let secure = ["--discovery-srv=example.org", "--insecure-discovery=false", "--insecure-skip-tls-verify"];
    let put = ctl(&names, &[&[patience, &endpoint], &secure[..], &["put", "k", "w"]].concat());
    let ignored = format!("ignoring discovered insecure endpoint \"http://localhost.:{port}\"\n");
    assert_eq!(put, (Some(0), "OK\n".to_owned(), ignored));
}

#[test]
fn an_unknown_domain_is_an_error() {
    let names = NameServer::start([]);
    let (code, out, error) = ctl(&names, &["--discovery-srv", "example.org", "get", "k"]);
    let on = names.address();
    let expected = format!(
        "Error: dns lookup errors: lookup _etcd-client-ssl._tcp.example.org on {on}: no such host and \
         lookup _etcd-client._tcp.example.org on {on}: no such host\n"
    );
    assert_eq!((code, out, error), (Some(1), String::new(), expected));
}

#[test]
fn commands_for_each_member_prefer_named_endpoints() {
    let server = Server::start();
    let port = server.endpoint().rsplit_once(':').expect("it has a port").1.parse().expect("a number");
    let names = NameServer::start([("_etcd-client._tcp.example.org", "localhost.", port)]);
    let named = format!("--endpoints={}", server.endpoint());
    for command in
        [&["defrag"][..], &["endpoint", "health"], &["endpoint", "status"], &["endpoint", "hashkv"]]
    {
        for (flags, shown) in
            [(&[&*named][..], server.endpoint().to_owned()), (&[], format!("localhost.:{port}"))]
        {
            let (code, out, error) =
                ctl(&names, &[&["--command-timeout=100s", "-d", "example.org"], flags, command].concat());
            assert!(
                code == Some(0) && format!("{out}{error}").contains(&shown),
                "{command:?} {flags:?}: {out}{error}"
            );
        }
    }
}

#[test]
fn tls_flags_hide_http_records_only_if_any_member_serves() {
    let server = Server::start();
    let port = server.endpoint().rsplit_once(':').expect("it has a port").1.parse().expect("a number");
    // The member has no TLS, so its `https` record leads nowhere.
    let names = NameServer::start([
        ("_etcd-client-ssl._tcp.example.org", "localhost.", port),
        ("_etcd-client._tcp.example.org", "localhost.", port),
    ]);
    let run =
        |args: &[&str]| ctl(&names, &[&["-d", "example.org", "--insecure-skip-tls-verify"], args].concat());
    let plain = format!("http://localhost.:{port}");
    let (code, _, error) = run(&["--command-timeout=200ms", "get", "k"]);
    let ignored = format!("ignoring discovered insecure endpoint \"{plain}\"\n");
    assert!(code != Some(0) && error.starts_with(&ignored), "{error}");
    let (_, out, error) = run(&["--command-timeout=200ms", "endpoint", "health"]);
    assert!(format!("{out}{error}").contains(&format!("{plain} is ")), "{out}{error}");

    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("backup");
    let save = ["snapshot", "save", path.to_str().expect("UTF-8")];
    let (_, _, error) = run(&save);
    assert!(error.contains("one selected node, not multiple"), "{error}");
    let named = format!("--endpoints=http://{}", server.endpoint());
    let (code, _, error) = run(&[&[&*named], &save[..]].concat());
    assert!(code == Some(0) && path.exists(), "{error}");
}

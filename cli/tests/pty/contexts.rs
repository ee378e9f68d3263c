//! Named connection settings, as described in docs/cluster.md.
//!
//! covers: etcdctl --context

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use oxetcd_dns::{NAME_SERVER_VARIABLE, testing::NameServer};
use oxetcd_testkit::Member;
use std::{
    fs,
    net::TcpListener,
    path::PathBuf,
    process::{Command, Stdio},
};
use tempfile::TempDir;

const CONTEXTS: &str = "\
prod:
  endpoints: [https://a:1, https://b:2]
  cacert: /pki/ca.crt
  cert: prod/alice.crt
  key: ~/alice.key
  user: alice
  password-file: password
staging:
  endpoints: c:3, d:4
";

/// A home directory with contexts and a password file.
struct Home(TempDir);

/// The result of a command.
#[derive(Debug)]
struct Outcome {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl Home {
    fn new(contexts: impl AsRef<[u8]>) -> Self {
        let home = Home(TempDir::new().unwrap());
        fs::create_dir_all(home.file("")).unwrap();
        fs::write(home.file("contexts.yaml"), contexts).unwrap();
        fs::write(home.file("password"), "secret\n").unwrap();
        home
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(".config/etcdctl").join(name)
    }

    /// Runs a line of a shell, in which `etcdctl` is the binary under test.
    fn run(&self, line: &str) -> Outcome {
        let output = Command::new("/bin/sh")
            .args(["-c", &line.replace("etcdctl ", "\"$0\" "), ETCDCTL])
            .env_clear()
            .env("HOME", self.0.path())
            .env("ETCDCTL_COMMAND_TIMEOUT", "100s")
            .env("ETCDCTL_DIAL_TIMEOUT", "100s")
            .stdin(Stdio::null())
            .output_in_time()
            .unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Outcome { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    /// Prints the settings of `line` with `--debug`. The invalid format ends the command before it connects.
    fn settings(&self, line: &str) -> Outcome {
        self.run(&format!("{line} --debug -w invalid get k"))
    }
}

impl Outcome {
    fn setting(&self, name: &str) -> &str {
        let prefix = format!("ETCDCTL_{name}=");
        let value = self.stderr.lines().find_map(|line| line.strip_prefix(&prefix));
        value.unwrap_or_else(|| panic!("no {name} in {self:?}"))
    }

    #[track_caller]
    fn assert_refused(&self, message: &str) {
        assert!(self.code == Some(128) && self.stderr.contains(message), "{self:?}");
    }
}

/// A server on which only root, with the password `secret`, has access.
fn server_with_authentication() -> Server {
    let server = Server::start_with("http", &["--bcrypt-cost=4"]);
    for command in ["user add root:secret", "auth enable"] {
        let (code, _, error) = server.ctl(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(code, Some(0), "{error}");
    }
    server
}

fn root_context(server: &Server) -> String {
    format!("prod:\n  endpoints: {}\n  user: root\n  password-file: password\n", server.endpoint())
}

#[test]
fn flag_or_else_variable_selects_the_context() {
    let home = Home::new(CONTEXTS);
    assert_eq!(home.settings("ETCDCTL_CONTEXT=staging etcdctl ").setting("ENDPOINTS"), "[c:3,d:4]");
    let both = home.settings("ETCDCTL_CONTEXT=staging etcdctl --context prod");
    assert_eq!(both.setting("ENDPOINTS"), "[https://a:1,https://b:2]");
    assert!(!both.stderr.contains("secret"), "{both:?}");
}

#[test]
fn file_is_not_read_unless_a_context_is_selected() {
    let home = Home::new("[invalid");
    for line in ["etcdctl ", "ETCDCTL_CONTEXT= etcdctl "] {
        let outcome = home.settings(line);
        assert_eq!(outcome.setting("ENDPOINTS"), "[127.0.0.1:2379]");
        assert!(!outcome.stderr.contains("CONTEXT"), "{outcome:?}");
    }
}

#[test]
fn unknown_name_lists_the_known_names() {
    let home = Home::new(CONTEXTS);
    home.settings("etcdctl --context dev").assert_refused("contexts.yaml has prod, staging");
    home.settings("etcdctl --context=").assert_refused("unknown context \"\"");
}

#[test]
fn paths_start_at_the_file_or_at_home() {
    let home = Home::new(CONTEXTS);
    let outcome = home.settings("XDG_CONFIG_HOME=relative etcdctl --context prod");
    assert_eq!(outcome.setting("CACERT"), "/pki/ca.crt");
    assert_eq!(home.file("prod/alice.crt"), PathBuf::from(outcome.setting("CERT")));
    assert_eq!(home.0.path().join("alice.key"), PathBuf::from(outcome.setting("KEY")));
    let elsewhere = home.settings("XDG_CONFIG_HOME=$HOME/other etcdctl --context prod");
    elsewhere.assert_refused("/other/etcdctl/contexts.yaml: no such file");
}

#[test]
fn flags_override_single_settings() {
    let home = Home::new(CONTEXTS);
    let outcome = home.settings("etcdctl --context prod --cacert other.crt --endpoints e:5");
    let settings = ["ENDPOINTS", "CACERT", "USER", "PASSWORD"].map(|name| outcome.setting(name));
    assert_eq!(settings, ["[e:5]", "other.crt", "alice", "***"]);
}

#[test]
fn password_file_is_only_for_the_user_of_the_context() {
    let home = Home::new(CONTEXTS);
    assert_eq!(home.settings("etcdctl --context prod --user bob").setting("PASSWORD"), "");
    fs::remove_file(home.file("password")).unwrap();
    home.settings("etcdctl --context prod").assert_refused("cannot read the password from");
    assert_eq!(home.settings("etcdctl --context prod --password other").setting("PASSWORD"), "***");
}

#[test]
fn explicit_endpoints_get_nothing_from_the_variable() {
    let home = Home::new(CONTEXTS);
    let names = NameServer::start([]);
    for line in ["etcdctl --endpoints e:5", "etcdctl --discovery-srv example.org"] {
        let variables = format!("{NAME_SERVER_VARIABLE}={} ETCDCTL_CONTEXT=prod", names.address());
        let outcome = home.settings(&format!("{variables} {line}"));
        let settings = ["CACERT", "CERT", "KEY", "USER", "PASSWORD"].map(|name| outcome.setting(name));
        assert_eq!(settings, [""; 5], "{line}");
    }
}

#[test]
fn the_flag_ignores_the_variables_of_another_cluster() {
    let home = Home::new(CONTEXTS);
    let outcome = home
        .settings("ETCDCTL_ENDPOINTS=e:5 ETCDCTL_USER=root:secret ETCDCTL_CERT=c etcdctl --context staging");
    assert_eq!(["ENDPOINTS", "USER", "CERT"].map(|name| outcome.setting(name)), ["[c:3,d:4]", "", ""]);
}

#[test]
fn the_variable_is_refused_beside_those_of_another_cluster() {
    let home = Home::new(CONTEXTS);
    for other in [
        "ETCDCTL_ENDPOINTS=e:5",
        "ETCDCTL_DISCOVERY_SRV=example.org",
        "ETCDCTL_USER=bob",
        "ETCDCTL_CACERT=other.crt",
    ] {
        home.settings(&format!("ETCDCTL_CONTEXT=prod {other} etcdctl "))
            .assert_refused("contradicts the context");
    }
    let agreeing =
        home.settings("ETCDCTL_CONTEXT=staging ETCDCTL_ENDPOINTS=http://d:4 ETCDCTL_USER=bob:pw etcdctl ");
    assert_eq!(agreeing.setting("CONTEXT"), "staging");
}

#[test]
fn the_command_of_a_lock_stays_in_the_context() {
    let server = Server::start();
    let home = Home::new(format!("here:\n  endpoints: {}\n", server.endpoint()));
    let outcome = home
        .run("ETCDCTL_ENDPOINTS=e:5 ETCDCTL_CONTEXT=other etcdctl --context here lock m -- etcdctl put k v");
    assert_eq!((outcome.code, &*outcome.stdout), (Some(0), "OK\n"), "{outcome:?}");
}

#[test]
fn empty_discovery_does_not_fall_back_to_the_default_endpoint() {
    let names = NameServer::start([("_etcd-client._tcp.example.org", "localhost.", 1)]);
    let flags = "--context staging --discovery-srv example.org --insecure-discovery=false";
    let line = format!("{NAME_SERVER_VARIABLE}={} etcdctl {flags}", names.address());
    Home::new(CONTEXTS).settings(&line).assert_refused("no usable endpoints");
}

#[test]
fn invalid_files_are_refused_with_the_cause() {
    for (contexts, message) in [
        ("", "contexts.yaml has none"),
        ("- prod", "contexts.yaml:1: expected names"),
        ("prod:\nendpoints: a:1", "expected indented lines"),
        ("prod:\n\tendpoints: a:1", "indent with spaces"),
        ("prod: {endpoints: a}\nprod: {endpoints: b}", "contexts.yaml:2: prod is given twice"),
        ("prod: {endpoints: a}\n---\ndev: {endpoints: b}", "expected one YAML document"),
        ("prod: {user: alice}", "endpoints are required"),
        ("prod: {endpoints: []}", "endpoints: expected a value"),
        ("prod: {endpoints: a, password: b}", "unknown key \"password\""),
        ("prod: {endpoints: a:1 b:2}", "with commas"),
        ("prod: {endpoints: htps://a:1}", "must begin with http:// or https://"),
        ("contexts:\n  prod:\n    endpoints: a", "prod: nested too deeply"),
        ("prod: {endpoints: a, cert: [b, c]}", "cert takes one value"),
        ("prod: {endpoints: a, password-file: password}", "password-file needs a user"),
        ("prod:\n  endpoints: a\n  user: b\n  password-file: contexts.yaml", "expected one line"),
    ] {
        Home::new(contexts).settings("etcdctl --context prod").assert_refused(message);
    }
}

#[test]
fn misplaced_password_is_refused_without_printing_it() {
    for (settings, message) in [
        ("endpoints: a, user: root:secret", "user contains a colon"),
        ("endpoints: a, user: root:secret, password-file: password", "user contains a colon"),
        ("endpoints: http://root:secret@a:1", "an endpoint contains credentials"),
        ("endpoints: a, password:secret", "expected a space after the key's colon"),
    ] {
        let outcome = Home::new(format!("prod: {{{settings}}}")).settings("etcdctl --context prod");
        outcome.assert_refused(message);
        assert!(!outcome.stderr.contains("secret"), "{outcome:?}");
    }
}

#[test]
fn v2_api_refuses_a_context() {
    let home = Home::new(CONTEXTS);
    let variable = home.run("ETCDCTL_API=2 ETCDCTL_CONTEXT=prod etcdctl --ca-file /missing get k");
    variable.assert_refused("ETCDCTL_API=2 does not support contexts");
    let flag = home.run("ETCDCTL_API=2 etcdctl --ca-file /missing --context prod get k");
    flag.assert_refused("ETCDCTL_API=2 does not support contexts; remove --context");
}

#[test]
fn logs_in_with_files_saved_on_windows() {
    let server = server_with_authentication();
    let utf8 = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes();
    let utf16 = |text: &str| -> Vec<u8> {
        String::from_utf8(utf8(text)).unwrap().encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    for encode in [&utf8 as &dyn Fn(&str) -> Vec<u8>, &utf16] {
        let home = Home::new(encode(&root_context(&server)));
        fs::write(home.file("password"), encode("\nsecret\n \n")).unwrap();
        let outcome = home.run("ETCDCTL_CONTEXT=prod etcdctl put k v");
        assert_eq!((&*outcome.stdout, &*outcome.stderr), ("OK\n", ""));
    }
}

#[test]
fn mirror_destination_gets_no_credentials() {
    let server = server_with_authentication();
    let home = Home::new(root_context(&server));
    assert_eq!(home.run("etcdctl --context prod put /a/k v").code, Some(0));
    let mirror = "etcdctl --context prod make-mirror --prefix /a/ --dest-prefix /b/";
    let outcome = home.run(&format!("{mirror} {}", server.endpoint()));
    assert!(outcome.stderr.contains("user name is empty"), "{outcome:?}");
}

#[test]
#[ignore = "full tier"]
fn remedies_of_doctor_name_the_context() {
    let dir = TempDir::new().unwrap();
    let etcd = oxetcd_testkit::server_program();
    let member = Member::new(etcd, "m1", dir.path()).quiet().start_alone().unwrap();
    let home = Home::new(format!("prod:\n  endpoints: {}\n", member.client));
    // A learner that never starts causes a finding whose remedy has a command.
    let peer = TcpListener::bind("127.0.0.1:0").unwrap();
    let add = format!("member add m2 --learner --peer-urls http://{}", peer.local_addr().unwrap());
    assert_eq!(home.run(&format!("etcdctl --context prod {add}")).code, Some(0));
    let outcome = home.run("ETCDCTL_CONTEXT=prod etcdctl doctor --sample-time 1s");
    assert!(outcome.stdout.contains(" etcdctl --context=prod member remove "), "{outcome:?}");
}

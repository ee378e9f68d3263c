//! What can spoil a move although the copy opens, and what can make a rehearsal itself harmful.

use super::{Site, call, kinds, put, wrapped};
use crate::support::{Server, engines, files};
use oxetcd_testkit::{require_program, server_program};
use oxetcd_tls::{Authority, Subject};
use serde_json::json;
use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

/// Leaves a stopped member with a short log, and returns its flags.
fn stopped(site: &Site, prepare: impl FnOnce(&Server)) -> [String; 1] {
    let server = Server::start(&site.path("members"), &[]);
    prepare(&server);
    server.terminate();
    let segment = files(&site.path("members/member/wal"), "wal").remove(0);
    fs::File::options().write(true).open(segment).unwrap().set_len(1 << 20).unwrap();
    [site.flag("data-dir", "members")]
}

#[test]
#[ignore = "full tier"]
fn own_certificates_are_verified_where_others_would_verify_them() {
    let site = Site::new();
    let learner =
        json!({ "peerURLs": [format!("http://{}", oxetcd_testkit::free_address())], "isLearner": true });
    let flags = stopped(&site, |server| drop(call(server, "cluster/member/add", &learner.to_string())));
    let [ca, other] = ["ca", "other"].map(|name| Authority::new(name).unwrap());
    fs::write(site.path("ca"), ca.cert()).unwrap();
    for (name, issuer) in [("good", &ca), ("expired", &ca), ("foreign", &other)] {
        let subject =
            Subject { common_name: name.into(), hosts: Vec::new(), expired: name == "expired", serial: 1 };
        let issued = issuer.issue(&subject).unwrap();
        fs::write(site.path(name), issued.cert).unwrap();
        fs::write(site.path(&format!("{name}.key")), issued.key).unwrap();
    }
    for (names, expected) in [
        (&[][..], &[][..]),
        (&["foreign", "good"], &[]),
        (&["expired", "good"], &["risk"]),
        (&["good", "expired", "good"], &["refusal"]),
        (&["good", "foreign", "expired"], &["refusal", "risk"]),
    ] {
        let mut command = site.command(&flags);
        command.args(["--auto-tls", "--peer-auto-tls"]);
        command.args(
            ["listen-peer", "listen-client", "advertise-client"]
                .map(|urls| format!("--{urls}-urls=https://127.0.0.1:0")),
        );
        command.args(["trusted-ca-file", "peer-trusted-ca-file"].map(|flag| site.flag(flag, "ca")));
        for (side, name) in ["", "peer-", "peer-client-"].iter().zip(names) {
            command.arg(site.flag(&format!("{side}cert-file"), name));
            command.arg(site.flag(&format!("{side}key-file"), &format!("{name}.key")));
        }
        let report = site.report(&mut command);
        assert!(
            report["takeover"].is_object() && kinds(&report, "certificates") == expected,
            "{names:?}: {report}"
        );
    }
}

#[test]
#[ignore = "full tier"]
fn settings_that_contradict_the_members_record_are_risks() {
    let site = Site::new();
    let (server, flags) = site.start(server_program(), 1, &[]).remove(0);
    let learner =
        json!({ "peerURLs": [format!("http://{}", oxetcd_testkit::free_address())], "isLearner": true });
    call(&server, "cluster/member/add", &learner.to_string());
    let port = server.peer().rsplit(':').next().unwrap().to_owned();
    server.terminate();
    let segment = files(&site.path("members/wal0"), "wal").remove(0);
    fs::File::options().write(true).open(segment).unwrap().set_len(1 << 20).unwrap();
    for (flag, risks) in [
        ("--listen-peer-urls=http://0.0.0.0:PORT", 0),
        ("--listen-peer-urls=http://0.0.0.0:1", 1),
        ("--listen-peer-urls=https://0.0.0.0:PORT", 1),
        ("--listen-peer-urls=http://[::1]:PORT", 1),
        ("--listen-client-urls=http://0.0.0.0:1", 1),
        ("--advertise-client-urls=http://127.0.0.1:1", 1),
        ("--name=other", 1),
    ] {
        let report = site.report(site.command(&flags).arg(flag.replace("PORT", &port)));
        assert!(
            report["takeover"].is_object() && kinds(&report, "record") == ["risk"].repeat(risks),
            "{flag}: {report}"
        );
    }
}

#[test]
#[ignore = "full tier"]
fn v2_advice_names_the_variable_or_the_configuration_file() {
    let site = Site::new();
    let report = site.report(site.command(&stopped(&site, |_| {})).env("ETCD_ENABLE_V2", "true")).to_string();
    assert!(report.contains("ETCD_ENABLE_V2=false") && !report.contains("--enable-v2"), "{report}");
    let file = site.path("settings");
    let settings = format!("data-dir: {}\n", site.path("members").display());
    fs::write(&file, settings.clone() + "enable-v2: true").unwrap();
    let advice = format!("add `enable-v2: false` to {}", file.display());
    for command in [site.command(&[]).arg(&file), site.command(&[]).env("ETCD_CONFIG_FILE", &file)] {
        let report = site.report(command);
        assert!(report.to_string().contains(&advice), "{report}");
    }
    fs::write(&file, settings).unwrap();
    let report = site.report(site.command(&[]).arg(&file));
    assert!(report["takeover"].is_object() && kinds(&report, "v2").is_empty(), "{report}");
}

#[test]
#[ignore = "full tier"]
fn hash_is_compared_at_the_compacted_revision() {
    let site = Site::new();
    let (server, flags) = site.start(server_program(), 1, &[]).remove(0);
    put(&server);
    let compaction = json!({ "revision": put(&server)["header"]["revision"], "physical": true });
    call(&server, "kv/compaction", &compaction.to_string());
    let output = site.command(&flags).args(["-w", "simple"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    for words in ["equal to the member's", "pauses at each restart", "for this member only"] {
        assert!(text.contains(words), "{text}");
    }
}

#[test]
#[ignore = "full tier"]
fn database_is_not_fetched_near_the_quota_or_from_another_engine() {
    let site = Site::new();
    let (server, flags) = site.start(server_program(), 1, &["--quota-backend-bytes=1000000"]).remove(0);
    let revision = call(
        &server,
        "kv/put",
        &json!({ "key": "YQ==", "value": "A".repeat(1_100_000) }).to_string(),
    )["header"]["revision"]
        .clone();
    // This commits the value to the file.
    call(&server, "kv/compaction", &json!({ "revision": revision, "physical": true }).to_string());
    site.assert_not_tried(&mut site.command(&flags), "of its quota");
    if engines().contains(&"lmdb") {
        let site = Site::new();
        let (_server, flags) = site.start(server_program(), 1, &["--backend=lmdb"]).remove(0);
        site.assert_not_tried(&mut site.command(&flags), "already in oxetcd's engine");
    }
}

#[test]
fn file_size_limit_leaves_no_copy() {
    let site = Site::new();
    let command = site.command(&stopped(&site, |_| {}));
    site.assert_not_tried(
        &mut wrapped(&["sh", "-c", r#"ulimit -f 8 && exec "$0" "$@""#], &command),
        "ulimit -f",
    );
}

#[test]
fn full_disk_of_the_member_is_a_risk() {
    let site = Site::new();
    let small = site.path("small").display().to_string();
    fs::create_dir(&small).unwrap();
    if !require_program("unshare", &["-rm", "mount", "-t", "tmpfs", "none", &small]) {
        return;
    }
    stopped(&site, |_| {});
    let script = r#"mount -t tmpfs -o size=100m none "$0" && cp -r "$0/../members/member" "$0" && exec "$@""#;
    let command = site.command(&[site.flag("data-dir", "small")]);
    let report = site.report(&mut wrapped(&["unshare", "-rm", "sh", "-c", script, &small], &command));
    assert!(report["takeover"].is_object() && kinds(&report, "disk") == ["risk"; 2], "{report}");
}

#[test]
fn check_config_fails_only_for_permissions_that_every_start_needs() {
    // In a user namespace without a mapping, modes also bind root.
    if !require_program("unshare", &["-U", "true"]) {
        return;
    }
    let site = Site::new();
    let flags = stopped(&site, |_| {});
    let segment = files(&site.path("members/member/wal"), "wal").remove(0);
    let mut check = wrapped(
        &["unshare", "-U"],
        Command::new(server_program()).args(["check-config", "--offline"]).args(&flags),
    );
    for (name, mode, code) in [
        ("", 0, 1),
        ("", 0o500, 0),
        ("snap", 0, 1),
        ("snap", 0o500, 0),
        ("wal", 0, 1),
        ("wal", 0o500, 0),
        ("snap/db", 0o400, 1),
        (segment.to_str().unwrap(), 0o400, 1),
    ] {
        let path = site.path("members/member").join(name);
        let before = path.metadata().unwrap().permissions();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        let output = check.output().unwrap();
        fs::set_permissions(&path, before).unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{name}: {text}");
        assert!(
            text.contains("must be readable and writable") && !text.contains("can start"),
            "{name}: {text}"
        );
    }
}

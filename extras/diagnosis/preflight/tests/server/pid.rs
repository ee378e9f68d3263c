//! `--pid`, and the mistakes that it replaces.

use super::{Site, kinds, wrapped};
use crate::support::Server;
use oxetcd_testkit::{require_program, server_program};
use oxetcd_tls::{Authority, Subject};
use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    process::Command,
};

fn pid_flag(server: &Server) -> [String; 1] {
    [format!("--pid={}", server.pid())]
}

/// A member with its data in the working directory.
fn member(scheme: &str) -> Command {
    let url = format!("{scheme}://{}", oxetcd_testkit::free_address());
    let mut command = Command::new(server_program());
    command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    command.arg(format!("--listen-peer-urls=http://{}", oxetcd_testkit::free_address()));
    command
}

/// Starts `member` in a file system of `size` that only it sees, on a copy of the files in `members`.
fn start_in_container(site: &Site, size: &str, member: &Command, env: &[(&str, &str)]) -> Option<Server> {
    let mount = site.path("mount").display().to_string();
    fs::create_dir(&mount).unwrap();
    if !require_program("unshare", &["-rm", "mount", "-t", "tmpfs", "none", &mount]) {
        return None;
    }
    let script =
        format!(r#"mount -t tmpfs -o size={size} none "$0" && cd "$0" && cp -a ../members/. . && exec "$@""#);
    let mut command = wrapped(&["unshare", "-rm", "sh", "-c", &script, &mount], member);
    command.envs(env.iter().copied());
    Some(Server::launch(command).unwrap())
}

#[test]
#[ignore = "full tier"]
fn pid_takes_settings_files_and_certificates_from_a_container() {
    let site = Site::new();
    let ca = Authority::new("ca").unwrap();
    fs::write(site.path("members/ca"), ca.cert()).unwrap();
    symlink(site.path("mount/ca"), site.path("members/link")).unwrap();
    let mut member = member("https");
    let url: oxetcd_config::Url = member.get_args().nth(1).unwrap().to_str().unwrap().parse().unwrap();
    for name in ["own", "given"] {
        let subject =
            Subject { common_name: name.into(), hosts: vec![url.host().into()], expired: false, serial: 1 };
        let issued = ca.issue(&subject).unwrap();
        fs::write(site.path(&format!("members/{name}.crt")), issued.cert).unwrap();
        fs::write(site.path(&format!("members/{name}.key")), issued.key).unwrap();
    }
    member.args(["--client-cert-auth", "--trusted-ca-file=link", &site.flag("cert-file", "mount/own.crt")]);
    fs::create_dir_all(site.path("members/default.etcd/member")).unwrap();
    fs::create_dir(site.path("members/snap")).unwrap();
    symlink(site.path("mount/snap"), site.path("members/default.etcd/member/snap")).unwrap();
    let env = [("ETCD_KEY_FILE", "own.key"), ("ETCD_BACKUP_TOKEN", "hush")];
    let Some(server) = start_in_container(&site, "1g", &member, &env) else { return };
    let report = site.report(site.command(&pid_flag(&server)).env("ETCD_DATA_DIR", "ignored"));
    let text = report.to_string();
    assert!(
        report["verdict"] == "ready" && text.contains("mount/own.crt") && !text.contains("hush"),
        "{text}"
    );

    let mut command = site.command(&pid_flag(&server));
    command.args([site.flag("cert", "members/given.crt"), site.flag("key", "members/given.key")]);
    let report = site.report(command.arg("--client-cert-allowed-hostname=other"));
    assert!(report["takeover"].is_object() && kinds(&report, "certificates") == ["risk"], "{report}");
    assert!(report.to_string().contains("given.crt") && !report.to_string().contains("own.crt"), "{report}");
}

#[test]
#[ignore = "full tier"]
fn database_is_not_fetched_from_a_nearly_full_disk() {
    let site = Site::new();
    let Some(server) = start_in_container(&site, "127m", member("http").arg("--wal-dir=../wal"), &[]) else {
        return;
    };
    site.assert_not_tried(&mut site.command(&pid_flag(&server)), "the member's disk has");
}

#[test]
#[ignore = "full tier"]
fn data_that_a_restart_would_not_find_are_a_risk() {
    let site = Site::new();
    let (server, flags) = site.start(server_program(), 1, &[]).remove(0);
    let check = |flags: &[String], path: &str| {
        let report = site.report(&mut site.command(flags));
        let summary = format!("member's data at {}", site.path(path).display());
        assert!(kinds(&report, "data") == ["risk"] && report.to_string().contains(&summary), "{report}");
    };
    // Its snapshot also commits the start's writes. A later commit would restore the deleted file.
    assert!(kinds(&site.report(&mut site.command(&flags)), "data").is_empty());
    let database = "members/data0/member/snap/db";
    let content = fs::read(site.path(database)).unwrap();
    fs::remove_file(site.path(database)).unwrap();
    check(&flags, database);
    fs::write(site.path(database), content).unwrap();
    check(&pid_flag(&server), database);
    fs::remove_dir_all(site.path("members/wal0")).unwrap();
    check(&pid_flag(&server), "members/wal0");
}

#[test]
#[ignore = "full tier"]
fn data_outside_a_containers_volumes_are_a_risk() {
    let script = r#"touch .dockerenv && mkdir on-volume && mount --bind on-volume on-volume &&
        for dir in /*/; do mkdir ".$dir" && mount --rbind "$dir" ".$dir"; done; exec unshare --root=. "$@""#;
    for (flag, expected) in [("--data-dir=/on-volume", &[][..]), ("--data-dir=/in-layer", &["risk"])] {
        let site = Site::new();
        let member = wrapped(&["sh", "-c", script, "sh"], member("http").args([flag, "--backend=memory"]));
        let Some(server) = start_in_container(&site, "1g", &member, &[]) else { return };
        let report = site.report(&mut site.command(&pid_flag(&server)));
        assert!(report["takeover"].is_object() && kinds(&report, "data") == expected, "{report}");
    }
}

#[test]
fn pid_judges_file_access_as_the_members_user() {
    let as_user = ["setpriv", "--reuid=4711", "--regid=4711", "--groups=4712", "--pdeathsig=keep"];
    if !require_program(as_user[0], &[&as_user[1..], &["true"]].concat()) {
        return;
    }
    let site = Site::new();
    let set_mode =
        |name, mode| fs::set_permissions(site.path(name), fs::Permissions::from_mode(mode)).unwrap();
    fs::write(site.path("audit"), "").unwrap();
    std::os::unix::fs::chown(site.path("audit"), None, Some(4712)).unwrap();
    for (name, mode) in [("", 0o755), ("members", 0o777), ("audit", 0o660)] {
        set_mode(name, mode);
    }
    let mut command = wrapped(&as_user, member("http").arg("--audit-log=../audit"));
    command.current_dir(site.path("members"));
    let server = Server::launch(command).unwrap();
    for (mode, verdict) in [(0o660, "ready"), (0o640, "refused")] {
        set_mode("audit", mode);
        let report = site.report(&mut site.command(&pid_flag(&server)));
        assert_eq!(report["verdict"], verdict, "{report}");
    }
}

#[test]
fn other_processes_and_other_kinds_of_files_are_usage_errors() {
    let site = Site::new();
    let check = |argument: String, cause: &str| {
        let output = site.command(&[argument]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && output.stdout.is_empty(), "{output:?}");
        assert!(text.contains(cause) && text.contains("--pid") && !text.contains("hush"), "{text}");
    };
    let mut sleep = Command::new("sleep");
    sleep.arg("600");
    let other = oxetcd_testkit::Process::spawn(sleep);
    check(format!("--pid={}", other.pid()), "not a running member");
    check(format!("--pid={}", i32::MAX), "no process");
    check("--pid=x".into(), "invalid value");
    check("--pid=".into(), "may be stopped");
    check("--pid=0".into(), "may be stopped");
    check(format!("--pid={0}\n{0}", other.pid()), "one member at a time");
    check("4711".into(), "a process id");
    for (content, kind) in [
        ("export ETCD_ROOT_PASSWORD=hush\n", "an environment file"),
        ("## The name.\n# ETCD_NAME=\"a\"\n", "an environment file"),
        ("apiVersion: v1\nkind: Pod\n", "a Kubernetes manifest"),
        ("-----BEGIN PRIVATE KEY-----\nhush\n", "a key"),
        ("root:hush\n", "without YAML keys"),
        ("services:\n  etcd: {}\n", "a Compose file"),
        ("[Service]\nExecStart=/usr/bin/etcd\n", "a systemd unit"),
    ] {
        fs::write(site.path("file"), content).unwrap();
        check(site.path("file").display().to_string(), kind);
        let utf16: Vec<u8> = format!("\u{feff}{content}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(site.path("file"), utf16).unwrap();
        check(site.path("file").display().to_string(), kind);
    }
}

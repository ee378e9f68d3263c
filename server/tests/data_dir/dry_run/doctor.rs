//! How doctor's findings weigh in the verdict. A script plays the `etcdctl` beside the server's program.

use super::{Site, kinds};
use oxetcd_testkit::server_program;
use serde_json::json;
use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

#[test]
fn a_member_is_not_ready_while_doctor_leaves_anything_but_metrics_unchecked() {
    let site = Site::new();
    let (_server, flags) = site.start(server_program(), 1, &[]).remove(0);
    let programs = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let [etcd, etcdctl] = ["etcd", "etcdctl"].map(|name| programs.path().join(name));
    fs::hard_link(server_program(), &etcd).or_else(|_| fs::copy(server_program(), &etcd).map(drop)).unwrap();
    fs::write(&etcdctl, "#!/bin/sh\necho \"$DIAGNOSIS\"\n").unwrap();
    fs::set_permissions(&etcdctl, fs::Permissions::from_mode(0o755)).unwrap();
    let rehearse = |diagnosis: String| {
        site.report(Command::new(&etcd).args(site.command(&flags).get_args()).env("DIAGNOSIS", diagnosis))
    };

    // Doctor's severity and check, and the kind that the rehearsal gives them.
    let harmless = [("ok", "fine", "note"), ("unknown", "metrics", "note")];
    let unknown = ["hashes", "member-list", "status"].map(|check| ("unknown", check, "unchecked"));
    let faults = [
        ("warning", "member-down", "risk"),
        ("critical", "alarm", "risk"),
        ("critical", "move-refused", "refusal"),
        ("critical", "hash-mismatch", "refusal"),
    ];
    for (cases, verdict) in [(&harmless[..], "ready"), (&unknown, "risks"), (&faults, "refused")] {
        let findings = cases.iter().map(|(severity, check, _)| {
            json!({ "severity": severity, "check": check, "summary": "", "evidence": [], "remedy": [] })
        });
        let report = rehearse(json!({ "findings": findings.collect::<Vec<_>>() }).to_string());
        assert_eq!(report["verdict"], verdict, "{report}");
        assert!(cases.iter().all(|(_, check, kind)| kinds(&report, check) == [*kind]), "{report}");
    }
    assert_eq!(kinds(&rehearse("no report".to_owned()), "cluster"), ["unchecked"]);
}

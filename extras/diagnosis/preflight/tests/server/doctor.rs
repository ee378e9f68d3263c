//! How doctor's findings weigh in the verdict.

use super::{Site, kinds};
use oxetcd_testkit::{free_address, server_program};
use std::{fs, process::Command};

#[test]
fn the_cluster_is_checked_without_an_etcdctl_beside_the_program() {
    let site = Site::new();
    let (server, flags) = site.start(server_program(), 1, &[]).remove(0);
    let programs = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let etcd = programs.path().join("etcd");
    fs::hard_link(server_program(), &etcd).or_else(|_| fs::copy(server_program(), &etcd).map(drop)).unwrap();
    let dry_run =
        |extra: &[String]| site.report(Command::new(&etcd).args(site.command(&flags).get_args()).args(extra));

    let report = dry_run(&[]);
    assert_eq!(report["verdict"], "ready", "{report}");
    assert!(kinds(&report, "cluster").is_empty(), "{report}");
    // Only doctor looks at the second endpoint.
    let endpoints = format!("--endpoints={},http://{}", server.url(), free_address());
    let report = dry_run(&[endpoints, "--command-timeout=3s".to_owned()]);
    assert_eq!(report["verdict"], "risks", "{report}");
    // A repeated flag adds to the list, as in etcdctl.
    let repeated = [server.url(), format!("http://{}", free_address()), server.url()];
    let mut flags = repeated.map(|url| format!("--endpoints={url}")).to_vec();
    flags.push("--command-timeout=3s".to_owned());
    assert_eq!(dry_run(&flags)["verdict"], "risks");
}

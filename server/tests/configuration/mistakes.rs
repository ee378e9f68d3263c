//! Each file in `mistakes/` has one configuration mistake. Its last line is the expected message of
//! `etcd check-config`.

use oxetcd_server::internal::check_config as run;
use std::{fs, path::PathBuf};

fn files() -> Vec<PathBuf> {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/configuration/mistakes");
    let mut files: Vec<PathBuf> =
        fs::read_dir(directory).expect("the folder is there").flatten().map(|entry| entry.path()).collect();
    files.sort();
    files
}

#[test]
fn each_config_mistake_gives_one_error() {
    let files = files();
    assert!(files.len() > 20, "{files:?}");
    for path in files {
        let text = fs::read_to_string(&path).expect("a file of ours");
        let expected =
            text.lines().last().and_then(|line| line.strip_prefix("# error: ")).expect("a last line");
        let exit = run(&[path.display().to_string()], &[]);
        assert_eq!((exit.code, exit.stderr.as_str()), (1, ""), "{path:?}");
        let errors: Vec<&str> = exit.stdout.lines().filter_map(|line| line.strip_prefix("error: ")).collect();
        assert!(matches!(errors[..], [error] if error.contains(expected)), "{path:?}: {errors:?}");
        if expected.starts_with(':') {
            assert!(errors[0].starts_with(&*path.to_string_lossy()), "{path:?}: {errors:?}");
        }
    }
}

#[test]
fn valid_config_passes_as_file_and_as_flags() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let data = dir.path().join("data").display().to_string();
    let file = dir.path().join("etcd.conf.yml");
    fs::write(&file, format!("name: a\ndata-dir: {data}\nlisten-client-http-urls: http://127.0.0.1:1\n"))
        .expect("the folder is writable");
    let by_file = run(&[file.display().to_string()], &[]);
    let flags = ["--name=a", "--listen-client-http-urls=http://127.0.0.1:1"].map(str::to_owned);
    let by_flags = run(&flags, &[("ETCD_DATA_DIR".to_owned(), data.clone())]);
    for exit in [by_file, by_flags] {
        assert_eq!(exit.code, 0, "{exit:?}");
        let (notes, rest): (Vec<_>, Vec<_>) =
            exit.stdout.lines().partition(|line| line.starts_with("note: "));
        assert_eq!(rest, ["a member can start with this configuration"]);
        assert!(matches!(notes[..], [origins, hosts, logins] if origins.contains("--cors")
                && hosts.contains("--host-whitelist")
                && logins.contains("empty password")));
    }
    assert!(!fs::exists(data).unwrap_or(true), "a check makes no folder");
}

#[test]
fn listeners_and_log_files_that_would_fail_a_start_fail_a_check() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let missing = dir.path().join("missing/log");
    let new = dir.path().join("log");
    let check = |flags: &str| run(&flags.split(' ').map(str::to_owned).collect::<Vec<_>>(), &[]);
    for (flags, expected) in [
        ("--listen-peer-urls=https://127.0.0.1:2380".to_owned(), "KeyFile and CertFile are not presented"),
        ("--listen-peer-urls=http://127.0.0.1:99999".to_owned(), "address 99999: invalid port"),
        (format!("--audit-log={}", missing.display()), "--audit-log"),
        (format!("--audit-log={}", dir.path().display()), "is a directory"),
        (format!("--log-outputs={}", missing.display()), "--log-outputs"),
    ] {
        let exit = check(&flags);
        assert!(exit.code == 1 && exit.stdout.contains(expected), "{flags}: {exit:?}");
    }
    for flags in [
        "--listen-peer-urls=https://127.0.0.1:2380 --peer-auto-tls".to_owned(),
        format!("--audit-log={}", new.display()),
        format!("--log-outputs={} --enable-log-rotation", missing.display()),
    ] {
        let exit = check(&flags);
        assert_eq!(exit.code, 0, "{flags}: {exit:?}");
    }
    assert_eq!(fs::read_dir(dir.path()).expect("the directory").count(), 0, "a check creates nothing");
}

#[test]
fn warnings_do_not_fail_a_check() {
    let exit = run(&["--enable-pprof".to_owned()], &[]);
    assert_eq!(exit.code, 0, "{exit:?}");
    assert!(
        exit.stdout.contains("warning: a flag is accepted but has no effect flag=--enable-pprof"),
        "{exit:?}"
    );
    let conflict = run(&["--name=a".to_owned()], &[("ETCD_NAME".to_owned(), "b".to_owned())]);
    assert!(conflict.code == 1 && conflict.stdout.contains("environment-variable=ETCD_NAME"), "{conflict:?}");
    assert_eq!(run(&["--help".to_owned()], &[]).code, 0);
    assert_eq!(run(&["--nope".to_owned()], &[]).code, 2);
}

#[test]
fn check_reports_legacy_and_unknown_keys() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let check = |text: &str| {
        let file = dir.path().join("etcd.conf.yml");
        fs::write(&file, text).expect("the folder is writable");
        run(&[file.display().to_string()], &[])
    };
    let old = check("x-old: &old {experimental-initial-corrupt-check: true, proxy: 'off'}\n<<: *old\n");
    assert!(old.code == 0 && old.stdout.contains("use InitialCorruptCheck=true"), "{old:?}");
    let unknown = check("nope: 1\n");
    assert!(unknown.code == 1 && unknown.stdout.contains("a member can start, but"), "{unknown:?}");
}

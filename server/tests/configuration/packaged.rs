//! What the packages and images rely on: their defaults, password files, and the removal script.

use oxetcd_server::{config::Config, internal::check_config};
use oxetcd_testkit::{Process, Server, server_program};
use std::{fs, path::Path, process::Command};

type Outcome = Result<(), Box<dyn std::error::Error>>;

fn add_log(data_dir: &Path) -> std::io::Result<()> {
    fs::create_dir_all(data_dir.join("member/wal"))?;
    fs::write(data_dir.join("member/wal/0000000000000000-0000000000000000.wal"), "")
}

#[test]
fn default_data_dir_is_refused_beside_existing_data() -> Outcome {
    for layout in [".", "default"] {
        let dir = tempfile::tempdir()?;
        add_log(&dir.path().join(layout))?;
        let run = |args: &[&str]| {
            let mut command = Command::new(server_program());
            command.current_dir(&dir).args(args).arg("--listen-peer-urls=http://127.0.0.1:0");
            let process = Process::spawn(command);
            (process.wait().code(), process.log())
        };
        let advice = format!("set data-dir to {} ", dir.path().join(layout).canonicalize()?.display());
        for args in [&["check-config"][..], &[]] {
            let (code, said) = run(args);
            assert!(code == Some(1) && said.contains(&advice) && !said.contains("fatal"), "{said}");
        }
        assert!(!dir.path().join("default.etcd").exists());
        let (code, said) = run(&["check-config", "--data-dir=default.etcd"]);
        assert!(code == Some(0) && said.contains("warning: ") && !said.contains("terminal."), "{said}");
        assert_eq!(run(&["check-config", "--data-dir=."]).1.contains("beside existing data"), layout != ".");
        add_log(&dir.path().join("default.etcd"))?;
        assert!(!run(&["check-config"]).1.contains(&advice));
    }
    Ok(())
}

#[test]
#[ignore = "full tier"]
fn named_member_is_refused_beside_its_data_in_default_etcd() -> Outcome {
    for engine in crate::support::engines().into_iter().chain(["memory"]) {
        let dir = tempfile::tempdir()?;
        let data_dir = dir.path().canonicalize()?.join("default.etcd");
        let start = |flags: &[&str]| {
            let mut command = Command::new(server_program());
            // Skips `--data-dir` and its value.
            command.current_dir(&dir).args(Server::command(&data_dir, flags).get_args().skip(2));
            Server::launch(command)
        };
        let first = Server::start(&data_dir, &["--name=m1", "--backend", engine]);
        assert!(start(&["--name=beside-running"]).is_ok(), "{engine}");
        assert!(first.terminate().success());
        let advice = format!("set data-dir to {} ", data_dir.display());
        let said = start(&["--name=m1"]).err().ok_or("it serves an empty store")?.output;
        assert!(said.contains(&advice) && !said.contains("fatal"), "{engine}: {said}");
        assert!(!dir.path().join("m1.etcd").exists());
        let check = |flags: &[&str]| {
            Command::new(server_program()).current_dir(&dir).arg("check-config").args(flags).output()
        };
        assert_eq!(check(&["--name=m1"])?.status.code(), Some(1), "{engine}");
        assert_eq!(check(&["--name=m2"])?.status.code(), Some(0), "{engine}");
        assert_eq!(check(&["--name=m1", "--data-dir=m1.etcd"])?.status.code(), Some(0), "{engine}");
    }
    Ok(())
}

#[test]
fn renamed_member_is_refused_beside_its_data() -> Outcome {
    let dir = tempfile::tempdir()?;
    let url = "--initial-advertise-peer-urls=http://192.0.2.1:2380";
    assert!(Server::start(&dir.path().join("old.etcd"), &["--name=old", url]).terminate().success());
    let check = |url: &str| {
        Command::new(server_program()).current_dir(&dir).args(["check-config", "--name=new", url]).output()
    };
    assert!(String::from_utf8_lossy(&check(url)?.stdout).contains("old.etcd"));
    assert!(check("--initial-advertise-peer-urls=http://192.0.2.2:2380")?.status.success());
    Ok(())
}

#[test]
fn variables_and_flags_override_container_defaults() -> Outcome {
    let plain = Config::parse_flags(["--container-defaults"])?;
    assert_eq!(plain.member.data_dir, Path::new("/var/lib/etcd"));
    assert_ne!(plain.cluster.advertise_client[0].host(), "0.0.0.0");
    let args = ["etcd", "--container-defaults", "--data-dir=elsewhere"].map(String::from);
    let env = [("ETCD_ADVERTISE_CLIENT_URLS".to_owned(), "http://member:1".to_owned())];
    let config = Config::parse(&args, &env, &mut Vec::new(), None)?;
    assert_eq!(config.member.data_dir, Path::new("elsewhere"));
    assert_eq!(config.cluster.advertise_client[0].to_string(), "http://member:1");
    assert_eq!(config.listen.client[0].to_string(), "http://0.0.0.0:2379");
    Ok(())
}

#[test]
#[ignore = "full tier"]
fn container_defaults_refuse_client_tls_without_a_listen_url() -> Outcome {
    let check = |flags: &[&str]| {
        let command = ["check-config", "--container-defaults", "--data-dir=missing"];
        let output = Command::new(server_program()).args(command).args(flags).output()?;
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        std::io::Result::Ok(!output.status.success() && said.contains("would serve plain HTTP"))
    };
    for flag in [
        "--cert-file=a",
        "--key-file=a",
        "--client-cert-auth",
        "--client-cert-file=a",
        "--client-key-file=a",
        "--client-crl-file=a",
        "--client-cert-allowed-hostname=a",
        "--trusted-ca-file=a",
        "--auto-tls",
    ] {
        assert!(check(&[flag])?, "{flag}");
        assert!(!check(&[flag, "--listen-client-urls=https://127.0.0.1:0"])?, "{flag}");
        assert!(!check(&[flag, "--container-defaults=false"])?, "{flag}");
    }
    Config::parse_flags(["--container-defaults", "--auto-tls=false", "--cert-file=", "--peer-auto-tls"])?;
    let env = [("ETCD_AUTO_TLS".to_owned(), "true".to_owned())];
    assert!(Config::validate_flags(&["--container-defaults".to_owned()], &env).is_err());
    Ok(())
}

#[test]
fn entry_point_runs_the_program_that_the_command_names() -> Outcome {
    for (args, code, expected) in [
        (["/usr/local/bin/etcd", "--version"], 0, "etcd Version"),
        (["etcd", "--version"], 0, "etcd Version"),
        (["/opt/other/etcd", "--name=a"], 1, "is not a valid flag"),
        (["sh", "--name=a"], 1, "is not a valid flag"),
    ] {
        let output = Command::new(server_program()).args(args).output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        assert!(output.status.code() == Some(code) && said.contains(expected), "{args:?}: {said}");
    }
    Ok(())
}

#[test]
fn doubtful_root_password_is_reported() -> Outcome {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("password");
    let args =
        [format!("--root-password-file={}", file.display()), format!("--data-dir={}", dir.path().display())];
    for (bytes, code, is_reported) in [
        (&b"\xef\xbb\xbftwo words\r\n  \r\n"[..], 0, false),
        (b"\xff\xfea\0\r\0\n\0", 0, false),
        (b"secret \n", 0, true),
        (b"\tsecret", 0, true),
        (b"two\nlines\n", 1, true),
        (b"a\0b\0", 1, true),
    ] {
        fs::write(&file, bytes)?;
        let exit = check_config(&args, &[]);
        let said = exit.stdout + &exit.stderr;
        assert_eq!(
            (exit.code, said.contains("--root-password-file")),
            (code, is_reported),
            "{bytes:?}: {said}"
        );
    }
    // An existing member may not need the password.
    fs::create_dir(dir.path().join("member"))?;
    for text in ["two\nlines\n", "  \n"] {
        fs::write(&file, text)?;
        let exit = check_config(&[&args[..], &["--offline".to_owned()]].concat(), &[]);
        assert!(exit.code == 0 && exit.stdout.contains("warning: --root-password-file"), "{}", exit.stdout);
    }
    Ok(())
}

#[test]
fn a_root_password_variable_that_was_not_utf8_is_refused() -> Outcome {
    let dir = tempfile::tempdir()?;
    let args = [format!("--data-dir={}", dir.path().display())];
    let env = [("ETCD_ROOT_PASSWORD".to_owned(), "caf\u{fffd}".to_owned())];
    let exit = check_config(&args, &env);
    assert!(exit.code == 1 && exit.stdout.contains("UTF-8"), "{}", exit.stdout);
    Ok(())
}

#[test]
fn removal_stops_only_our_unit_running_our_program() -> Outcome {
    const SYSTEMCTL: &str = r#"systemctl() {
        case $* in
            *FragmentPath*) echo "$UNITS/systemd/system/etcd.service" ;;
            *ExecStart*) echo "{ path=$PROGRAM ; argv[]=$PROGRAM ; ignore_errors=no }" ;;
            *) echo "$*" ;;
        esac
    }"#;
    let prerm = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/prerm"))?;
    let script = format!("{SYSTEMCTL}\n{}", prerm.replace("/run/systemd/system", "/"));
    for (action, units, program, calls) in [
        ("remove", "/usr/lib", "/usr/bin/etcd", "disable --now etcd.service\n"),
        ("remove", "/lib", "/usr/bin/etcd", "disable --now etcd.service\n"),
        ("upgrade", "/usr/lib", "/usr/bin/etcd", ""),
        ("remove", "/etc", "/usr/bin/etcd", ""),
        ("remove", "/usr/lib", "/opt/usr/bin/etcd", ""),
    ] {
        let variables = [("UNITS", units), ("PROGRAM", program)];
        let output = Command::new("sh").args(["-c", &script, "prerm", action]).envs(variables).output()?;
        assert!(output.status.success(), "{output:?}");
        assert_eq!(String::from_utf8(output.stdout)?, calls, "{action} {variables:?}");
    }
    Ok(())
}

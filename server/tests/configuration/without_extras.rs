//! A server that was built with `--no-default-features`, whose path is in `OXETCD_CORE_PROGRAM`.

use crate::support::Server;
use oxetcd_client::Etcd;
use oxetcd_testkit::http::http_get;
use std::{env, fs, path::Path, process::Command};

fn core() -> Command {
    Command::new(env::var_os("OXETCD_CORE_PROGRAM").expect("OXETCD_CORE_PROGRAM names the binary"))
}

fn start_core(data_dir: &Path) -> Server {
    let mut command = core();
    command.args(Server::command(data_dir, &[]).get_args());
    Server::launch(command).unwrap_or_else(|exited| panic!("{exited:?}"))
}

#[test]
#[ignore = "needs a second build"]
fn settings_of_missing_extras_are_refused_by_name_external() {
    let dir = tempfile::tempdir().unwrap();
    let refusal = |command: &mut Command| {
        let output = command.current_dir(&dir).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap().replace("\\\"", "\"")
    };
    for (name, value, feature) in [
        ("archive-url", "file:///backups", "archive"),
        ("autopilot", "true", "autopilot"),
        ("enable-console", "true", "console"),
        ("datastore-endpoint", "postgres://me:secret@localhost/etcd", "postgres"),
    ] {
        let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
        fs::write(dir.path().join("etcd.yml"), format!("{name}: {value}\n")).unwrap();
        for (setting, output) in [
            (name, refusal(core().arg(format!("--{name}={value}")))),
            (&variable, refusal(core().env(&variable, value))),
            (name, refusal(core().arg("--config-file=etcd.yml"))),
        ] {
            assert!(
                output.contains(&format!("{setting} needs a build with the cargo feature \"{feature}\"")),
                "{output}"
            );
            assert!(!output.contains("secret"), "{output}");
        }
    }
    assert!(refusal(core().arg("check-config")).contains("\"diagnosis\""));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a second build"]
async fn both_builds_open_the_same_data_directory_external() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let data_dir = dir.path().join("data");
    let archive = format!("--archive-url=file://{}", dir.path().display());
    let count_start = async |server: &Server, earlier: Option<&'static str>, next: &'static str| {
        let etcd = Etcd::connect([server.url()]).await?;
        assert_eq!(etcd.value("starts").await?, earlier.map(Into::into));
        etcd.put("starts", next).await.map(drop)
    };

    let server = Server::start(&data_dir, &["--autopilot", &archive]);
    count_start(&server, None, "1").await?;
    assert!(server.terminate().success());
    let record = data_dir.join("member/autopilot.json");
    assert!(record.exists());

    let server = start_core(&data_dir);
    count_start(&server, Some("1"), "2").await?;
    assert!(!record.exists() && !data_dir.join("member/snap/archive.tail").exists());
    for path in ["/console/", "/timeline?revisions=2"] {
        assert_eq!(http_get(server.endpoint(), path).0, 404, "{path}");
    }
    server.kill();

    let server = Server::start(&data_dir, &["--autopilot", &archive]);
    Ok(count_start(&server, Some("2"), "3").await?)
}

//! A real S3 server: SeaweedFS on loopback. Credentials and endpoint are always explicit, so no metadata
//! service is asked.

use super::{AGE, Archive, FAILURES, histories::check_config, metric, put, stop, until};
use crate::{console::proxy::Nginx, harness::ask};
use oxetcd_testkit::{Process, Signal, free_address, free_port, require_program};
use std::{fs, process::Command, time::Duration};

const KEY: &str = "test";
const SECRET: &str = "test-secret";

/// Starts the server, creates a bucket, and points `archive` at it.
fn serve(archive: &mut Archive) -> Process {
    let address = free_address();
    let dir = archive.path("seaweed");
    let credentials = [("AWS_ACCESS_KEY_ID", KEY), ("AWS_SECRET_ACCESS_KEY", SECRET)];
    fs::create_dir(&dir).expect("a folder");
    let mut weed = Command::new("weed");
    weed.current_dir(dir).envs(credentials).args([
        "server",
        "-s3",
        "-dir=.",
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
    ]);
    weed.args([
        "-master.telemetry=false",
        "-master.peers=none",
        "-master.volumeSizeLimitMB=64",
        "-volume.max=30",
    ]);
    weed.args([
        "-volume.preStopSeconds=0",
        "-volume.minFreeSpace=0",
        "-s3.localSocket=s3",
        "-filer.localSocket=filer",
    ]);
    weed.args([format!("-s3.port={}", address.port()), "-s3.port.iceberg=0".to_owned()]);
    let ports =
        "master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc";
    weed.args(ports.split(' ').map(|flag| format!("-{flag}={}", free_port())));
    let weed = Process::spawn(weed);
    let mut create = Command::new("curl");
    create.args([
        "-fs",
        "--noproxy",
        "*",
        "-XPUT",
        "--aws-sigv4",
        "aws:amz:us-east-1:s3",
        "-u",
        &format!("{KEY}:{SECRET}"),
    ]);
    create.arg(format!("http://{address}/bucket"));
    weed.wait_until(|| create.output().expect("curl starts").status.success().then_some(()))
        .expect("a bucket");
    archive.url = "s3://bucket/prod".to_owned();
    let endpoints =
        ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"].map(|name| (name, format!("http://{address}")));
    let others = credentials.into_iter().chain([("AWS_REGION", "us-east-1"), ("NO_PROXY", "127.0.0.1")]);
    archive.env = others.map(|(name, value)| (name, value.to_owned())).chain(endpoints).collect();
    weed
}

#[tokio::test]
#[ignore = "full tier"]
async fn s3_holds_an_archive_and_its_hanging_delays_no_write() {
    if !require_program("weed", &["version"]) || !require_program("curl", &["--version"]) {
        return;
    }
    let mut archive = Archive::new();
    let weed = serve(&mut archive);
    let server = archive.start("data", &[]);
    archive.reaches(put(&server.url(), "first").await).await;
    assert_eq!(check_config(&archive, &[]).0, Some(0));

    weed.signal(Signal::STOP);
    let large = "v".repeat(1 << 20);
    for number in 0..10 {
        ask::put(&server.url(), &format!("large{number}"), &large).await.expect("written");
    }
    until("the archive is behind", || metric(&server, AGE) > 0.5).await;
    weed.signal(Signal::CONT);
    archive.reaches(12).await;
    stop(server);
    assert_eq!(archive.spans(), [[(1, 12)]]);
    assert_eq!(archive.restore(&[]).map(|(_, keys)| keys.len()), Ok(11));
    assert_eq!(archive.value(&["--to-revision=2"]).as_deref(), Ok("first"));

    // The next base has two parts, and all before it expires.
    let server = archive.start("data", &["--archive-retention=1ms"]);
    until("old revisions have expired", || archive.spans() == [[(12, 12)]]).await;
    put(&server.url(), "last").await;
    stop(server);
    archive.run("verify", &[]).expect("all objects are intact");
    let (revision, keys) = archive.restore(&[]).expect("restored");
    assert!(revision == 13 && keys.len() == 11 && keys[1..].iter().all(|kv| kv.value == large));

    // The file has keys from the start, or a metadata service would be asked.
    let file = archive.path("credentials");
    let next = archive.path("next-credentials");
    let profile = |secret| format!("[test]\naws_access_key_id={KEY}\naws_secret_access_key={secret}\n");
    fs::write(&file, profile("wrong")).expect("written");
    archive.env.retain(|(name, _)| !name.contains("ACCESS_KEY"));
    archive.env.push(("AWS_SHARED_CREDENTIALS_FILE", file.display().to_string()));
    archive.env.push(("AWS_PROFILE", "test".to_owned()));
    let (code, output) = check_config(&archive, &[]);
    assert!(code == Some(1) && output.contains("403"), "{output}");
    let server = archive.start("data", &[]);
    let revision = put(&server.url(), "rotated").await;
    until("the old keys are refused", || metric(&server, FAILURES) > 0.0).await;
    fs::write(&next, profile(SECRET)).and_then(|()| fs::rename(&next, &file)).expect("replaced");
    archive.reaches(revision).await;
    stop(server);
    weed.stop(Duration::from_secs(2));
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_self_signed_store_without_bulk_deletion_works() {
    if !require_program("weed", &["version"]) || !require_program("openssl", &["version"]) {
        return;
    }
    let mut archive = Archive::new();
    let weed = serve(&mut archive);
    let dir = tempfile::tempdir().expect("a directory");
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=store -keyout key -out crt \
                   -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:TRUE";
    assert!(
        Command::new("openssl")
            .args(request.split(' '))
            .current_dir(&dir)
            .output()
            .expect("run")
            .status
            .success()
    );
    let secure = free_address();
    let (_, plain) = archive.env.iter().find(|(name, _)| *name == "AWS_ENDPOINT_URL").expect("an endpoint");
    let settings = format!(
        "listen {secure} ssl; ssl_certificate crt; ssl_certificate_key key;
        location / {{ if ($request_method = POST) {{ return 400; }} proxy_pass {plain}; proxy_set_header Host $http_host; }}"
    );
    let Some(_front) = Nginx::start(dir.path(), &settings).await.expect("nginx starts") else { return };
    archive.env.push(("AWS_ENDPOINT_URL_S3", format!("https://{secure}")));
    let (code, output) = check_config(&archive, &[]);
    assert!(code == Some(1) && output.contains("x509"), "{output}");
    archive.env.push(("AWS_CA_BUNDLE", dir.path().join("crt").display().to_string()));

    let server = archive.start("data", &[]);
    archive.reaches(put(&server.url(), "first").await).await;
    stop(server);
    let server = archive.start("data", &["--archive-retention=1ms"]);
    until("old revisions have expired", || archive.spans() == [[(2, 2)]]).await;
    stop(server);
    weed.stop(Duration::from_secs(2));
}

#[test]
fn a_mistake_in_the_credentials_selects_no_other_identity() {
    let mut archive = Archive::new();
    archive.url = "s3://bucket/prod".to_owned();
    let file = archive.path("credentials");
    fs::write(&file, "[vault]\ncredential_process = true\n").expect("written");
    // Nothing listens there.
    let nowhere = format!("http://{}", free_address());
    for (name, value, cause) in [
        ("AWS_PROFILE", "vualt", "has no keys"),
        ("AWS_PROFILE", "vault", "uses credential_process"),
        ("AWS_DEFAULT_PROFILE", "vault", "uses credential_process"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "token", "without AWS_ROLE_ARN"),
    ] {
        archive.env = vec![
            ("AWS_ENDPOINT_URL", nowhere.clone()),
            ("AWS_METADATA_ENDPOINT", nowhere.clone()),
            ("AWS_SHARED_CREDENTIALS_FILE", file.display().to_string()),
            ("AWS_ACCESS_KEY_ID", String::new()),
            (name, value.to_owned()),
        ];
        let (code, output) = check_config(&archive, &[]);
        assert!(code == Some(1) && output.contains(cause), "{output}");
    }
    archive.env.push(("AWS_ROLE_ARN", "role".to_owned()));
    let (code, output) = check_config(&archive, &[]);
    assert!(
        code == Some(1) && output.contains("STS endpoint, but AWS_ENDPOINT_URL is an http URL"),
        "{output}"
    );
}

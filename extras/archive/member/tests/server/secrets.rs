//! An archive must not leak secrets.

#![expect(deprecated, reason = "X25519 is the kind of key that age-keygen makes by default")]

use super::{AGE, Archive, FAILURES, histories::check_config, metric, put, stop, until};
use age::{secrecy::ExposeSecret, x25519::Identity};
use oxetcd_api::etcdserverpb::AuthenticateRequest;
use oxetcd_grpc::etcdserverpb::auth_client::AuthClient;
use std::fs;

/// Writes a new secret key to the file `name`, and returns the flag of its recipient.
fn new_key(archive: &Archive, name: &str) -> String {
    let key = Identity::generate();
    fs::write(archive.path(name), key.to_string().expose_secret()).expect("written");
    format!("--archive-recipients={}", key.to_public())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_member_without_its_recipients_serves_and_adds_nothing() {
    let archive = Archive::new();
    let server = archive.start("data", &[&new_key(&archive, "key")]);
    put(&server.url(), "sealed").await;
    stop(server);
    let objects = archive.objects("");
    let missing = "--archive-recipients-file=no-such-file";
    for (name, flag) in [("data", "--name=default"), ("stranger", "--force-new-cluster"), ("data", missing)] {
        let server = archive.start(name, &[flag]);
        put(&server.url(), "secret").await;
        until("it refuses", || metric(&server, FAILURES) > 0.0 && metric(&server, AGE) > 0.2).await;
        until("it says why", || server.process().log().contains("--archive-recipients")).await;
        stop(server);
        assert_eq!(archive.objects(""), objects, "{name} {flag}");
    }
    assert_eq!(check_config(&archive, &[missing, "--offline"]).0, Some(0));
    assert!(check_config(&archive, &[missing]).1.contains("no-such-file"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn after_a_change_of_recipients_the_new_key_alone_restores_the_newest_state() {
    let archive = Archive::new();
    for name in ["old", "new"] {
        let server = archive.start("data", &[&new_key(&archive, name)]);
        put(&server.url(), name).await;
        stop(server);
    }
    assert_eq!(archive.spans(), [[(1, 3)]]);
    assert_eq!(archive.value(&["--identity=new"]).as_deref(), Ok("new"));
    assert_eq!(archive.value(&["--identity=old", "--identity=new", "--to-revision=2"]).as_deref(), Ok("old"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn segments_hold_no_tokens() -> Result<(), Box<dyn std::error::Error>> {
    let archive = Archive::new();
    let server = archive.start("data", &["--bcrypt-cost=4"]);
    let mut client = etcd_client::Client::connect([server.url()], None).await?;
    client.put("k", "visible", None).await?;
    client.user_add("root", "password", None).await?;
    client.user_grant_role("root", "root").await?;
    client.auth_enable().await?;
    let login = AuthenticateRequest { name: "root".into(), password: "password".into() };
    let mut auth = AuthClient::new(crate::harness::ask::connect(&server.url()).await?);
    let token = auth.authenticate(login).await?.into_inner().token;
    let options = etcd_client::ConnectOptions::new().with_user("root", "password");
    etcd_client::Client::connect([server.url()], Some(options)).await?.put("k", "after", None).await?;
    stop(server);
    let mut log = String::new();
    for name in archive.objects("/log/") {
        log +=
            &String::from_utf8_lossy(&zstd::decode_all(fs::File::open(archive.path("objects").join(name))?)?);
    }
    assert!(log.contains("visible") && log.contains("after"));
    assert!(!log.contains(token.split('.').next().ok_or("no token")?));
    assert_eq!(archive.value(&[]).as_deref(), Ok("after"));
    Ok(())
}

//! `--root-password-file`.

use crate::harness::{
    ask::{self, ANSWER_LIMIT, connect, within},
    cluster::{Cluster, program, require_ours},
    verdict::ask_until,
};
use oxetcd_api::{
    authpb::UserAddOptions,
    etcdserverpb::{AuthUserAddRequest, AuthenticateRequest},
};
use oxetcd_grpc::etcdserverpb::auth_client::AuthClient;
use std::{fs, path::Path};

fn flag(file: &Path) -> String {
    format!("--root-password-file={}", file.display())
}

/// Anonymous clients are refused, and root can log in with `password`.
async fn assert_protected(url: &str, password: &str) {
    let refused = ask_until(|| async {
        match ask::get(url, "key").await {
            Err(error) if !error.message().contains("user name is empty") => Err(error),
            answer => Ok(answer.is_err()),
        }
    });
    assert!(refused.await, "{url} serves anonymous clients");
    ask_until(|| async {
        let login = AuthenticateRequest { name: "root".into(), password: password.into() };
        within(ANSWER_LIMIT, AuthClient::new(connect(url).await?).authenticate(login)).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn auth_is_enabled_before_serving_and_password_is_set_once() {
    if !require_ours() {
        return;
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, "\u{feff}secret\r\n  \r\n").expect("written");
    let mut cluster = Cluster::start_with(&program(), 3, &["--bcrypt-cost=4", &flag(file.path())]).await;
    for url in cluster.running_urls() {
        assert_protected(&url, "secret").await;
    }
    for text in ["later", "two\nlines"] {
        fs::write(&file, text).expect("written");
        cluster.kill(0);
        cluster.restart(0).await;
        assert_protected(&cluster.member(0).url(), "secret").await;
    }
    assert!(cluster.member(0).log().contains("ignored a malformed root password"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn bad_file_is_reported_and_existing_root_gets_the_password() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 1, &["--bcrypt-cost=4"]).await;
    let url = cluster.member(0).url();
    let file = cluster.member(0).data_dir().with_file_name("password");
    let add = AuthUserAddRequest { name: "root".into(), password: "earlier".into(), ..Default::default() };
    AuthClient::new(connect(&url).await.expect("connected")).user_add(add).await.expect("added");
    cluster.kill(0);
    let member = cluster.member(0);
    member.flags.push(flag(&file));
    for (words, next) in [
        ("No such file", "\n"),
        ("is empty", &*"x".repeat(73)),
        ("longer than 72 bytes", "two\nlines"),
        ("one line", "secret"),
    ] {
        member.launch();
        assert!(!member.end().await.success());
        assert!(member.log().contains("--root-password-file") && member.log().contains(words), "{words}");
        fs::write(&file, next).expect("written");
    }
    cluster.restart(0).await;
    assert_protected(&url, "secret").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn existing_passwordless_root_gets_the_password() {
    if !require_ours() {
        return;
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, "secret").expect("written");
    let mut cluster = Cluster::start_with(&program(), 1, &["--bcrypt-cost=4"]).await;
    let url = cluster.member(0).url();
    let options = Some(UserAddOptions { no_password: true });
    let add = AuthUserAddRequest { name: "root".into(), options, ..Default::default() };
    AuthClient::new(connect(&url).await.expect("connected")).user_add(add).await.expect("added");
    cluster.kill(0);
    cluster.member(0).flags.push(flag(file.path()));
    cluster.restart(0).await;
    assert_protected(&url, "secret").await;
}

//! Empty passwords, users without one, and root's password in the environment.

use crate::{
    access::client::{PASSWORD, World, by},
    support::Server,
};
use oxetcd_api::{authpb::UserAddOptions, etcdserverpb as pb};
use oxetcd_grpc::etcdserverpb::{
    auth_client::AuthClient, cluster_client::ClusterClient, kv_client::KvClient,
};
use tonic::{Code, transport::Channel};

fn add(name: &str, password: &str) -> pb::AuthUserAddRequest {
    pb::AuthUserAddRequest { name: name.into(), password: password.into(), ..Default::default() }
}

fn change(name: &str) -> pb::AuthUserChangePasswordRequest {
    pb::AuthUserChangePasswordRequest { name: name.into(), password: PASSWORD.into(), ..Default::default() }
}

#[tokio::test]
async fn nobody_logs_in_with_an_empty_password() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    world.auth().user_add(by(Some(&root), add("blank", ""))).await.expect("added");
    // bcrypt gives all of these the hash of the empty password.
    for password in ["", "\0", &format!("{}ignored", "\0".repeat(72))] {
        let refused = world.try_log_in("blank", password).await.expect_err("refused");
        assert_eq!(refused.message(), "etcdserver: authentication failed, invalid user ID or password");
    }
    world.auth().user_change_password(by(Some(&root), change("blank"))).await.expect("changed");
    world.log_in("blank").await;
}

#[tokio::test]
async fn setting_a_password_fails_for_a_user_who_cannot_have_one() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let user =
        pb::AuthUserAddRequest { options: Some(UserAddOptions { no_password: true }), ..add("app", "") };
    world.auth().user_add(by(Some(&root), user)).await.expect("added");
    let revision = async || {
        world.auth().auth_status(pb::AuthStatusRequest {}).await.expect("a status").into_inner().auth_revision
    };
    let before = revision().await;
    let refused =
        world.auth().user_change_password(by(Some(&root), change("app"))).await.expect_err("refused");
    assert!(refused.message().contains("--no-password"), "{refused}");
    assert_eq!(revision().await, before, "the request was proposed");
    // Only root learns which users have no password.
    let other = world.log_in("part").await;
    let denied =
        world.auth().user_change_password(by(Some(&other), change("app"))).await.expect_err("denied");
    assert_eq!(denied.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn root_password_variable_closes_the_member_and_a_setup_script_still_succeeds() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start_after("export ETCD_ROOT_PASSWORD=hush", dir.path(), &["--bcrypt-cost=4"]);
    let channel = Channel::from_shared(server.url()).expect("a URL").connect().await.expect("connected");
    let mut auth = AuthClient::new(channel.clone());
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    let refused = KvClient::new(channel.clone()).put(put).await.expect_err("anonymous");
    assert_eq!(refused.message(), "etcdserver: user name is empty");

    let grant = |user: &str| pb::AuthUserGrantRoleRequest { user: user.into(), role: "root".into() };
    let before = auth.auth_status(pb::AuthStatusRequest {}).await.expect("a status").into_inner();
    ClusterClient::new(channel).member_list(pb::MemberListRequest::default()).await.expect("listed");
    auth.user_add(add("root", "hush")).await.expect("the script adds root");
    auth.user_grant_role(grant("root")).await.expect("the script grants the role");
    auth.auth_enable(pb::AuthEnableRequest {}).await.expect("the script enables authentication");

    auth.user_add(add("root", "guess")).await.expect_err("another password");
    server.process().wait_for_log("invalid authentication was requested");
    auth.user_add(add("stranger", "hush")).await.expect_err("another user");
    auth.user_grant_role(grant("stranger")).await.expect_err("another user");
    auth.auth_disable(pb::AuthDisableRequest {}).await.expect_err("anonymous");
    let after = auth.auth_status(pb::AuthStatusRequest {}).await.expect("a status").into_inner();
    assert_eq!((after.enabled, after.auth_revision), (true, before.auth_revision));
    let login = pb::AuthenticateRequest { name: "root".into(), password: "hush".into() };
    auth.authenticate(login).await.expect("root logs in");
    assert!(!server.process().log().contains("hush"));
}

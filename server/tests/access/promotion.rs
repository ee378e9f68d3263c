//! With auth on, an administrator promotes a learner through a follower, by token or by certificate.

use crate::{
    access::{
        client::{PASSWORD, by},
        pki::{Pki, strs, subject},
        talk::{LIMIT, channel},
    },
    support::Server,
};
use oxetcd_api::etcdserverpb as pb;
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, cluster_client::ClusterClient};
use std::time::{Duration, Instant};
use tonic::Status;

fn start(pki: &Pki, name: &str, peer: &str, cluster: &str) -> Server {
    let state = if cluster.contains(',') { "existing" } else { "new" };
    let mut flags = pki.client_flags();
    flags.extend([
        format!("--name={name}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
        format!("--initial-cluster={cluster}"),
        format!("--initial-cluster-state={state}"),
    ]);
    // The first member stays leader on a busy machine.
    let common = ["--bcrypt-cost=4", "--strict-reconfig-check=false", "--election-timeout=10000"];
    Server::start(&pki.path(name), &[&strs(&flags)[..], &common].concat())
}

/// Retries while the learner catches up.
async fn promote(
    pki: &Pki,
    at: &Server,
    certificate: &str,
    token: Option<&str>,
    id: u64,
) -> Result<(), Status> {
    let mut cluster =
        ClusterClient::new(channel(at.endpoint(), &pki.caller(certificate)).await.expect("connected"));
    let deadline = Instant::now() + LIMIT;
    loop {
        match cluster.member_promote(by(token, pb::MemberPromoteRequest { id })).await {
            Err(status) if status.message().contains("in sync with leader") && Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            outcome => {
                let members = outcome?.into_inner().members;
                assert!(members.iter().any(|member| member.id == id && !member.is_learner), "{members:?}");
                return Ok(());
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn promote_via_follower_accepts_token_and_certificate() {
    let pki = Pki::new();
    pki.issue(&pki.ca, "root", &subject("root", &[], false, 20));
    let peers = [(); 4].map(|()| format!("http://127.0.0.1:{}", oxetcd_testkit::free_port()));
    let mut initial = format!("m0={}", peers[0]);
    let leader = start(&pki, "m0", &peers[0], &initial);
    let root = channel(leader.endpoint(), &pki.caller("root")).await.expect("connected");
    let mut auth = AuthClient::new(root.clone());
    let (name, password) = ("root".to_owned(), PASSWORD.to_owned());
    let login = pb::AuthenticateRequest { name: name.clone(), password: password.clone() };
    auth.user_add(pb::AuthUserAddRequest { name, password, ..Default::default() }).await.expect("added");
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    auth.user_grant_role(grant).await.expect("granted");
    auth.auth_enable(pb::AuthEnableRequest {}).await.expect("enabled");
    let mut join = async |number: usize| {
        let add = pb::MemberAddRequest { peer_ur_ls: vec![peers[number].clone()], is_learner: true };
        let added = ClusterClient::new(root.clone()).member_add(add).await.expect("added").into_inner();
        initial += &format!(",m{number}={}", peers[number]);
        (start(&pki, &format!("m{number}"), &peers[number], &initial), added.member.expect("a member").id)
    };
    let (follower, id) = join(1).await;
    promote(&pki, &leader, "root", None, id).await.expect("promoted at the leader");

    let (_second, id) = join(2).await;
    let refusal = promote(&pki, &follower, "client", None, id).await.expect_err("no administrator");
    assert_eq!(refusal.message(), "etcdserver: user name not found");
    let refusal = promote(&pki, &follower, "root", None, 1).await.expect_err("no such member");
    assert_eq!(refusal.message(), "etcdserver: member not found");
    promote(&pki, &follower, "root", None, id).await.expect("promoted by certificate");

    let (_third, id) = join(3).await;
    let token = auth.authenticate(login).await.expect("logged in").into_inner().token;
    promote(&pki, &follower, "nameless", Some(&token), id).await.expect("promoted by token");
}

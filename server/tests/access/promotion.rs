//! With auth on, an administrator promotes a learner through a follower, by token or by certificate.

use crate::{
    access::{
        client::{PASSWORD, by},
        pki::{Pki, subject},
        talk::{LIMIT, channel},
    },
    support::Server,
};
use oxetcd_api::etcdserverpb as pb;
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, cluster_client::ClusterClient};
use oxetcd_testkit::{Member, initial_cluster, server_program};
use std::time::{Duration, Instant};
use tonic::Status;

/// Starts the last of `members`. The others are running.
fn start(members: &mut [Member]) -> Server {
    let initial = (initial_cluster(&*members), if members.len() > 1 { "existing" } else { "new" });
    let member = members.last_mut().unwrap();
    member.initial = initial;
    Server::launch(member.command()).unwrap()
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
    // The first member stays leader on a busy machine.
    let flags = ["--bcrypt-cost=4", "--strict-reconfig-check=false", "--election-timeout=10000"];
    let mut members = ["m0", "m1", "m2", "m3"].map(|name| {
        Member::new(server_program(), name, &pki.path("members"))
            .with_flags(pki.client_flags())
            .with_flags(flags)
    });
    let leader = start(&mut members[..1]);
    let root = channel(leader.endpoint(), &pki.caller("root")).await.expect("connected");
    let mut auth = AuthClient::new(root.clone());
    let name = "root".to_owned();
    let password = PASSWORD.to_owned();
    let login = pb::AuthenticateRequest { name: name.clone(), password: password.clone() };
    auth.user_add(pb::AuthUserAddRequest { name, password, ..Default::default() }).await.expect("added");
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    auth.user_grant_role(grant).await.expect("granted");
    auth.auth_enable(pb::AuthEnableRequest {}).await.expect("enabled");
    let mut join = async |number: usize| {
        let add = pb::MemberAddRequest { peer_ur_ls: vec![members[number].peer_url()], is_learner: true };
        let added = ClusterClient::new(root.clone()).member_add(add).await.expect("added").into_inner();
        (start(&mut members[..=number]), added.member.expect("a member").id)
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

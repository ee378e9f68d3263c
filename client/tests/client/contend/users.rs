//! The contest through the Lock and Election services: with short tokens, changing roles, shared leases and
//! killed leaders.
//!
//! The history is judged in the same way. When the faults have ended, every client must get another turn. Odd
//! seeds use JWTs, and even ones simple tokens.

use super::{
    DEFAULT_S, MEMBERS,
    board::{Board, Line},
    service_client::ServiceClient,
    setting,
    vigil::insist,
};
use crate::{
    members::{self, Members, PATIENCE, add_user, soon},
    relay::Relay,
};
use futures::future::try_join_all;
use oxetcd_api::{
    authpb::{Permission, permission::Type},
    etcdserverpb as pb,
};
use oxetcd_client::Client;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

pub(super) const TOKEN_TTL: Duration = Duration::from_secs(3);
const USERS: [&str; 3] = ["ada", "bob", "eve"];
const CLIENTS: usize = 12;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn through_the_services() {
    let seed: u64 = setting("OXETCD_SEED").unwrap_or(1);
    println!("OXETCD_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let secret = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&secret, "a secret").expect("written");
    let ttl_s = TOKEN_TTL.as_secs();
    let tokens = match seed % 2 {
        0 => format!("--auth-token-ttl={ttl_s}"),
        _ => format!("--auth-token=jwt,priv-key={},sign-method=HS256,ttl={ttl_s}s", secret.path().display()),
    };
    let mut members = Members::start_with(MEMBERS, &["--bcrypt-cost=4", &tokens]).await;
    let direct = members.endpoints();
    let relays =
        [Relay::start("grpc-proxy", &direct, &[]).await, Relay::start("gateway", &direct, &[]).await];
    let connect = |address| Channel::from_shared(format!("http://{address}")).expect("a URL").connect_lazy();
    let routes: Vec<_> =
        relays.iter().flat_map(Relay::endpoints).chain(direct.clone()).map(connect).collect();
    let root = members::root(direct).await;
    for user in USERS {
        add_user(&root, user).await;
        permit(&root, user, Type::Readwrite).await;
    }
    add_user(&root, "root").await;
    soon(insist(|| root.auth_enable(Default::default()))).await;

    let board = Arc::new(Board::new(&root));
    let is_calm = Arc::new(AtomicBool::new(false));
    let mut clients = Vec::new();
    for number in 0..CLIENTS {
        let user = USERS[number % USERS.len()];
        let line = [Line::Lock, Line::Election][number % 2];
        let client =
            ServiceClient { user, line, routes: routes.clone(), root: root.clone(), board: board.clone() };
        let mut random = StdRng::from_rng(&mut random);
        let is_calm = is_calm.clone();
        clients.push(tokio::spawn(async move {
            while !(client.take_turn(&mut random).await && is_calm.load(Ordering::Relaxed)) {}
        }));
    }
    let end = Instant::now() + Duration::from_secs(setting("OXETCD_CONTEND_S").unwrap_or(DEFAULT_S));
    while Instant::now() < end {
        change_roles(&root, &mut random, &board).await;
        soon(kill_leader(&mut members, &root)).await;
        board.count("leaders killed");
        board.assert_no_violation();
    }
    is_calm.store(true, Ordering::Relaxed);
    let ended = timeout(PATIENCE, try_join_all(clients)).await;
    ended.unwrap_or_else(|_| panic!("a queue stands still:\n{board}")).expect("no client panics");
    soon(insist(|| root.auth_disable(Default::default()))).await;
    board.follow();
    board.judge(&root).await;
    println!("{board}");
}

async fn permit(root: &Client, role: &str, kind: Type) {
    let perm =
        Some(Permission { perm_type: kind.into(), key: "contend/".into(), range_end: "contend0".into() });
    let grant = pb::AuthRoleGrantPermissionRequest { name: role.into(), perm };
    soon(insist(|| root.role_grant_permission(grant.clone()))).await;
}

/// Takes one right after the other from a user, each for a while.
async fn change_roles(root: &Client, random: &mut StdRng, board: &Board) {
    let role = USERS[random.random_range(0..USERS.len())];
    for kind in [Type::Read, Type::Readwrite, Type::Write, Type::Readwrite] {
        sleep(Duration::from_millis(random.random_range(0..2000))).await;
        permit(root, role, kind).await;
        board.count("roles changed");
    }
}

async fn kill_leader(members: &mut Members, root: &Client) {
    loop {
        let leader = insist(|| root.status(Default::default())).await.leader;
        let list = insist(|| root.member_list(Default::default())).await.members;
        let is_leader = |number: &usize| {
            list.iter().any(|member| member.id == leader && member.name == format!("m{number}"))
        };
        if let Some(number) = (0..MEMBERS).find(is_leader) {
            return members.kill_and_restart(number).await;
        }
        sleep(Duration::from_millis(50)).await;
    }
}

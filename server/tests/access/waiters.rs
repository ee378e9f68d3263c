//! Locks, campaigns and observers that wait while tokens expire and permissions change.

use crate::access::{
    client::{World, by},
    holes::take_away,
    races::{AFTER_CHECK, race},
    talk::LIMIT,
};
use oxetcd_api::{
    authpb::Permission,
    etcdserverpb as pb,
    v3electionpb::{CampaignRequest, LeaderRequest},
    v3lockpb::LockRequest,
};
use oxetcd_grpc::{v3electionpb::election_client::ElectionClient, v3lockpb::lock_client::LockClient};
use oxetcd_testkit::poll;
use std::time::Duration;
use tokio::{task::JoinHandle, time::timeout};
use tonic::Status;

const PAUSE: Duration = Duration::from_millis(20);

/// Waits until the key of `lease` has this version, which is 0 if there is none.
async fn wait_for_version(world: &World, lease: i64, version: i64) {
    let has_it = async || {
        let found = world.get(Some(&world.log_in("root").await), &format!("b/{lease}")).await.unwrap();
        found.kvs.first().map_or(0, |kv| kv.version) == version
    };
    assert!(poll::until_async(LIMIT, PAUSE, has_it).await, "b/{lease} does not reach version {version}");
}

/// Joins the queue `b`: with `Lock` for an odd lease, and otherwise with `Campaign`.
fn call(world: &World, token: &str, lease: i64) -> JoinHandle<Result<(), Status>> {
    let channel = world.channel.clone();
    let lock = by(Some(token), LockRequest { name: "b".into(), lease });
    let campaign = by(Some(token), CampaignRequest { name: "b".into(), lease, value: "v".into() });
    let call = async move {
        match lease % 2 {
            1 => LockClient::new(channel).lock(lock).await.map(drop),
            _ => ElectionClient::new(channel).campaign(campaign).await.map(drop),
        }
    };
    tokio::spawn(async { timeout(2 * LIMIT, call).await.expect("the call ends") })
}

/// Grants `lease`, and returns a call of `user` whose key is in the queue.
async fn queue(world: &World, user: &str, lease: i64) -> JoinHandle<Result<(), Status>> {
    let token = world.log_in(user).await;
    world
        .lease()
        .lease_grant(by(Some(&token), pb::LeaseGrantRequest { id: lease, ttl: 3600 }))
        .await
        .unwrap();
    let call = call(world, &token, lease);
    wait_for_version(world, lease, 1).await;
    call
}

async fn revoke(world: &World, id: i64) {
    world
        .lease()
        .lease_revoke(by(Some(&world.log_in("root").await), pb::LeaseRevokeRequest { id }))
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn waiters_and_observers_outlive_their_tokens() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret, "a secret").unwrap();
    let jwt = format!("jwt,priv-key={},sign-method=HS256,ttl=10s", secret.path().display());
    let world = World::new(&["--auth-token", &jwt]).await;
    let mut calls = Vec::new();
    for lease in 1..=3 {
        calls.push(queue(&world, "part", lease).await);
    }
    let newest = world.log_in("part").await;
    let observe = by(Some(&newest), LeaderRequest { name: "b".into() });
    let mut leaders = ElectionClient::new(world.channel.clone()).observe(observe).await.unwrap().into_inner();
    assert!(poll::until_async(LIMIT, 5 * PAUSE, async || world.get(Some(&newest), "b").await.is_err()).await);
    world.add_user(Some(&world.log_in("root").await), "new").await.unwrap();
    for (lease, call) in (1..).zip(calls) {
        call.await.unwrap().unwrap();
        // Each leader is announced once.
        let leader = timeout(LIMIT, leaders.message()).await.unwrap().unwrap().unwrap().kv.unwrap();
        assert_eq!((leader.lease, leader.version), (lease, 1));
        revoke(&world, lease).await;
    }
    take_away(&world, &world.log_in("root").await, 0).await;
    let ended = timeout(LIMIT, leaders.message()).await.unwrap().unwrap_err();
    assert!(ended.message().ends_with("permission denied"), "{ended}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_other_users_does_not_fail_a_hand_over() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    queue(&world, "part", 1).await;
    let waiter = queue(&world, "part", 2).await;
    race(&world, AFTER_CHECK, revoke(&world, 1), async { world.add_user(Some(&root), "new").await.unwrap() })
        .await;
    waiter.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_waiter_that_loses_its_permission_leaves_the_queue() {
    for how in [Some(0), Some(3), None] {
        let world = World::new(&[]).await;
        let root = world.log_in("root").await;
        queue(&world, "root", 1).await;
        let denied =
            [queue(&world, "part", 2).await, queue(&world, "part", 3).await, queue(&world, "part", 4).await];
        // Another call claims the last key, which must therefore stay.
        let heir = call(&world, &root, 4);
        wait_for_version(&world, 4, 2).await;
        if let Some(how) = how {
            take_away(&world, &root, how).await;
        } else {
            let only_read = Permission { perm_type: 0, key: "b".into(), range_end: "c".into() };
            let grant = pb::AuthRoleGrantPermissionRequest { name: "part".into(), perm: Some(only_read) };
            world.auth().role_grant_permission(by(Some(&root), grant)).await.unwrap();
        }
        revoke(&world, 1).await;
        for call in denied {
            let error = call.await.unwrap().unwrap_err();
            assert!(error.message().ends_with("permission denied"), "{how:?}: {error}");
        }
        heir.await.unwrap().unwrap();
        wait_for_version(&world, 4, 3).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiter_whose_password_changes_leaves_the_queue() {
    let world = World::new(&[]).await;
    queue(&world, "root", 1).await;
    let waiter = queue(&world, "part", 2).await;
    let change = pb::AuthUserChangePasswordRequest {
        name: "part".into(),
        password: "new".into(),
        ..Default::default()
    };
    world.auth().user_change_password(by(Some(&world.log_in("root").await), change)).await.unwrap();
    assert!(waiter.await.unwrap().is_err());
    wait_for_version(&world, 2, 0).await;
}

//! Grants that omit a right which the role has.

use crate::access::client::{World, by};
use bytes::Bytes;
use oxetcd_api::{
    authpb::{Permission, permission::Type},
    etcdserverpb as pb,
};
use tonic::{Code, Status};

async fn grant(world: &World, token: &str, kind: Type, key: &str, end: &str) -> Result<(), Status> {
    let [key, range_end] = [key, end].map(|text| Bytes::from(text.to_owned()));
    let perm = Some(Permission { perm_type: kind.into(), key, range_end });
    let request = pb::AuthRoleGrantPermissionRequest { name: "part".into(), perm };
    world.auth().role_grant_permission(by(Some(token), request)).await.map(drop)
}

async fn revoke(world: &World, token: &str, key: &'static str, end: &'static str) {
    let request =
        pb::AuthRoleRevokePermissionRequest { role: "part".into(), key: key.into(), range_end: end.into() };
    world.auth().role_revoke_permission(by(Some(token), request)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grant_lowers_a_permission_or_says_how_to() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let part = world.log_in("part").await;
    for (key, end, advice) in [
        (
            "/c",
            "/d",
            "with the same connection flags: etcdctl role revoke-permission part /c --prefix && etcdctl role grant-permission part read /c --prefix",
        ),
        ("e's", "g\n", r"part read 'e'\''s' $'g\n'"),
        ("-k", "\0", "grant-permission --from-key -- part read -k"),
        ("\0", "\0", "part read '' --prefix"),
        ("k\0", "l", "revoke it, and then grant again"),
    ] {
        // The first permission with a key is replaced. Later ones can be repeated and raised.
        for (kind, end) in [
            (Type::Readwrite, ""),
            (Type::Read, end),
            (Type::Read, ""),
            (Type::Read, end),
            (Type::Readwrite, end),
        ] {
            grant(&world, &root, kind, key, end).await.unwrap();
        }
        let refused = grant(&world, &root, Type::Read, key, end).await.unwrap_err();
        assert!(
            refused.code() == Code::FailedPrecondition && refused.message().ends_with(advice),
            "{refused}"
        );
        grant(&world, &root, Type::Write, key, end).await.unwrap_err();
        assert_eq!(
            grant(&world, &part, Type::Read, key, end).await.unwrap_err().code(),
            Code::PermissionDenied
        );

        revoke(&world, &root, key, end).await;
        grant(&world, &root, Type::Read, key, end).await.unwrap();
        assert_eq!(world.put(Some(&part), key).await.unwrap_err().code(), Code::PermissionDenied);
        // Keeps the role small.
        revoke(&world, &root, key, end).await;
        revoke(&world, &root, key, "").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lowering_in_a_large_role_does_not_depend_on_order() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let give = async |kind, key: &str, end: &str| grant(&world, &root, kind, key, end).await;
    give(Type::Readwrite, "k", "l").await.unwrap();
    give(Type::Read, "k", "").await.unwrap();
    let role = world.auth().role_get(by(Some(&root), pb::AuthRoleGetRequest { role: "part".into() })).await;
    for number in role.unwrap().into_inner().perm.len()..6 {
        give(Type::Read, &format!("x{number}"), "").await.unwrap();
    }
    give(Type::Read, "k", "l").await.unwrap();

    give(Type::Readwrite, "seventh", "").await.unwrap();
    give(Type::Readwrite, "k", "l").await.unwrap();
    assert_eq!(give(Type::Read, "k", "l").await.unwrap_err().code(), Code::FailedPrecondition);
    // The only permission with its key is the first in any order.
    give(Type::Read, "seventh", "").await.unwrap();
    revoke(&world, &root, "k", "l").await;
    give(Type::Read, "k", "l").await.unwrap();
}

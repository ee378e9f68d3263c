//! Users and permissions change while a call is stopped between its check and its work.

use crate::access::{
    client::{PASSWORD, World, by},
    holes::{next, take_away, watch},
};
use oxetcd_api::etcdserverpb as pb;
use tonic::Status;

pub const AFTER_CHECK: &str = "afterReadPermissionCheck";

/// Runs `call` up to `point`, then all of `change`, and then the rest of `call`.
pub async fn race<T>(
    world: &World,
    point: &str,
    call: impl Future<Output = T>,
    change: impl Future<Output = ()>,
) -> T {
    world.failpoints.pause(point);
    let change = async {
        world.failpoints.reached(point).await;
        change.await;
        world.failpoints.resume(point);
    };
    tokio::join!(call, change).0
}

#[derive(Clone, Copy, Debug)]
enum Read {
    Key,
    Serializable,
    LongRange,
    Stream,
    Comparison,
    LongTxn,
    LeaseKeys,
}

impl Read {
    async fn run(self, world: &World, token: Option<&str>) -> Result<(), Status> {
        let key = pb::RangeRequest::key("b");
        let all = pb::RangeRequest::prefix("b");
        let mut kv = world.kv();
        match self {
            Read::Key => kv.range(by(token, key)).await.map(drop),
            Read::Serializable => {
                kv.range(by(token, pb::RangeRequest { serializable: true, ..key })).await.map(drop)
            }
            Read::LongRange => kv.range(by(token, all)).await.map(drop),
            Read::Stream => kv.range_stream(by(token, all)).await?.get_mut().message().await.map(drop),
            Read::Comparison => {
                kv.txn(by(token, pb::TxnRequest::when([pb::Compare::exists("b")]))).await.map(drop)
            }
            Read::LongTxn => kv.txn(by(token, pb::TxnRequest::default().and_then(all))).await.map(drop),
            Read::LeaseKeys => {
                let request = pb::LeaseTimeToLiveRequest { id: 7, keys: true };
                world.lease().lease_time_to_live(by(token, request)).await.map(drop)
            }
        }
    }

    fn point(self) -> &'static str {
        if matches!(self, Read::LeaseKeys) { "beforeLookupWhenLeaseTimeToLive" } else { AFTER_CHECK }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn no_read_outlives_its_permission() {
    use Read::*;
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let token = world.log_in("part").await;
    world.lease().lease_grant(by(Some(&root), pb::LeaseGrantRequest { id: 7, ttl: 3600 })).await.unwrap();
    // A range of more than 1,000 records moves to a background thread.
    for batch in 0..10 {
        let put = |number| pb::PutRequest::new(format!("b{batch}/{number}"), "").with_lease(7).into();
        let txn = pb::TxnRequest { success: (0..120).map(put).collect(), ..Default::default() };
        world.kv().txn(by(Some(&root), txn)).await.unwrap();
    }
    for read in [Key, Serializable, LongRange, Stream, Comparison, LongTxn, LeaseKeys] {
        let revoke_and_write = async {
            take_away(&world, &root, 0).await;
            world.put(Some(&root), "b").await.unwrap();
        };
        let outcome = race(&world, read.point(), read.run(&world, Some(&token)), revoke_and_write).await;
        let outcome = outcome.as_ref().map_err(Status::message);
        assert_eq!(outcome, Err("etcdserver: revision of auth store is old"), "{read:?}");

        let grant = pb::AuthUserGrantRoleRequest { user: "part".into(), role: "part".into() };
        world.auth().user_grant_role(by(Some(&root), grant)).await.unwrap();
        read.run(&world, Some(&token)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_anonymous_read_sees_no_write_from_after_auth_enable() {
    let world = World::new(&[]).await;
    for read in [Read::Key, Read::Stream, Read::Comparison] {
        let root = world.log_in("root").await;
        world.auth().auth_disable(by(Some(&root), pb::AuthDisableRequest {})).await.unwrap();
        let enable_and_write = async {
            world.auth().auth_enable(pb::AuthEnableRequest {}).await.unwrap();
            world.put(Some(&world.log_in("root").await), "b").await.unwrap();
        };
        let outcome = race(&world, AFTER_CHECK, read.run(&world, None), enable_and_write).await;
        assert_eq!(
            outcome.as_ref().map_err(Status::message),
            Err("etcdserver: user name is empty"),
            "{read:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_names_no_forbidden_key_that_was_attached_after_the_check() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let token = world.log_in("part").await;
    world.lease().lease_grant(by(Some(&root), pb::LeaseGrantRequest { id: 7, ttl: 3600 })).await.unwrap();
    for (key, expected) in [("b", Ok(())), ("secret", Err("etcdserver: permission denied"))] {
        let attach = async {
            world.kv().put(by(Some(&root), pb::PutRequest::new(key, "").with_lease(7))).await.unwrap();
        };
        let read = Read::LeaseKeys;
        let outcome = race(&world, read.point(), read.run(&world, Some(&token)), attach).await;
        assert_eq!(outcome.as_ref().copied().map_err(Status::message), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_login_outlives_its_password() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let change_password = async {
        let change = pb::AuthUserChangePasswordRequest {
            name: "part".into(),
            password: "new".into(),
            ..Default::default()
        };
        world.auth().user_change_password(by(Some(&root), change)).await.unwrap();
    };
    let login = race(&world, "afterPasswordCheck", world.try_log_in("part", PASSWORD), change_password).await;
    assert_eq!(
        login.unwrap_err().message(),
        "etcdserver: authentication failed, invalid user ID or password"
    );
}

/// The half of the stream that is told of the revocation is stopped, so the sending half must notice it
/// alone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_event_overtakes_a_revocation() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let mut stream = watch(&world, &world.log_in("part").await, "b", b"c").await;
    assert!(next(&mut stream).await.created);
    let write = async {
        world.put(Some(&root), "b").await.unwrap();
        let response = next(&mut stream).await;
        assert!(response.canceled && response.events.is_empty(), "{response:?}");
    };
    race(&world, "beforeWatchPermissionCheck", take_away(&world, &root, 0), write).await;
}

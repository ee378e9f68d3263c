//! Each message of a lock and of a write is cut off, held back or swallowed in turn, on its way there and on
//! its way back.

use crate::{
    members::{Members, client, soon},
    proxy::{Direction, Fault, Position, Proxy},
};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_client::{
    concurrency::{Mutex, Session},
    leasing::Leasing,
};
use std::time::Duration;

const MOMENT: Duration = Duration::from_millis(50);
/// Longer than any wait here, so that no lease expires and deletes a key.
const TTL_S: i64 = 600;

#[tokio::test]
#[ignore = "full tier"]
async fn no_write_is_doubled_and_no_lock_is_orphaned() {
    let members = Members::start(1).await;
    let link = Proxy::start(Some(&members.endpoints()[0])).await;
    let rival = Session::new(client(members.endpoints()).await, TTL_S).await.expect("a lease");
    for direction in [Direction::Requests, Direction::Answers] {
        for fault in [Fault::Cut, Fault::Hold(MOMENT), Fault::Swallow(MOMENT)] {
            // The lock, the write and the release.
            for message in 0..3 {
                let name = format!("{direction:?} {fault:?} {message}");
                let session = Session::new(client(vec![link.address()]).await, TTL_S).await.expect("a lease");
                link.fail_at(direction, Position::Message(message), fault);
                let mut mutex = Mutex::new(&session, &name);
                let mut written = false;
                if soon(mutex.lock()).await.is_ok() {
                    written = soon(session.kv().put(PutRequest::new(name.clone(), ""))).await.is_ok();
                    let _ = soon(mutex.unlock()).await;
                }
                assert!(!link.cancel_fault(), "{name} did not happen");
                soon(Mutex::new(&rival, &name).lock()).await.expect("the lock is free");
                assert!(session.is_alive() && !mutex.is_held(), "{name}");
                let found = rival.kv().range(RangeRequest::key(name.clone())).await.expect("a read");
                let writes = found.kvs.first().map_or(0, |kv| kv.version);
                assert!((i64::from(written)..=1).contains(&writes), "{name}: {writes} writes");
            }
        }
    }
}

#[tokio::test]
async fn a_leasing_write_whose_response_is_lost_is_not_doubled() {
    let members = Members::start(1).await;
    let link = Proxy::start(Some(&members.endpoints()[0])).await;
    let reader = client(members.endpoints()).await;
    let keys = Leasing::new(client(vec![link.address()]).await, "owners/", TTL_S).expect("a prefix");
    // The fault may hit a message of the owner's watch instead, so there are several rounds.
    for (round, is_owned) in [true, false].repeat(2).into_iter().enumerate() {
        let owned = format!("owned {round}");
        soon(async {
            while !keys.owns(&owned) {
                keys.range(RangeRequest::key(owned.clone())).await.expect("a read");
                tokio::time::sleep(MOMENT).await;
            }
        })
        .await;
        let key = if is_owned { owned } else { format!("free {round}") };
        link.fail_at(Direction::Answers, Position::Message(0), Fault::Cut);
        soon(keys.put(PutRequest::new(key.clone(), ""))).await.ok();
        assert!(!link.cancel_fault(), "nothing was lost");
        let found = reader.range(RangeRequest::key(key)).await.expect("a read");
        assert!(found.kvs.iter().all(|kv| kv.version == 1), "{found:?}");
        soon(keys.range(RangeRequest::prefix("any"))).await.expect("the client has reconnected");
    }
}

//! Holders whose key is deleted from outside, and which go on using their session.

use crate::support::{delete, keys, ms, put, run};
use futures::FutureExt;
use oxetcd_concurrency::{
    Election, Error, Mutex, Session,
    simulation::{Cluster, Fault, SimError, SimKv},
};
use std::pin::pin;

/// Runs `test` with a mutex whose key was deleted while it was held.
#[track_caller]
fn after_deletion(test: impl AsyncFnOnce(Cluster, Mutex<SimKv>) + 'static) {
    run(async |cluster, kv| {
        let session = Session::new(kv, 60).await.unwrap();
        let mut deposed = Mutex::new(&session, "lock");
        deposed.lock().await.unwrap();
        delete(&cluster, 0);
        test(cluster, deposed).await;
    });
}

#[test]
fn a_refused_attempt_leaves_the_queue() {
    after_deletion(async |cluster, mut deposed| {
        put(&cluster, "lock/0", "");
        assert_eq!(deposed.try_lock().await, Err(Error::Locked));
        assert_eq!(keys(&cluster).len(), 1);
    });
}

#[test]
fn a_dropped_campaign_leaves_the_queue() {
    after_deletion(async |cluster, deposed| {
        put(&cluster, "lock/0", "");
        assert!(Election::new(deposed.session(), "lock").campaign("me").now_or_never().is_none());
        cluster.settle().await;
        assert_eq!(keys(&cluster).len(), 1);
    });
}

#[test]
fn an_attempt_whose_response_is_lost_leaves_the_queue() {
    for fault in [Fault::DelayedWrite, Fault::LostResponse] {
        after_deletion(async move |cluster, mut deposed| {
            deposed.session().kv().inject(fault);
            assert_eq!(deposed.lock().await, Err(Error::Store(SimError::Unavailable)));
            cluster.settle().await;
            assert_eq!(keys(&cluster), [], "{fault:?}");
        });
    }
}

#[test]
fn unlocking_a_lost_lock_does_not_release_its_successor() {
    after_deletion(async |cluster, mut deposed| {
        let mut holder = Mutex::new(deposed.session(), "lock");
        holder.lock().await.unwrap();
        deposed.unlock().await.unwrap();
        assert!(deposed.lock().now_or_never().is_none());
        cluster.settle().await;
        assert_eq!(keys(&cluster).first().map(|kv| kv.create_revision), holder.revision());
    });
}

#[test]
fn a_late_grant_of_a_deleted_key_leaves_no_later_key() {
    after_deletion(async |cluster, mut late| {
        let mut refused = Mutex::new(late.session(), "lock");
        let mut granted = pin!(late.lock());
        assert!(granted.as_mut().now_or_never().is_none());
        cluster.settle().await;
        delete(&cluster, 0);
        put(&cluster, "lock/0", "");
        assert_eq!(refused.try_lock().await, Err(Error::Locked));
        granted.await.unwrap();
        cluster.settle().await;
        assert_eq!(keys(&cluster).len(), 1);
    });
}

#[test]
fn a_delayed_claim_that_replaces_a_waiters_deleted_key_leaves_the_queue() {
    after_deletion(async |cluster, mut mutex| {
        put(&cluster, "lock/0", "");
        mutex.session().kv().inject(Fault::DelayedWrite);
        assert_eq!(mutex.lock().await, Err(Error::Store(SimError::Unavailable)));
        let mut waiting = mutex.lock().boxed();
        assert!(waiting.as_mut().now_or_never().is_none());
        cluster.sleep(ms(100)).await;
        delete(&cluster, 1);
        // The delayed claim creates the key again. The cleanup spares it, because a call is waiting.
        cluster.settle().await;
        assert_eq!(keys(&cluster).len(), 2);
        drop(waiting);
        cluster.settle().await;
        assert_eq!(keys(&cluster).len(), 1);
    });
}

//! Holders whose key is deleted from outside, and which go on using their session.

use crate::{
    lines::run,
    memory::{Failure, Fate, Memory, pause},
    scheduler::Scheduler,
};
use futures::FutureExt;
use oxetcd_concurrency::{Election, Error, Mutex, Session};
use std::pin::pin;

/// Lets the background work finish.
async fn settle() {
    for _ in 0..100 {
        pause().await;
    }
}

/// Runs `test` with a mutex whose key was deleted while it was held.
fn after_deletion<F: Future<Output = ()> + Send>(
    test: impl FnOnce(Memory, Mutex<Memory>) -> F + Send + 'static,
) {
    let mut scheduler = Scheduler::default();
    let memory = Memory::new(&scheduler.left);
    let store = memory.clone();
    run(&memory, &mut scheduler, async move {
        let session = Session::new(store.clone(), 60).await.unwrap();
        let mut deposed = Mutex::new(&session, "line");
        deposed.lock().await.unwrap();
        store.delete(0);
        test(store, deposed).await;
    });
}

#[test]
fn a_refused_attempt_leaves_the_queue() {
    after_deletion(async |memory, mut deposed| {
        memory.set("line/0", 0);
        assert_eq!(deposed.try_lock().await, Err(Error::Locked));
        assert_eq!(memory.keys().len(), 1);
    });
}

#[test]
fn a_dropped_campaign_leaves_the_queue() {
    after_deletion(async |memory, deposed| {
        memory.set("line/0", 0);
        assert!(Election::new(deposed.session(), "line").campaign("me").now_or_never().is_none());
        settle().await;
        assert_eq!(memory.keys().len(), 1);
    });
}

#[test]
fn an_attempt_whose_response_is_lost_leaves_the_queue() {
    for fate in [Fate::LostBefore, Fate::LostAfter] {
        after_deletion(async move |memory, mut deposed| {
            memory.doom(fate);
            assert_eq!(deposed.lock().await, Err(Error::Store(Failure::AnswerLost)));
            settle().await;
            assert!(memory.keys().is_empty(), "{fate:?}");
        });
    }
}

#[test]
fn unlocking_a_lost_lock_does_not_release_its_successor() {
    after_deletion(async |memory, mut deposed| {
        let mut holder = Mutex::new(deposed.session(), "line");
        holder.lock().await.unwrap();
        deposed.unlock().await.unwrap();
        assert!(deposed.lock().now_or_never().is_none());
        settle().await;
        assert_eq!(memory.keys().into_values().next().map(|kv| kv.create_revision), holder.revision());
    });
}

#[test]
fn a_late_grant_of_a_deleted_key_leaves_no_later_key() {
    after_deletion(async |memory, mut late| {
        let mut refused = Mutex::new(late.session(), "line");
        let mut granted = pin!(late.lock());
        assert!(granted.as_mut().now_or_never().is_none());
        settle().await;
        memory.delete(0);
        memory.set("line/0", 0);
        assert_eq!(refused.try_lock().await, Err(Error::Locked));
        granted.await.unwrap();
        settle().await;
        assert_eq!(memory.keys().len(), 1);
    });
}

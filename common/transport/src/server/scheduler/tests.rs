//! The scheduler on a runtime.

use super::*;
use crate::{
    limits::server::{FRAMES_PER_BATCH, UNSTARTED_TASKS},
    server::batch::Batch,
};
use std::{hint::black_box, sync::Barrier};
use tokio::sync::{mpsc, oneshot};

const CROWD: usize = 200;

/// A scheduler whose connections are always busy, and the count of their polls.
fn crowded() -> (Arc<Scheduler>, Arc<AtomicUsize>) {
    let (scheduler, polls) = (Scheduler::new(0, |_| {}), Arc::new(AtomicUsize::new(0)));
    for polls in vec![polls.clone(); CROWD] {
        scheduler.spawn(Remote::Unix, async move {
            loop {
                black_box((0..20_000_u64).map(black_box).sum::<u64>());
                polls.fetch_add(1, Ordering::Relaxed);
                requeue().await;
            }
        });
    }
    (scheduler, polls)
}

#[tokio::test]
async fn a_task_with_priority_does_not_wait_for_a_round_of_the_others() {
    const STEPS: usize = 500;
    let ((scheduler, polls), (done, counted)) = (crowded(), oneshot::channel());
    let renewals = async move {
        let before = polls.load(Ordering::Relaxed);
        for _ in 0..STEPS {
            tokio::task::yield_now().await;
        }
        let _ = done.send((has_priority(), polls.load(Ordering::Relaxed) - before));
    };
    scheduler.spawn(Remote::Unix, async { spawn_as(true, renewals) });
    let (had_priority, others) = counted.await.expect("it ends");
    assert!(had_priority && others < STEPS * CROWD / 4, "{others} polls of others");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn tasks_that_block_in_place_hold_up_no_others() {
    let ((scheduler, _), (done, mut ended)) = (crowded(), mpsc::unbounded_channel());
    for (all, done) in vec![(Arc::new(Barrier::new(8)), done); 8] {
        #[expect(clippy::disallowed_methods, reason = "a remote engine does so")]
        scheduler.spawn(Remote::Unix, async move {
            done.send(tokio::task::block_in_place(|| all.wait())).expect("awaited");
        });
    }
    for _ in 0..8 {
        assert!(tokio::time::timeout(Duration::from_secs(120), ended.recv()).await.is_ok());
    }
}

#[tokio::test]
async fn only_a_connection_with_renewals_reads_ahead_and_within_the_limit() {
    let scheduler = Scheduler::new(5000 * CALL_BYTES, |_| {});
    for (has_renewals, ahead) in [(true, 5000), (false, 0), (true, 5000)] {
        let (done, counted) = oneshot::channel();
        scheduler.spawn(Remote::Unix, async move {
            spawn_as(has_renewals, std::future::pending());
            let (batch, mut calls) = (Batch::default(), Vec::new());
            while !batch.is_full() {
                calls.push(batch.count(async {}));
                batch.add(FRAMES_PER_BATCH);
                batch.drive(std::future::ready(())).await;
            }
            let _ = done.send(calls.len());
        });
        assert_eq!(counted.await, Ok(UNSTARTED_TASKS + ahead));
    }
}

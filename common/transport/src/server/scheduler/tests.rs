//! The scheduler on a runtime.

use super::*;
use std::{hint::black_box, sync::Barrier};
use tokio::sync::{mpsc, oneshot};

const CROWD: usize = 200;

/// A scheduler whose connections are always busy, and the count of their polls.
fn crowded() -> (Arc<Scheduler>, Arc<AtomicUsize>) {
    let (scheduler, polls) = (Scheduler::new(|_| {}), Arc::new(AtomicUsize::new(0)));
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

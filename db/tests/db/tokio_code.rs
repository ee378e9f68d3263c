//! Ordinary tokio code over `Db::kv`.

use crate::Outcome;
use oxetcd_db::{
    Db, Memory, block_on,
    concurrency::{Kv, KvExt, Leases, MemoryKv, Mutex, Session},
};
use std::time::{Duration, Instant};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

/// Repeats a call that completes at once, until a timeout ends the loop.
async fn assert_times_out<T>(call: impl AsyncFn() -> T) {
    let start = Instant::now();
    let calls = async {
        while start.elapsed() < Duration::from_secs(60) {
            call().await;
        }
    };
    timeout(Duration::from_millis(5), calls).await.expect_err("the timeout has not fired");
}

#[tokio::test]
async fn a_loop_of_calls_lets_its_timeout_fire() -> Outcome {
    let kv = Db::open(Memory::new())?.kv();
    assert_times_out(async || kv.get("ready").await).await;
    assert_times_out(async || kv.time_to_live(1).await).await;
    assert_times_out(async || kv.put("", "an empty key is refused").await).await;
    let kv = MemoryKv::new(tokio::spawn);
    assert_times_out(async || kv.get("ready").await).await;
    Ok(())
}

#[tokio::test]
async fn a_spawned_task_may_use_the_timers_and_tasks_of_tokio() -> Outcome {
    let (sender, slept) = oneshot::channel();
    Db::open(Memory::new())?.kv().spawn(Box::pin(async move {
        sleep(Duration::from_millis(1)).await;
        tokio::spawn(async move {
            sleep(Duration::from_millis(1)).await;
            _ = sender.send(());
        });
    }));
    Ok(slept.await?)
}

#[tokio::test]
async fn a_lock_works_while_the_callers_runtime_is_blocked() -> Outcome {
    let session = block_on(Session::new(Db::open(Memory::new())?.kv(), 600))?;
    Ok(block_on(Mutex::new(&session, "jobs").lock())?)
}

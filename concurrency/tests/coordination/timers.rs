//! The tokio timers of several clients, whose runtimes have separate clocks.

use crate::support::{config, ms};
use futures::{StreamExt, future};
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_concurrency::{
    Kv, KvExt, Session,
    simulation::{Cluster, Schedule, Simulation},
};
use proptest::{collection::vec, prelude::*};
use std::{cell::Cell, rc::Rc, time::Duration};
use tokio::time::{Instant, sleep};

/// Lets each client sleep for its durations, in its own future and in a task by turns.
async fn assert_punctual(cluster: Cluster, sleeps_ms: &[Vec<u64>], tolerance: Duration) {
    let clients = sleeps_ms.iter().cloned().map(|sleeps_ms| {
        cluster.spawn("client", async move |kv| {
            let _session = Session::new(kv.clone(), 60).await.unwrap();
            for (number, duration) in sleeps_ms.into_iter().map(ms).enumerate() {
                let clock = kv.clone();
                let measure = async move {
                    let start = clock.now();
                    let own_start = Instant::now();
                    sleep(duration).await;
                    let elapsed = clock.now() - start;
                    assert!(
                        (duration..=duration + tolerance).contains(&elapsed),
                        "{elapsed:?} for {duration:?}"
                    );
                    assert_eq!(own_start.elapsed(), elapsed);
                };
                if number % 2 == 0 { measure.await } else { tokio::spawn(measure).await.unwrap() }
            }
        })
    });
    future::join_all(clients).await;
}

proptest! {
    #![proptest_config(config(50))]

    #[test]
    fn timers_fire_on_time(sleeps_ms in vec(vec(prop_oneof![1u64..200, 1u64..15_000], 1..5), 2..5), schedule: Schedule) {
        let healthy = Simulation::new().only([]);
        healthy.run(&Schedule::default(), async |cluster| assert_punctual(cluster, &sleeps_ms, ms(0)).await)?;
        healthy.run(&schedule, async |cluster| assert_punctual(cluster, &sleeps_ms, ms(20)).await)?;
    }
}

#[test]
fn timers_fire_on_time_in_a_search() {
    let sleeps_ms = [vec![10_100, 7], vec![45_678, 331], vec![1000, 600_001]];
    Simulation::new()
        .only([])
        .cases(30)
        .check(async |cluster| assert_punctual(cluster, &sleeps_ms, ms(20)).await);
}

/// Both clients watch, so one must look ahead before the other has found its timer.
#[test]
fn a_write_after_a_long_sleep_reaches_a_watcher_in_the_time_of_a_healthy_cluster() {
    Simulation::new().only([]).cases(10).check(async |cluster| {
        let written_at = Rc::new(Cell::new(None));
        let clients = [false, true].map(|writes| {
            let written_at = written_at.clone();
            cluster.spawn("client", async move |kv| {
                let mut changes = kv.watch(WatchCreateRequest::key("a"));
                if writes {
                    sleep(ms(10_100)).await;
                    written_at.set(Some(kv.now()));
                    kv.put("a", "").await.unwrap();
                }
                changes.next().await;
                assert!(kv.now() - written_at.get().unwrap() < ms(650));
            })
        });
        future::join_all(clients).await;
    });
}

/// This test would not end if the cost followed the virtual time.
#[test]
fn a_search_skips_the_time_in_which_nothing_happens() {
    Simulation::new().cases(50).check(async |cluster| {
        let clients =
            [100, 101].map(|days| cluster.spawn("client", |_| sleep(Duration::from_hours(24 * days))));
        future::join_all(clients).await;
    });
}

//! Property tests of your own code against a deterministic, faulty etcd (feature `simulation`).
//!
//! Code that is generic over [`Kv`](crate::Kv) or [`Leases`](crate::Leases) runs as several clients of a
//! simulated cluster, on one thread and in virtual time. A [`Schedule`] decides how long each message takes,
//! and which [`Fault`]s happen. [`Simulation::check`] tries many schedules. When an assertion fails, it
//! removes every delay and fault that the failure does not need, and prints what happened.
//!
//! ```
//! use oxetcd_api::etcdserverpb::{Compare, PutRequest, TxnRequest};
//! use oxetcd_concurrency::{Kv, simulation::Simulation};
//!
//! /// Registers a user, and returns whether the name was free. The retry is a bug.
//! async fn register<K: Kv>(kv: K) -> bool {
//!     let create = TxnRequest::when([Compare::absent("ada")]).and_then(PutRequest::new("ada", "admin"));
//!     loop {
//!         if let Ok(response) = kv.txn(create.clone()).await {
//!             return response.succeeded;
//!         }
//!     }
//! }
//!
//! // A test calls `check` instead, which panics with the report.
//! let failure = Simulation::new().find_failure(async |cluster| {
//!     let was_free = cluster.spawn("alice", register).await;
//!     assert_ne!(was_free, Some(false), "nobody else has registered");
//! });
//! println!("{}", failure.expect("the first attempt may succeed although its call fails"));
//! ```
//!
//! # What simulated code may not call
//! Each client has a tokio runtime of its own, in virtual time. `tokio::spawn`, `tokio::time` and tokio's
//! channels and locks work in it. Use `#[test]`, not `#[tokio::test]`, because runtimes cannot be nested.
//!
//! A schedule must determine the whole run. Otherwise a failure can neither shrink nor be replayed.
//!
//! | Instead of | Use |
//! |---|---|
//! | `std::time::Instant::now`, `SystemTime` | `tokio::time::Instant`, [`Kv::now`](crate::Kv::now) |
//! | threads, `spawn_blocking`, `thread::sleep` | `tokio::spawn`, `tokio::time::sleep` |
//! | `select!`, which picks a branch at random | tokio's `biased;`, `select_biased!`, `future::select` |
//! | tokio's `watch`, which wakes several receivers in a random order | one receiver, `broadcast`, `Notify` |
//! | random numbers and ids, the order of a `HashMap` | arguments, a fixed seed, a `BTreeMap` |
//! | files, sockets, signals, `block_on`, state that outlives a run | a fake that the test creates in each run |

mod cluster;
mod describe;
mod executor;
mod host;
mod kv;
mod network;
mod report;
mod schedule;
mod search;
mod shrink;
mod world;

pub use cluster::{ClientHandle, Cluster};
pub use kv::{SimError, SimKv};
pub use proptest;
pub use report::{Failure, Trace};
pub use schedule::{Fault, Schedule};
pub use shrink::Schedules;

use executor::Patience;
use host::Precision;
use proptest::test_runner::Config;
use schedule::Decider;
use std::{panic::Location, time::Duration};
use world::World;

const DEFAULT_CASES: u32 = 2000;
const DEFAULT_MAX_STEPS: u64 = 100_000;
const MAX_DORMANT_TIME: Duration = Duration::from_secs(2 * 3600);

/// The outcome of one run, and what a search needs to know about that run.
struct Run {
    outcome: Result<Trace, Failure>,
    /// The length of the run, in exchanges with the store.
    length: u64,
    steps: u64,
    /// Whether the run failed as a deadlock or a livelock.
    is_stuck: bool,
    had_late_wake_up: bool,
}

/// The settings of a simulation, and the ways to run a test in it.
///
/// A test is an async closure that gets a new, empty [`Cluster`] in each run. It fails if it or a client
/// panics, or if it cannot finish. It returns `()`. A client that returns an `Err` does not fail the test.
#[derive(Clone, Debug)]
#[must_use = "a simulation does nothing until it is given a test"]
pub struct Simulation {
    faults: Vec<Fault>,
    cases: u32,
    max_steps: u64,
    max_txn_ops: usize,
    max_request_bytes: usize,
}

impl Default for Simulation {
    fn default() -> Self {
        Self::new()
    }
}

impl Simulation {
    /// Creates a simulation with every kind of [`Fault`].
    pub fn new() -> Self {
        Simulation {
            faults: Fault::ALL.to_vec(),
            cases: DEFAULT_CASES,
            max_steps: DEFAULT_MAX_STEPS,
            max_txn_ops: 128,
            max_request_bytes: 1536 * 1024,
        }
    }

    /// Switches one kind of fault off.
    pub fn without(mut self, fault: Fault) -> Self {
        self.faults.retain(|enabled| *enabled != fault);
        self
    }

    /// Switches all kinds of fault off except `faults`. Messages and tasks are still delayed a little, so
    /// `only([])` explores interleavings in a healthy cluster.
    pub fn only(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.faults = faults.into_iter().collect();
        self
    }

    /// Sets the number of schedules to try; the default is 2,000. The variable `PROPTEST_CASES` overrides it.
    pub fn cases(mut self, cases: u32) -> Self {
        self.cases = cases;
        self
    }

    /// Sets the number of steps after which a run fails as a livelock; the default is 100,000. A call takes
    /// three steps. A run fails after a fifth of this number if nothing but timers has kept it busy.
    pub fn max_steps(mut self, max_steps: u64) -> Self {
        self.max_steps = max_steps;
        self
    }

    /// Sets the limits of a transaction, as a member's `--max-txn-ops` and `--max-request-bytes` do. The
    /// defaults are etcd's: 128 operations and 1.5 MiB.
    pub fn limits(mut self, max_txn_ops: usize, max_request_bytes: usize) -> Self {
        self.max_txn_ops = max_txn_ops;
        self.max_request_bytes = max_request_bytes;
        self
    }

    /// Runs `test` under many schedules.
    ///
    /// A failing case is saved in proptest's regression file for the calling source file, and later runs try
    /// it first. The variable `PROPTEST_RNG_SEED` makes the whole search repeatable.
    ///
    /// # Panics
    /// When a schedule fails. The message is the [`Failure`] under the shrunk schedule.
    #[track_caller]
    pub fn check(&self, test: impl AsyncFn(Cluster)) {
        let config = Config { source_file: Some(Location::caller().file()), ..Config::default() };
        if let Some(failure) = self.search(config, &test) {
            panic!("{failure}");
        }
    }

    /// Searches as [`check`](Simulation::check) does, but returns the failure and uses no regression file.
    /// Use it to show that a test finds a bug that you have planted.
    #[must_use]
    pub fn find_failure(&self, test: impl AsyncFn(Cluster)) -> Option<Failure> {
        self.search(Config { failure_persistence: None, ..Config::default() }, &test)
    }

    /// Runs `test` once, under `schedule`. Inside `proptest!`, the schedule shrinks along with your own
    /// inputs:
    ///
    /// ```
    /// use oxetcd_concurrency::simulation::{Fault, Schedule, Simulation, proptest::prelude::*};
    /// use oxetcd_concurrency::{Mutex, Session};
    ///
    /// proptest!(|(ttl_s in 5..60i64, schedule: Schedule)| {
    ///     Simulation::new().only([Fault::Crash]).run(&schedule, async |cluster| {
    ///         cluster.spawn("holder", async move |kv| {
    ///             let session = Session::new(kv, ttl_s).await.unwrap();
    ///             Mutex::new(&session, "jobs").lock().await.unwrap();
    ///         }).await;
    ///         cluster.settle().await;
    ///         assert!(cluster.get_prefix("jobs/").is_empty(), "the lock ends with its lease");
    ///     })?;
    /// });
    /// ```
    ///
    /// # Errors
    /// When the test or a client panics, or the test cannot finish.
    ///
    /// # Panics
    /// Inside a tokio runtime.
    pub fn run(&self, schedule: &Schedule, test: impl AsyncFnOnce(Cluster)) -> Result<Trace, Failure> {
        self.run_once(schedule, test, self.patience(), Precision::Fine).outcome
    }

    fn patience(&self) -> Patience {
        Patience { max_steps: self.max_steps, max_dormant_time: MAX_DORMANT_TIME }
    }

    fn run_once(
        &self,
        schedule: &Schedule,
        test: impl AsyncFnOnce(Cluster),
        patience: Patience,
        precision: Precision,
    ) -> Run {
        assert!(
            tokio::runtime::Handle::try_current().is_err(),
            "a simulation starts its own tokio runtimes: use `#[test]`, not `#[tokio::test]`"
        );
        let decider = Decider::new(schedule, &self.faults);
        let cluster = Cluster::new(World::new(decider, self.max_txn_ops, self.max_request_bytes));
        // The closure is called inside the future, so that the executor also catches a panic of that call.
        let main_task = async { test(cluster.clone()).await };
        let executor::Ending { outcome, steps, had_late_wake_up } =
            executor::run(&cluster, main_task, patience, precision);
        let mut world = cluster.world();
        schedule.record(world.decider.take_log(), outcome.is_err());
        let trace = std::mem::take(&mut world.trace);
        let is_stuck = outcome.as_ref().is_err_and(executor::RunError::is_stuck);
        let outcome = match outcome {
            Ok(()) => Ok(trace),
            Err(error) => Err(Failure { reason: error.to_string(), trace, schedule: schedule.clone() }),
        };
        Run { outcome, length: world.decider.length(), steps, is_stuck, had_late_wake_up }
    }
}

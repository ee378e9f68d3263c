//! Searches for a schedule under which a test fails, and shrinks it.

use super::{Cluster, Failure, Run, Schedule, Schedules, Simulation, executor::Patience, host::Precision};
use proptest::test_runner::{Config, TestCaseError, TestError, TestRunner};
use std::{
    cell::{Cell, RefCell},
    time::Duration,
};

const MAX_SHRINK_RUNS: u32 = 5000;
/// How often a failure is replayed to see whether its schedule determines it.
const REPLAYS: usize = 8;
/// While a stuck run is shrunk, a run may take so many times the steps of the run without faults, plus
/// [`EXTRA_SHRINK_STEPS`].
const SHRINK_STEP_FACTOR: u64 = 4;
const EXTRA_SHRINK_STEPS: u64 = 2000;

impl Simulation {
    pub(super) fn search(&self, mut config: Config, test: &impl AsyncFn(Cluster)) -> Option<Failure> {
        // proptest has read its variables into `config`, and they take precedence.
        if std::env::var_os("PROPTEST_CASES").is_none() {
            config.cases = self.cases;
        }
        if std::env::var_os("PROPTEST_MAX_SHRINK_ITERS").is_none() {
            config.max_shrink_iters = MAX_SHRINK_RUNS;
        }
        let healthy = self.run_quickly(&Schedule::default(), test, self.patience());
        if healthy.is_stuck {
            // No schedule is simpler, and each further run would take as long.
            return healthy.outcome.err();
        }
        // It takes long to be sure that a run is stuck, and shrinking needs many runs. So they give up early,
        // and only the result is confirmed with the full patience.
        let impatience = Patience {
            max_steps: self.max_steps.min(healthy.steps * SHRINK_STEP_FACTOR + EXTRA_SHRINK_STEPS),
            max_dormant_time: Duration::ZERO,
        };
        let patience = Cell::new(self.patience());
        let first_stuck = RefCell::new(None);
        let last_failure = RefCell::new(None);
        let schedules = Schedules { length: healthy.length.try_into().unwrap_or(u16::MAX) };
        let outcome = TestRunner::new(config).run(&schedules, |schedule| {
            let run = self.run_quickly(&schedule, test, patience.get());
            let Err(failure) = run.outcome else { return Ok(()) };
            if run.is_stuck && first_stuck.borrow().is_none() {
                first_stuck.replace(Some(failure.clone()));
                patience.set(impatience);
            }
            last_failure.replace(Some(failure));
            Err(TestCaseError::fail("the simulation failed"))
        });
        let mut failure = match (outcome, last_failure.into_inner()) {
            (Ok(()), _) => return None,
            (Err(TestError::Fail(..)), Some(failure)) => failure,
            (Err(error), _) => panic!("proptest could not run the simulation: {error}"),
        };
        let replay = |patience| self.run_quickly(&failure.schedule, test, patience).outcome.err();
        let trace_of_replay = || replay(patience.get()).map(|again| again.trace);
        let first_trace = trace_of_replay();
        let is_deterministic = (1..REPLAYS).all(|_| trace_of_replay() == first_trace);
        let is_repeated = match first_stuck.into_inner() {
            Some(unshrunk) => {
                failure = replay(self.patience()).unwrap_or(unshrunk);
                true
            }
            None => first_trace.is_some_and(|trace| trace == failure.trace),
        };
        if !is_deterministic || !is_repeated {
            failure.reason += "\n\nThe test is not deterministic: the same schedule gave a different run. A likely \
                cause is tokio's own randomness, as in `select!` without `biased;`. See \"What simulated code may \
                not call\" in the documentation of `oxetcd_concurrency::simulation`.";
        }
        Some(failure)
    }

    /// Runs `test` with the coarse precision. If that may have caused a failure, a fine run decides.
    fn run_quickly(&self, schedule: &Schedule, test: &impl AsyncFn(Cluster), patience: Patience) -> Run {
        let run = self.run_once(schedule, test, patience, Precision::Coarse);
        if run.outcome.is_err() && run.had_late_wake_up {
            return self.run_once(schedule, test, patience, Precision::Fine);
        }
        run
    }
}

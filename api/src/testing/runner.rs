//! Runs random sequences of steps, and reduces a failure to the steps that cause it.

use super::panics;
use proptest::{
    strategy::Strategy,
    test_runner::{
        Config, FailurePersistence, FileFailurePersistence, RngSeed, TestCaseError, TestError, TestRunner,
    },
};
use std::{
    cell::Cell,
    fmt::{self, Debug, Display},
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant},
};

/// The default limit of runs while a failure shrinks. proptest's own stops before long sequences are minimal.
const SHRINK_RUNS: u32 = 10_000;
/// How much of a value is shown before, and from, its first difference.
const SHOWN_CHARS: (usize, usize) = (80, 200);

/// How the code under test differs from what is expected. `?` converts any error to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch(String);

impl Mismatch {
    /// A mismatch with this description.
    pub fn new(description: impl Display) -> Self {
        Mismatch(description.to_string())
    }
}

impl<E: std::error::Error> From<E> for Mismatch {
    fn from(error: E) -> Self {
        Mismatch(format!("unexpected error: {error}"))
    }
}

/// As `assert_eq!`, but silent while a failure shrinks.
///
/// # Errors
/// When the values differ. Long ones are cut to the part around their first difference.
pub fn same<T: Debug + PartialEq>(what: &str, found: T, expected: T) -> Result<(), Mismatch> {
    if found == expected {
        return Ok(());
    }
    let texts = [format!("{found:?}"), format!("{expected:?}")];
    let common = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other).count();
    let start = common.saturating_sub(SHOWN_CHARS.0);
    let [found, expected] = texts.map(|text| {
        let mut rest = text.chars().skip(start);
        let shown: String = rest.by_ref().take(SHOWN_CHARS.0 + SHOWN_CHARS.1).collect();
        let dots = |is_cut| if is_cut { "..." } else { "" };
        format!("{}{shown}{}", dots(start > 0), dots(rest.next().is_some()))
    });
    Err(Mismatch(format!("{what} differs\n     found: {found}\n  expected: {expected}")))
}

/// As `assert!`, but silent while a failure shrinks.
///
/// # Errors
/// When the rule does not hold.
pub fn holds(rule: &str, condition: bool) -> Result<(), Mismatch> {
    if condition { Ok(()) } else { Err(Mismatch(format!("violated: {rule}"))) }
}

/// A failing sequence of steps, after shrinking. `Debug` prints the same report as `Display`.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    /// The steps, in their `Debug` form.
    pub steps: Vec<String>,
    /// The mismatch or panic that they cause.
    pub reason: String,
    /// A sentence that says how to get the same failure again.
    pub replay: String,
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "after these steps:")?;
        (1..).zip(&self.steps).try_for_each(|(number, step)| writeln!(f, "{number:4}. {step}"))?;
        write!(f, "{}\n{}", self.reason, self.replay)
    }
}

impl Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

/// Calls `run` with random sequences of steps, and shrinks the first sequence that fails. `run` must begin
/// from a fresh state each time.
///
/// The default `config` has 256 sequences and a random seed; `PROPTEST_CASES` and `PROPTEST_RNG_SEED` change
/// that. With `Config::with_source_file(file!())`, or a `failure_persistence` of your own, a failure is saved
/// in a regression file, and later runs try the saved sequences first.
///
/// Only the first panic of `run` is printed, not those during shrinking.
///
/// # Errors
/// When `run` returns a mismatch or panics. The failure describes the last call of `run` that has failed.
pub fn check_steps<S: Clone + Debug>(
    config: Config,
    steps: impl Strategy<Value = Vec<S>>,
    run: impl Fn(&[S]) -> Result<(), Mismatch>,
) -> Result<(), Failure> {
    // proptest does not reveal a seed that it has chosen itself.
    let seed = match config.rng_seed {
        RngSeed::Fixed(seed) => seed,
        RngSeed::Random => RandomState::new().hash_one(()),
    };
    let config = with_defaults(Config { rng_seed: RngSeed::Fixed(seed), ..config });
    let persistence = config.failure_persistence.as_ref();
    let saved_cases = persistence.map_or(0, |file| file.load_persisted_failures2(config.source_file).len());

    let cases = Cell::new(0_usize);
    let first_failure_at = Cell::new(None);
    let reason_of = |steps: &[S]| {
        let is_shrinking = first_failure_at.get().is_some();
        let outcome = if is_shrinking {
            panics::catch_silently(|| run(steps))
        } else {
            cases.set(cases.get() + 1);
            panics::catch(|| run(steps))
        };
        let reason = match outcome {
            Ok(result) => result.err()?.0,
            Err(panic) => format!("panic: {}", panic.message),
        };
        if !is_shrinking {
            first_failure_at.set(Some(Instant::now()));
        }
        Some(reason)
    };
    let test = |steps: Vec<S>| reason_of(&steps).map_or(Ok(()), |reason| Err(TestCaseError::fail(reason)));
    let (mut reason, mut steps) = match TestRunner::new(config.clone()).run(&steps, test) {
        Ok(()) => return Ok(()),
        Err(TestError::Fail(reason, steps)) => (reason.to_string(), steps),
        Err(TestError::Abort(reason)) => (reason.to_string(), Vec::new()),
    };

    // proptest removes steps only before it simplifies them, which often makes more of them needless. This
    // loop goes round the sequence until no step can be removed, within the same limits as proptest's
    // shrinking.
    let time_limit = Duration::from_millis(config.max_shrink_time.into());
    let is_late =
        || !time_limit.is_zero() && first_failure_at.get().is_some_and(|at| at.elapsed() > time_limit);
    let mut position = 0;
    let mut needed_steps = 0;
    for _ in 0..config.max_shrink_iters {
        if needed_steps == steps.len() || is_late() {
            break;
        }
        position %= steps.len();
        let fewer = [&steps[..position], &steps[position + 1..]].concat();
        if let Some(new_reason) = reason_of(&fewer) {
            reason = new_reason;
            steps = fewer;
            needed_steps = 0;
        } else {
            position += 1;
            needed_steps += 1;
        }
    }

    // proptest runs the saved cases before the new ones.
    let replay = if (1..=saved_cases).contains(&cases.get()) {
        "To replay this failure, run the test again: its seed is in the regression file.".to_owned()
    } else {
        let case = cases.get().saturating_sub(saved_cases);
        format!("To replay this failure, run the test with PROPTEST_RNG_SEED={seed} (case {case}).")
    };
    Err(Failure { steps: steps.iter().map(|step| format!("{step:?}")).collect(), reason, replay })
}

/// Replaces those of proptest's defaults that do not suit [`check_steps`], and keeps all that the user has
/// chosen.
fn with_defaults(mut config: Config) -> Config {
    if config.max_shrink_iters == u32::MAX {
        config.max_shrink_iters = SHRINK_RUNS;
    }
    // The default regression file is named after the source file. Without that name, proptest only prints a
    // warning.
    if config.source_file.is_none() {
        let default = FileFailurePersistence::default();
        config.failure_persistence.take_if(|persistence| FailurePersistence::eq(&default, &**persistence));
    }
    config
}

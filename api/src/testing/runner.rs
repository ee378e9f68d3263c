//! Runs random sequences of steps, and reduces a failure to the steps that cause it.

use proptest::{
    strategy::Strategy,
    test_runner::{Config, TestCaseError, TestError, TestRunner},
};
use std::{
    fmt::{self, Debug, Display},
    panic::{AssertUnwindSafe, catch_unwind},
};

/// proptest's default stops before long sequences are minimal.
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

/// A failing sequence from which no step can be removed. `Debug` prints the same report as `Display`.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    /// The steps, in their `Debug` form.
    pub steps: Vec<String>,
    /// The mismatch or panic that they cause.
    pub reason: String,
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "after these steps:")?;
        (1..).zip(&self.steps).try_for_each(|(number, step)| writeln!(f, "{number:4}. {step}"))?;
        f.write_str(&self.reason)
    }
}

impl Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

/// Calls `run` with random sequences. It must begin from a fresh state each time.
///
/// The default `config` has 256 sequences and a random seed; `PROPTEST_CASES` and `PROPTEST_RNG_SEED` change that.
///
/// # Errors
/// When `run` returns a mismatch or panics.
pub fn check_steps<S: Clone + Debug>(
    config: Config,
    steps: impl Strategy<Value = Vec<S>>,
    run: impl Fn(&[S]) -> Result<(), Mismatch>,
) -> Result<(), Failure> {
    let reason_of = |steps: &[S]| match catch_unwind(AssertUnwindSafe(|| run(steps))) {
        Ok(outcome) => outcome.err().map(|mismatch| mismatch.0),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            Some(format!("panic: {}", text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default()))
        }
    };
    let config = Config { failure_persistence: None, max_shrink_iters: SHRINK_RUNS, ..config };
    let test = |steps: Vec<S>| reason_of(&steps).map_or(Ok(()), |reason| Err(TestCaseError::fail(reason)));
    let (mut reason, mut steps) = match TestRunner::new(config).run(&steps, test) {
        Ok(()) => return Ok(()),
        Err(TestError::Fail(reason, steps)) => (reason.to_string(), steps),
        Err(TestError::Abort(reason)) => (reason.to_string(), Vec::new()),
    };
    // proptest removes steps only before it simplifies them, which often makes more of them needless.
    while let Some(shorter) = (0..steps.len()).find_map(|at| {
        let fewer = [&steps[..at], &steps[at + 1..]].concat();
        Some((reason_of(&fewer)?, fewer))
    }) {
        (reason, steps) = shorter;
    }
    Err(Failure { steps: steps.iter().map(|step| format!("{step:?}")).collect(), reason })
}

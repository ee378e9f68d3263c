//! `check_steps` obeys the user's configuration, and its failures can be replayed.

use oxetcd_api::testing::{
    Failure, check_steps, holds,
    proptest::{
        collection::vec,
        test_runner::{Config, FileFailurePersistence, RngSeed},
    },
};
use std::{fs, path::Path};

/// Fails for any sequence with a large step. The reason names that step, so different seeds give different
/// reports.
fn check(config: Config) -> Result<(), Failure> {
    check_steps(config, vec(0..1_000_000_u32, 10..20), |steps| {
        steps.iter().try_for_each(|step| holds(&format!("{step} is small"), *step < 990_000))
    })
}

fn leak(path: &Path) -> &'static str {
    path.to_str().unwrap().to_owned().leak()
}

#[test]
fn a_failure_is_replayed_from_the_chosen_regression_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = FileFailurePersistence::Direct(leak(&dir.path().join("regressions.txt")));
    let config = |cases| Config { cases, ..Config::with_failure_persistence(file) };
    assert_eq!(check(config(0)), Ok(()));
    let found = check(config(10_000)).unwrap_err();
    let replayed = check(config(0)).unwrap_err();
    assert_eq!(replayed.steps, found.steps);
    assert!(replayed.replay.contains("regression file"), "{replayed}");
}

#[test]
fn a_source_file_selects_the_default_regression_file() {
    let dir = tempfile::tempdir().unwrap();
    let source = dir.path().join("src/lib.rs");
    fs::create_dir(dir.path().join("src")).unwrap();
    fs::write(&source, "").unwrap();
    check(Config::with_source_file(leak(&source))).unwrap_err();
    assert!(dir.path().join("proptest-regressions/lib.txt").exists());
}

#[test]
fn the_printed_seed_repeats_a_failure_of_a_random_seed() {
    let config = |rng_seed| Config { rng_seed, max_shrink_iters: 0, ..Config::default() };
    let failure = check(config(RngSeed::Random)).unwrap_err();
    assert!(failure.steps.len() >= 10, "shrinking was turned off: {failure}");
    let report = failure.to_string();
    let seed = report.split_once("PROPTEST_RNG_SEED=").unwrap().1.split(' ').next().unwrap();
    assert_eq!(check(config(RngSeed::Fixed(seed.parse().unwrap()))), Err(failure));
}

#[test]
fn a_panic_shrinks_like_a_mismatch() {
    let failure = check_steps(Config::default(), vec(0..100_u8, 10..20), |steps| {
        assert!(!steps.contains(&7), "a seven");
        Ok(())
    });
    let failure = failure.unwrap_err();
    assert_eq!(failure.steps, ["7"]);
    assert_eq!(failure.reason, "panic: a seven");
}

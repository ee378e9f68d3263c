//! Runs every target on its corpus and on a fixed number of mutations from a fixed seed.
//!
//! `OXETCD_FUZZ_TIMES` multiplies the number and `OXETCD_FUZZ_SEED` picks other mutations. Each input is
//! written to `target/tmp/fuzz-<target>-<seed>` before it runs, so it is also there after a stack overflow or
//! a hang. Corpus files named `valid-*` must be accepted; the others are malformed or once caused a failure.

mod mutator;

use mutator::Mutator;
use oxetcd_fuzz::targets;
use std::{fs, os::unix::fs::FileExt, panic::catch_unwind, path::Path};

type Run = fn(&[u8]) -> bool;

fn setting(name: &str) -> u64 {
    std::env::var(name).map_or(1, |value| value.parse().expect("the setting is a number"))
}

/// The files of a corpus whose names start with `prefix`, sorted by name.
fn corpus(target: &str, prefix: &str) -> Vec<(String, Vec<u8>)> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).expect("every target has a corpus").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with(prefix) {
            files.push((name, fs::read(entry.path()).expect("the corpus is readable")));
        }
    }
    assert!(!files.is_empty(), "there is no corpus/{target}/{prefix}*");
    files.sort();
    files
}

fn fuzz(target: &str, run: Run, count: u64) {
    let seed = setting("OXETCD_FUZZ_SEED");
    let count = count * setting("OXETCD_FUZZ_TIMES");
    let seeds: Vec<_> = corpus(target, "").into_iter().map(|(_, bytes)| bytes).collect();
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fuzz-{target}-{seed}"));
    let saved = fs::File::create(&path).expect("the directory is writable");
    let mut mutator = Mutator(fastrand::Rng::with_seed(seed));
    let mut accepted = 0;
    for input in seeds.iter().cloned().chain((0..count).map(|_| mutator.mutation(&seeds))) {
        saved
            .write_all_at(&input, 0)
            .and_then(|()| saved.set_len(input.len() as u64))
            .expect("there is room");
        let Ok(is_accepted) = catch_unwind(|| run(&input)) else {
            panic!("{target} failed on {}; keep that file in xtask/fuzz/corpus/{target}", path.display());
        };
        accepted += u64::from(is_accepted);
    }
    let _ = fs::remove_file(path);
    println!("{target}: {} seeds and {count} mutations, {accepted} accepted", seeds.len());
}

macro_rules! tests {
    ($($target:ident: $count:literal,)*) => {$(
        mod $target {
            use super::*;

            #[test]
            #[ignore = "full tier"]
            fn valid_seeds_are_accepted() {
                for (name, input) in corpus(stringify!($target), "valid-") {
                    assert!(targets::$target::run(&input), "{name} was refused");
                }
            }

            #[test]
            #[ignore = "full tier"]
            fn mutations_do_no_harm() {
                fuzz(stringify!($target), targets::$target::run, $count);
            }
        }
    )*};
}

// Each count takes up to about ten seconds in a debug build.
tests! {
    archive: 80,
    bolt_engine: 1_000,
    bolt_reader: 50_000,
    config_file: 1_000,
    flags: 15_000,
    gateway: 50_000,
    go_text: 100_000,
    grpc: 15_000,
    http2: 20_000,
    import: 5_000,
    index_cache: 3_000,
    jwt: 1_000,
    kube: 10_000,
    peer: 50_000,
    pem: 3_000,
    snap: 25_000,
    v2: 10_000,
    wal: 20_000,
}

#[test]
#[ignore = "full tier"]
#[should_panic(expected = "bytes of memory")]
fn exceeding_a_memory_bound_fails() {
    oxetcd_fuzz::MemoryBound { factor: 2, constant_kib: 1 }.check(&[0; 1024], |input| input.repeat(4));
}

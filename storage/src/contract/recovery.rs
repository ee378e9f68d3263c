//! Damaged files: recovery never destroys what it recovers from.

use super::{Model, Subject, crashes::copy_files, files::entries, proptest::test_runner::RngSeed};
use crate::{Batch, Durability, Engine, Table};
use fastrand::Rng;
use std::{
    collections::BTreeMap,
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
};

/// Cases for each file, once after a clean close and once after a crash.
const CASES: usize = 12;
const SECTOR_BYTES: usize = 512;

#[derive(Debug)]
enum Damage {
    FlipBit { at: usize, bit: u8 },
    ZeroSector { at: usize },
    Truncate { at: usize },
    Remove,
}

impl Damage {
    /// Prefixes of a small file, such as a manifest.
    fn truncations(file_bytes: usize) -> impl Iterator<Item = Damage> {
        (0..if file_bytes < SECTOR_BYTES { file_bytes } else { 0 })
            .step_by(40)
            .map(|at| Damage::Truncate { at })
    }

    fn random(rng: &mut Rng, file_bytes: usize) -> Damage {
        // Favour the start and end of the file, which hold the headers and the newest records.
        let at = match rng.u8(..3) {
            0 => rng.usize(..file_bytes.min(64)),
            1 => rng.usize(file_bytes.saturating_sub(SECTOR_BYTES)..file_bytes),
            _ => rng.usize(..file_bytes),
        };
        match rng.u8(..8) {
            0 => Damage::Remove,
            1 => Damage::Truncate { at },
            2 | 3 => Damage::ZeroSector { at: at - at % SECTOR_BYTES },
            _ => Damage::FlipBit { at, bit: rng.u8(..8) },
        }
    }

    fn apply(&self, path: &Path) {
        let mut bytes = fs::read(path).expect("read");
        match *self {
            Damage::FlipBit { at, bit } => bytes[at] ^= 1 << bit,
            Damage::ZeroSector { at } => {
                for byte in bytes.iter_mut().skip(at).take(SECTOR_BYTES) {
                    *byte = 0;
                }
            }
            Damage::Truncate { at } => bytes.truncate(at),
            Damage::Remove => return fs::remove_file(path).expect("remove"),
        }
        fs::write(path, bytes).expect("write");
    }
}

pub(super) fn recovery_keeps_what_it_recovers_from<S: Subject>(subject: &S) {
    let [closed, crashed] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let seed = match subject.proptest_config().rng_seed {
        RngSeed::Fixed(seed) => seed,
        RngSeed::Random => 1,
    };
    let mut rng = Rng::with_seed(seed);
    let mut engine = subject.open(closed.path()).expect("an empty directory");
    for round in 0..24_u8 {
        let mut batch = Batch::new();
        for number in 0..10 {
            batch.put(Table::Key, vec![round, number], (0..300).map(|_| rng.u8(..)).collect::<Vec<_>>());
        }
        batch.put(Table::Meta, "round", vec![round]).put(Table::Lease, vec![round % 3], vec![round]);
        engine.commit(&batch, Durability::Synced).expect("commit");
        if round == 11 {
            engine.defragment().expect("defragment");
        } else if round == 17 {
            drop(engine);
            engine = subject.open(closed.path()).expect("open again");
        }
    }
    let model = Model::read(&engine);
    copy_files(closed.path(), crashed.path());
    drop(engine);
    for (state, original) in [("a clean close", closed.path()), ("a crash", crashed.path())] {
        for (name, bytes) in contents(original).iter().filter(|(_, bytes)| !bytes.is_empty()) {
            for damage in (0..CASES)
                .map(|_| Damage::random(&mut rng, bytes.len()))
                .chain(Damage::truncations(bytes.len()))
            {
                let case =
                    format!("{damage:?} in {} after {state} (PROPTEST_RNG_SEED={seed})", name.display());
                let dir = tempfile::tempdir().expect("a temporary directory");
                copy_files(original, dir.path());
                damage.apply(&dir.path().join(name));
                open_damaged(subject, dir.path(), name, &case);
                fs::write(dir.path().join(name), bytes).expect("repair");
                let engine =
                    subject.open(dir.path()).unwrap_or_else(|error| panic!("{case}, repaired: {error}"));
                Model::read(&engine).assert_is(&model, &format!("{case}, repaired"));
            }
        }
    }
}

fn open_damaged<S: Subject>(subject: &S, dir: &Path, name: &Path, case: &str) {
    let before = contents(dir);
    match subject.open(dir) {
        // Reads may fail. Without checksums they may also be wrong.
        Ok(engine) => {
            for table in Table::ALL {
                let _ = engine.scan(table, b"", None, &mut |_, _| ControlFlow::Continue(()));
            }
        }
        Err(error) => {
            let file = name.file_name().unwrap_or_default().to_string_lossy();
            let is_named = error.to_string().contains(&*file) || !before.contains_key(name);
            assert!(is_named, "{case}: the error does not name the file: {error}");
            let after = contents(dir);
            let changed: Vec<_> =
                before.keys().filter(|name| after.get(*name) != before.get(*name)).collect();
            assert!(changed.is_empty(), "{case}: {changed:?} changed before the error: {error}");
        }
    }
}

/// The files below `root`, by their relative paths.
fn contents(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read = |path: PathBuf| {
        let name = path.strip_prefix(root).expect("it is below the root");
        (name.to_owned(), fs::read(&path).expect("read"))
    };
    entries(root).into_iter().filter(|path| !path.is_dir()).map(read).collect()
}

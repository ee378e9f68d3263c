//! Passes in the order of the file: snapshots as copies, and the search for free pages after a resumed open.

use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Error, Result, Table, contract::Model, internal::Resumable,
};
use oxetcd_storage_bolt::{Bolt, Reader};
use std::{fs, ops::ControlFlow, os::unix::fs::FileExt, path::Path};

const SECRET: &[u8] = b"a deleted secret";

fn write(engine: &Bolt, keys: impl Iterator<Item = u64>, value: Option<&[u8]>) {
    let mut batch = Batch::new();
    for key in keys {
        match value {
            Some(value) => {
                batch.put(Table::Key, key.to_be_bytes().to_vec(), value.repeat(1 + key as usize % 300))
            }
            None => batch.delete(Table::Key, key.to_be_bytes().to_vec()),
        };
    }
    engine.commit(&batch, Durability::Synced).unwrap();
}

/// 2,500 records in a tree of three levels, whose leaves are out of order and between free pages.
fn aged(path: &Path) -> Bolt {
    let engine = Bolt::open(path).unwrap();
    for hundred in (0..30).map(|at| at * 7 % 30) {
        write(
            &engine,
            hundred * 100..(hundred + 1) * 100,
            Some(if hundred < 5 { SECRET } else { b"a value to keep." }),
        );
    }
    write(&engine, 0..500, None);
    engine
}

fn copy(view: &dyn Checkpoint) -> Result<Vec<u8>> {
    let copy = view.file_copy()?.unwrap();
    let mut file = Vec::new();
    copy.write(&mut file, &mut |_| Ok(()))?.unwrap();
    assert_eq!(file.len() as u64, copy.bytes());
    Ok(file)
}

fn records(file: &[u8]) -> Vec<Vec<u8>> {
    let mut records = Vec::new();
    let visit = |key: &[u8], value: &[u8]| {
        records.push([key, value].concat());
        ControlFlow::Continue(())
    };
    Reader::new(file).unwrap().scan(b"key", b"", visit).unwrap();
    records
}

#[test]
fn a_copy_holds_its_commit_and_nothing_deleted() {
    let file = tempfile::tempdir().unwrap();
    let path = file.path().join("db");
    let engine = aged(&path);
    engine.set_token(Some(7)).unwrap();
    let original = fs::read(&path).unwrap();
    let view = engine.checkpoint().unwrap();
    for _ in 0..3 {
        write(&engine, 900..950, Some(SECRET));
    }
    let copied = copy(&*view).unwrap();
    let has_secret = |file: &[u8]| file.windows(SECRET.len()).any(|bytes| bytes == SECRET);
    assert!(has_secret(&original) && !has_secret(&copied));
    assert!(records(&copied) == records(&original));
    let reader = Reader::new(&copied).unwrap();
    let report = reader.check().unwrap();
    assert_eq!((report.depth, report.free_pages), (3, 0));
    assert!(!reader.is_last_commit_ours().unwrap());
    fs::write(file.path().join("copy"), &copied).unwrap();
    assert_eq!(Bolt::resume(file.path().join("copy")).unwrap().token(), None);
}

#[test]
fn a_copy_has_all_tables_and_no_free_page() {
    let dir = tempfile::tempdir().unwrap();
    let engine = aged(&dir.path().join("db"));
    // Each step leaves the tables in another shape: with branches, as one leaf, inline, and empty.
    for (step, kept) in [3000_u64, 1000, 5, 1, 0].into_iter().enumerate() {
        let mut batch = Batch::new();
        for (number, table) in
            (0..3000_u64).flat_map(|n| [Table::Key, Table::Lease, Table::Alarm].map(|t| (n, t)))
        {
            let key = number.to_be_bytes().to_vec();
            if number >= kept {
                batch.delete(table, key);
            } else if number % 5 == step as u64 {
                batch.put(table, key, vec![step as u8; [300, 0, 9000, 40][number as usize % 4]]);
            }
        }
        engine.commit(&batch, Durability::Buffered).unwrap();
        let copied = copy(&*engine.checkpoint().unwrap()).unwrap();
        assert_eq!(copied.len() as u64, engine.size().unwrap().in_use_bytes);
        assert_eq!(Reader::new(&copied).unwrap().check().unwrap().free_pages, 0);
        let path = dir.path().join(step.to_string());
        fs::write(&path, copied).unwrap();
        assert!(Model::read(&Bolt::open(path).unwrap()) == Model::read(&engine), "step {step}");
    }
}

#[test]
fn a_copy_fails_on_the_damage_that_a_check_finds() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let engine = aged(&path);
    let mut bytes = fs::read(&path).unwrap();
    let file = fs::File::options().write(true).open(&path).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    let mut found = 0;
    while found < 40 {
        let at = random.usize(2..bytes.len() / 4096) * 4096 + random.usize(..64);
        bytes[at] ^= 0x40;
        file.write_all_at(&bytes[at..=at], at as u64).unwrap();
        let is_damaged = Reader::new(&bytes).unwrap().check().is_err();
        let copied = copy(&*engine.checkpoint().unwrap());
        assert_eq!(matches!(copied, Err(Error::Corrupt(_))), is_damaged, "byte {at}");
        found += usize::from(is_damaged);
        bytes[at] ^= 0x40;
        file.write_all_at(&bytes[at..=at], at as u64).unwrap();
    }
}

#[test]
fn a_resumed_engine_commits_before_it_knows_its_free_pages() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let killed = aged(&dir.path().join("killed"));
    killed.set_token(Some(7)).unwrap();
    fs::copy(dir.path().join("killed"), &path).unwrap();
    let size = Bolt::open(&path).unwrap().size().unwrap();
    let engine = Bolt::resume(&path).unwrap();
    assert_eq!((engine.token(), engine.size().unwrap()), (Some(7), size));
    for _ in 0..3 {
        write(&engine, 2950..3050, Some(b"new"));
    }
    let grown_bytes = engine.size().unwrap().total_bytes;
    assert!(grown_bytes > size.total_bytes);

    assert!(!engine.finish_open(&mut |_, _| ControlFlow::Break(())).unwrap());
    let mut count = 0;
    let visit = &mut |_: &[u8], _: &[u8]| {
        count += 1;
        ControlFlow::Continue(())
    };
    assert!(engine.finish_open(visit).unwrap());
    assert_eq!(count, 2500);
    write(&engine, 4000..4200, Some(SECRET));
    let size = engine.size().unwrap();
    assert_eq!(size.total_bytes, grown_bytes);
    drop(engine);
    assert_eq!(Reader::open(&path).unwrap().check().unwrap().records, 2750);

    let other_program = Bolt::open(&path).unwrap();
    assert_eq!(other_program.size().unwrap(), size);
    write(&other_program, 0..1, Some(b"new"));
    drop(other_program);
    assert_eq!(Bolt::resume(&path).unwrap().token(), None);
}

/// Resumes a copy of `file`, and writes less than its free pages hold. Returns whether it has grown.
fn grows(file: &[u8]) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    fs::write(&path, file).unwrap();
    let engine = Bolt::resume(&path).unwrap();
    let before = engine.size().unwrap();
    write(&engine, 6000..6100, Some(SECRET));
    let has_grown = engine.size().unwrap().total_bytes > before.total_bytes;
    // The sweep finds the same free pages again, but some are in use by now.
    assert!(engine.finish_open(&mut |_, _| ControlFlow::Continue(())).unwrap());
    write(&engine, 7000..7600, Some(SECRET));
    drop(engine);
    let expected = records(file);
    assert_eq!(Reader::open(&path).unwrap().check().unwrap().records, expected.len() as u64 + 700);
    assert!(records(&fs::read(&path).unwrap()).starts_with(&expected));
    has_grown
}

#[test]
fn saved_free_pages_count_only_if_they_are_intact_and_of_the_newest_commit() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    aged(&path).set_token(Some(7)).unwrap();
    let closed = fs::read(&path).unwrap();
    assert!(!grows(&closed));

    let engine = Bolt::resume(&path).unwrap();
    let size = engine.size().unwrap();
    let list_at = size.total_bytes as usize;
    for field in 0..10 {
        let mut damaged = closed.clone();
        damaged[list_at + field * 8] ^= 1;
        assert!(grows(&damaged), "field {field}");
    }
    assert!(grows(&closed[..list_at + 50]));

    // This commit leaves the list, and as many free pages, but other ones.
    write(&engine, 600..601, Some(b"a value to hold."));
    let killed = fs::read(&path).unwrap();
    assert!(engine.size().unwrap() == size && killed[list_at..] == closed[list_at..]);
    assert!(grows(&killed));
    drop(engine);
    assert!(!grows(&fs::read(&path).unwrap()), "a stop before the sweep saves the list too");
}

#[test]
fn an_adopted_file_is_visited_once_in_its_own_order() {
    let dir = tempfile::tempdir().unwrap();
    let [received, path] = ["received", "db"].map(|name| dir.path().join(name));
    let sender = aged(&dir.path().join("sender"));
    let file = copy(&*sender.checkpoint().unwrap()).unwrap();
    let mut damaged = file.clone();
    damaged[file.len() / 2..][..100_000].fill(0xff);
    fs::write(&received, damaged).unwrap();
    assert!(matches!(Bolt::adopt_visiting(&received, &path, &mut |_, _| {}), Err(Error::Corrupt(_))));
    assert!(!path.exists());

    fs::write(&received, &file).unwrap();
    let mut visited = Vec::new();
    let engine =
        Bolt::adopt_visiting(&received, &path, &mut |key, value| visited.push([key, value].concat()))
            .unwrap();
    let in_use_bytes = sender.size().unwrap().in_use_bytes;
    assert_eq!(engine.size().unwrap(), oxetcd_storage::Size { total_bytes: in_use_bytes, in_use_bytes });
    let mut rest = &file[..];
    for record in &visited {
        let at = rest.windows(record.len()).position(|bytes| bytes == record).expect("no step backwards");
        rest = &rest[at + record.len()..];
    }
    visited.sort();
    assert!(visited == records(&file));
}

/// A resumed engine commits before it has read its trees.
#[test]
fn a_commit_refuses_a_tree_that_leads_to_a_free_page() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let engine = Bolt::open(&path).unwrap();
    write(&engine, 0..50, Some(SECRET));
    write(&engine, 0..1, Some(b"new"));
    engine.set_token(Some(7)).unwrap();
    drop(engine);
    // The current branch gets the children of the replaced one, whose first leaf is intact but free.
    let mut bytes = fs::read(&path).unwrap();
    let mut branches = bytes.chunks_mut(4096).filter(|page| page[8..10] == [1, 0]);
    let one = branches.next().unwrap();
    let other = branches.next().unwrap();
    one[8..].swap_with_slice(&mut other[8..]);
    fs::write(&path, &bytes).unwrap();

    let engine = Bolt::resume(&path).unwrap();
    let error =
        engine.commit(Batch::new().put(Table::Key, vec![0; 8], "newer"), Durability::Synced).unwrap_err();
    assert!(error.to_string().contains("both free and in use"), "{error}");
    assert!(fs::read(&path).unwrap() == bytes);
}

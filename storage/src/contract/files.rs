//! Locked directories and invalid files.

use super::{Child, Model, Subject, child::reports};
use crate::{Batch, Durability, Engine, Error, Table};
use std::{
    fs,
    path::{Path, PathBuf},
};

fn commit_something(engine: &dyn Engine) -> Model {
    let mut batch = Batch::new();
    for n in 0..200_u8 {
        _ = batch.put(Table::Key, vec![n], vec![n; 500]);
    }
    engine.commit(&batch, Durability::Synced).expect("commit");
    Model::read(engine)
}

pub(super) fn a_directory_has_one_user<S: Subject>(subject: &S, child: &Child) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ask_child = || {
        let mut process = child.command("open", dir.path(), None).spawn().expect("start a child");
        let answer: Vec<_> = reports(&mut process).collect();
        process.wait().expect("the child's end");
        answer
    };
    let engine = subject.open(dir.path()).expect("an empty directory");
    let model = commit_something(&engine);
    assert!(matches!(subject.open(dir.path()), Err(Error::Locked(_))), "a second engine in this process");
    assert_eq!(ask_child(), ["locked"]);
    // The refused opens have changed nothing.
    Model::read(&engine).assert_is(&model, "after a refused open");
    drop(engine);
    assert_eq!(ask_child(), ["open"]);
    Model::read(&subject.open(dir.path()).expect("open again")).assert_is(&model, "after reopening");
}

pub(super) fn foreign_files_are_refused<S: Subject>(subject: &S) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    drop(commit_something(&subject.open(dir.path()).expect("an empty directory")));
    for path in entries(dir.path()).iter().filter(|path| !path.is_dir()) {
        let length = path.metadata().expect("metadata").len();
        fs::write(path, vec![0x5a; length as usize]).expect("overwrite");
    }
    let error = subject.open(dir.path()).err().expect("files full of nonsense");
    assert!(matches!(error, Error::Corrupt(_)), "{error}");
}

/// The paths of all files and directories below `dir`, sorted. It skips those that the engine removes
/// meanwhile.
pub(super) fn entries(dir: &Path) -> Vec<PathBuf> {
    let children = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut paths: Vec<_> = children.flat_map(|path| entries(&path).into_iter().chain([path])).collect();
    paths.sort();
    paths
}

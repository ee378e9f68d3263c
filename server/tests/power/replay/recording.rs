//! Records the programs that work on a directory tree, one after the other.

use super::{
    history::History,
    image::{Image, Keep},
    interpreter::{Interpreter, Response, is_reader_table},
    strace,
};
use oxetcd_testkit::{Process, poll};
use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use tempfile::{NamedTempFile, TempDir};

/// Limit of every wait. It only ends tests that hang.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);

/// A directory to record. Its path has no symbolic links, like those that strace prints.
pub(super) fn new_root() -> TempDir {
    tempfile::tempdir_in(std::env::temp_dir().canonicalize().unwrap()).unwrap()
}

pub(super) struct Recording {
    root: PathBuf,
    trace: NamedTempFile,
    interpreter: Interpreter,
    responses: VecDeque<Response>,
}

impl Recording {
    /// Begins to record `root`, whose present contents count as durable.
    pub(super) fn begin(root: &Path) -> Recording {
        let trace = NamedTempFile::new().unwrap();
        Recording {
            root: root.to_owned(),
            trace,
            interpreter: Interpreter::new(root),
            responses: VecDeque::new(),
        }
    }

    /// Starts a program. Call [`Recording::wait`] before starting another.
    pub(super) fn spawn(&self, command: &Command) -> Process {
        Process::spawn(strace::wrap(command, self.trace.path()))
    }

    /// Notes that the program has made a promise by sending `bytes`. They must not be part of anything else
    /// that it has sent since its previous promise.
    pub(super) fn acknowledge(&mut self, name: &str, bytes: &[u8]) {
        self.responses.push_back(Response { name: name.to_owned(), bytes: bytes.to_owned() });
    }

    /// Waits for the program's successful exit, which is its last acknowledgement.
    pub(super) fn wait(&mut self, process: &Process) {
        assert!(process.wait().success());
        let mut trace = String::new();
        let is_complete = poll::until(PATIENCE, Duration::from_millis(10), || {
            trace = fs::read_to_string(self.trace.path()).unwrap();
            strace::is_complete(&trace, process.pid())
        });
        assert!(is_complete, "strace has not seen the exit");
        self.interpreter.run(strace::parse(&trace), std::mem::take(&mut self.responses));
        self.interpreter.acknowledge("exit");
    }

    /// Returns the history, after checking that a replay of all of it equals the real tree.
    pub(super) fn finish(self) -> History {
        let history = self.interpreter.history;
        let replay = Image::new(&history, history.events.len(), &[], Keep::All).write(&history);
        let [real, replayed] = [&*self.root, replay.path()].map(read_tree);
        for path in real.keys().chain(replayed.keys()).filter(|path| !is_reader_table(path)) {
            assert!(real.get(path) == replayed.get(path), "the replay differs in {path:?}");
        }
        history
    }
}

/// Records a command that ends by itself.
pub(super) fn record(root: &Path, command: &Command) -> History {
    let mut recording = Recording::begin(root);
    let process = recording.spawn(command);
    recording.wait(&process);
    recording.finish()
}

/// The relative paths below `root`, with the contents of those that are files.
pub(super) fn read_tree(root: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut tree = BTreeMap::new();
    let mut dirs = vec![root.to_owned()];
    while let Some(dir) = dirs.pop() {
        for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            let contents = path.is_file().then(|| fs::read(&path).unwrap());
            tree.insert(path.strip_prefix(root).unwrap().to_owned(), contents);
            dirs.extend(path.is_dir().then_some(path));
        }
    }
    tree
}

#[test]
fn an_unknown_call_or_an_unrecorded_change_fails_the_recording() {
    if !strace::is_available() {
        return;
    }
    let failure = |test: fn(&Path) -> History| {
        let panic = std::panic::catch_unwind(|| test(new_root().path())).err().expect("it fails");
        *panic.downcast::<String>().unwrap()
    };
    let unknown = failure(|root| record(root, Command::new("mkfifo").arg(root.join("fifo"))));
    assert!(unknown.contains("the model lacks the call mknod"), "{unknown}");
    let unrecorded = failure(|root| {
        let recording = Recording::begin(root);
        fs::write(root.join("file"), "").unwrap();
        recording.finish()
    });
    assert!(unrecorded.contains("the replay differs"), "{unrecorded}");
}

#[test]
fn a_sync_covers_only_writes_that_ended_before_it_began() {
    let root = new_root();
    let trace = r#"1 open("FILE", O_RDWR|O_CREAT, 0600) = 3<FILE>
1 pwrite64(3<FILE>, "\x01", 1, 0) = 1
2 pwrite64(3<FILE>, "\x02", 1, 512 <unfinished ...>
1 fsync(3<FILE> <unfinished ...>
2 <... pwrite64 resumed>) = 1
1 <... fsync resumed>) = 0"#;
    let mut interpreter = Interpreter::new(root.path());
    let trace = trace.replace("FILE", root.path().join("file").to_str().unwrap());
    interpreter.run(strace::parse(&trace), VecDeque::new());
    let history = interpreter.history;
    let unsynced = history.unsynced(history.events.len(), &[]);
    let labels: Vec<_> = unsynced.iter().map(|at| &history.events[*at].label).collect();
    assert_eq!(labels, ["create file", "write file at 512"]);
}

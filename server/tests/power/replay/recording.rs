//! Records a program that works on a directory tree.

use super::{
    history::History,
    image::{Image, Keep},
    interpreter::{Interpreter, Response, is_reader_table},
    strace::{self, Call},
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
    /// The calls that the program's exit may have cut short.
    interrupted: Vec<Call>,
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
            interrupted: Vec::new(),
        }
    }

    /// Starts the program.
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
        self.interpret(&trace);
    }

    fn interpret(&mut self, trace: &str) {
        let trace = strace::parse(trace);
        self.interpreter.run(trace.completed, std::mem::take(&mut self.responses));
        self.interrupted = trace.interrupted;
        self.interpreter.acknowledge("exit");
    }

    /// Returns the history, after checking that a replay of all of it equals the real tree.
    ///
    /// A program may exit while a background thread still works, for example on removing a replaced database.
    /// The history ends where the exit began, so the paths of that thread's last calls may differ.
    pub(super) fn finish(self) -> History {
        let history = self.interpreter.history;
        let replay = Image::new(&history, history.events.len(), &[], Keep::All).write(&history);
        let [real, replayed] = [&*self.root, replay.path()].map(read_tree);
        for path in real.keys().chain(replayed.keys()).filter(|path| !is_reader_table(path)) {
            let is_uncertain = self.interrupted.iter().any(|call| call.may_change(&self.root.join(path)));
            assert!(is_uncertain || real.get(path) == replayed.get(path), "the replay differs in {path:?}");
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
    interpreter.run(strace::parse(&trace).completed, VecDeque::new());
    let history = interpreter.history;
    let unsynced = history.unsynced(history.events.len(), &[]);
    let labels: Vec<_> = unsynced.iter().map(|at| &history.events[*at].label).collect();
    assert_eq!(labels, ["create file", "write file at 512"]);
}

/// Finishes a recording of a program that exits while another thread is in `call`. The tree begins with the
/// files `a` and `dir/b`, and `change` is what really happens to it.
fn finish_interrupted(call: &str, change: impl Fn(&Path) -> std::io::Result<()>) {
    let exit = "1 exit_group(0 <unfinished ...>";
    for ending in [
        format!("2 {call} <unfinished ...>\n{exit}\n2 <... call resumed>) = ?"),
        format!("{exit}\n2 {call} <unfinished ...>\n2 +++ exited with 0 +++"),
        format!("{exit}\n2 {call}) = ?"),
    ] {
        let root = new_root();
        fs::create_dir(root.path().join("dir")).unwrap();
        fs::write(root.path().join("a"), "old").unwrap();
        fs::write(root.path().join("dir/b"), "old").unwrap();
        let mut recording = Recording::begin(root.path());
        change(root.path()).unwrap();
        let trace = format!("2 open(\"ROOT/a\", O_RDWR) = 3<ROOT/a>\n{ending}\n1 +++ exited with 0 +++");
        recording.interpret(&trace.replace("ROOT", root.path().to_str().unwrap()));
        recording.finish();
    }
}

#[test]
fn a_call_that_the_exit_interrupts_may_or_may_not_take_effect() {
    let unlink = r#"unlink("ROOT/dir/b""#;
    finish_interrupted(unlink, |_| Ok(()));
    finish_interrupted(unlink, |root| fs::remove_file(root.join("dir/b")));
    finish_interrupted("ftruncate(3<ROOT/a>, 0", |root| fs::write(root.join("a"), ""));
    finish_interrupted(r#"rename("ROOT/dir", "ROOT/new""#, |root| {
        fs::rename(root.join("dir"), root.join("new"))
    });
}

#[test]
#[should_panic(expected = "the replay differs in \"dir/b\"")]
fn an_interrupted_call_does_not_excuse_a_change_of_another_file() {
    finish_interrupted(r#"rmdir("ROOT/dir""#, |root| fs::remove_file(root.join("dir/b")));
}

#[test]
#[should_panic(expected = "the replay differs in \"a\"")]
fn an_interrupted_sync_does_not_excuse_a_change_of_its_file() {
    finish_interrupted("fsync(3<ROOT/a>", |root| fs::write(root.join("a"), "new"));
}

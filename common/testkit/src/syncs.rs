//! The order of a test's own writes, renames and syncs, as strace sees them.
//!
//! No read shows that a sync is missing. The power cuts in `server/tests/power` find those on a member's
//! usual paths; a [`Trace`] serves libraries and rare paths, in milliseconds.

use crate::require_program;
use std::{collections::HashMap, env, error::Error, fs, path::Path, process::Command, thread};

/// Passes the directory to the traced run of a test.
const ROOT_VARIABLE: &str = "TESTKIT_TRACED_ROOT";
/// [`step`] reads a link whose name has this prefix, and so appears in the trace.
const STEP_PREFIX: &str = "traced step: ";
const CALLS: &str =
    "trace=/^(open|mkdir|rename|unlink|readlink|p?write|ftruncate|fsync|fdatasync|statx|newfstatat)";

/// Begins the step `name` of a [`Trace`], and ends the previous one.
pub fn step(name: &str) {
    let _ = fs::read_link(format!("{STEP_PREFIX}{name}"));
}

/// The events of each step: `create PATH`, `write PATH`, `sync PATH`, `remove PATH`, `stat PATH` and
/// `rename FROM TO`. Paths are relative to the traced directory, which is `.` itself.
pub struct Trace(HashMap<String, Vec<String>>);

impl Trace {
    /// Runs the calling test again under strace, where `work` gets an empty directory. Returns `None` in that
    /// run, and if the test is skipped.
    ///
    /// # Panics
    /// If `work` fails.
    pub fn of(work: impl FnOnce(&Path) -> Result<(), Box<dyn Error>>) -> Option<Trace> {
        Trace::run(&[], work)
    }

    /// As [`Trace::of`], where the directory holds an empty file `name` that is a mount point.
    pub fn with_mounted_file(
        name: &str,
        work: impl FnOnce(&Path) -> Result<(), Box<dyn Error>>,
    ) -> Option<Trace> {
        Trace::run(&["unshare", "--map-root-user", "--mount"], |root| {
            let path = root.join(name);
            fs::write(&path, "")?;
            assert!(Command::new("mount").arg("--bind").args([&path, &path]).status()?.success());
            work(root)
        })
    }

    /// `wrapper` is a command that starts the traced test.
    fn run(wrapper: &[&str], work: impl FnOnce(&Path) -> Result<(), Box<dyn Error>>) -> Option<Trace> {
        if let Some(root) = env::var_os(ROOT_VARIABLE) {
            work(root.as_ref()).expect("the traced work succeeds");
            return None;
        }
        if !require_program(
            "strace",
            &[&["-f", "--seccomp-bpf", "-e", CALLS][..], wrapper, &["true"]].concat(),
        ) {
            return None;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let root = dir.path().canonicalize().expect("the directory exists");
        let log = tempfile::NamedTempFile::new().expect("a file");
        let mut strace = Command::new("strace");
        // With a filter on the status, each call is one line, which is printed when the call ends.
        strace.args([
            "-f",
            "--seccomp-bpf",
            "-y",
            "-s0",
            "-e",
            CALLS,
            "-e",
            "status=successful,failed",
            "-o",
        ]);
        strace.arg(log.path()).args(wrapper).arg(env::current_exe().expect("the test program"));
        strace.args(["--include-ignored", "--exact", thread::current().name().expect("a test's thread")]);
        let output = strace.env(ROOT_VARIABLE, &root).output().expect("strace runs");
        assert!(output.status.success(), "{output:?}");
        Some(Trace::parse(&fs::read_to_string(log).expect("the trace"), &root))
    }

    fn parse(log: &str, root: &Path) -> Trace {
        let mut steps = HashMap::<_, Vec<_>>::new();
        let mut current = "";
        // By descriptor: whether it was opened so that each write is synced.
        let mut writes_through = HashMap::new();
        for line in log.lines() {
            if let Some((_, name)) = line.split_once(STEP_PREFIX) {
                current = name.split('"').next().unwrap_or_default();
            }
            let Some((call, result)) = line.rsplit_once(" = ") else { continue };
            let Some((name, arguments)) = call.split_once('(') else { continue };
            let paths = paths_below(root, arguments);
            if paths.is_empty() || result.starts_with('-') {
                continue;
            }
            let verbs: &[&str] = match name.rsplit(' ').next().unwrap_or_default() {
                "open" | "openat" => {
                    let is_synchronous = arguments.contains("O_DSYNC") || arguments.contains("O_SYNC");
                    writes_through.insert(result.split('<').next(), is_synchronous);
                    if arguments.contains("O_CREAT") { &["create"] } else { &[] }
                }
                "mkdir" | "mkdirat" => &["create"],
                "rename" | "renameat" | "renameat2" => &["rename"],
                "unlink" | "unlinkat" => &["remove"],
                "fsync" | "fdatasync" => &["sync"],
                "statx" | "newfstatat" => &["stat"],
                "readlink" | "readlinkat" => &[],
                _ if writes_through.get(&arguments.split('<').next()) == Some(&true) => &["write", "sync"],
                _ => &["write"],
            };
            let events = verbs.iter().map(|verb| format!("{verb} {paths}"));
            steps.entry(current.to_owned()).or_default().extend(events);
        }
        Trace(steps)
    }

    /// Asserts that `expected` are the last of their kinds in `step`. A pattern may have one `*` for each
    /// path. Events that match no pattern are ignored, and repetitions count once. So `["write a", "sync a"]`
    /// says that no write to `a` is left unsynced.
    #[track_caller]
    pub fn assert_ends_with(&self, step: &str, expected: &[&str]) {
        let found = self.matching(step, expected);
        assert!(found.ends_with(expected), "{step}: {expected:?} do not end {:#?}", self.0.get(step));
    }

    /// As [`Trace::assert_ends_with`], for the first events.
    #[track_caller]
    pub fn assert_starts_with(&self, step: &str, expected: &[&str]) {
        let found = self.matching(step, expected);
        assert!(found.starts_with(expected), "{step}: {expected:?} do not start {:#?}", self.0.get(step));
    }

    /// Counts the events of `step` that match `pattern`.
    pub fn count(&self, step: &str, pattern: &str) -> usize {
        self.0.get(step).into_iter().flatten().filter(|event| matches(pattern, event)).count()
    }

    fn matching<'a>(&self, step: &str, patterns: &[&'a str]) -> Vec<&'a str> {
        let pattern_of = |event: &String| patterns.iter().copied().find(|pattern| matches(pattern, event));
        let mut found: Vec<_> = self.0.get(step).into_iter().flatten().filter_map(pattern_of).collect();
        found.dedup();
        found
    }
}

/// The quoted paths and the paths of descriptors in `arguments`, relative to `root`.
fn paths_below(root: &Path, arguments: &str) -> String {
    let relative =
        arguments.split(['"', '<', '>']).filter_map(|part| Path::new(part).strip_prefix(root).ok()?.to_str());
    relative.map(|path| if path.is_empty() { "." } else { path }).collect::<Vec<_>>().join(" ")
}

fn matches(pattern: &str, event: &str) -> bool {
    pattern.split(' ').zip(event.split(' ')).all(|(pattern, word)| match pattern.split_once('*') {
        Some((start, end)) => word.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == word,
    })
}

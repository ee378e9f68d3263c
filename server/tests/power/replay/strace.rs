//! Runs a command under strace, and parses the trace.
//!
//! All strings and paths are printed in hexadecimal, so their contents cannot be mistaken for punctuation.

use std::{
    collections::HashMap,
    ffi::OsString,
    os::unix::ffi::OsStringExt,
    path::{Path, PathBuf},
    process::Command,
};

/// Calls that change no name, content or file position. All others are traced, so that a new kind of call is
/// noticed. Owners and modes are not modelled. `sync_file_range` makes nothing durable: it flushes neither
/// metadata nor the drive's cache.
const UNTRACED: &str = "futex epoll_wait epoll_pwait epoll_ctl poll ppoll sched_yield clock_nanosleep clock_gettime \
    madvise mprotect munmap brk rt_sigprocmask rt_sigaction sigaltstack getrandom recvfrom recvmsg execve getcwd \
    pread64 preadv preadv2 stat lstat fstat newfstatat statx statfs fstatfs access faccessat faccessat2 getdents64 \
    readlink readlinkat getxattr flock fadvise64 readahead sync_file_range \
    chmod fchmod fchmodat chown fchown lchown fchownat fsetxattr";

/// If another thread makes a call meanwhile, strace prints a call in two lines, which have these marks.
const UNFINISHED: &str = " <unfinished ...>";
const RESUMED: &str = "<... ";

/// Whether strace works here. If not, the calling test is reported as skipped.
pub(super) fn is_available() -> bool {
    oxetcd_testkit::require_program("strace", &["-f", "--seccomp-bpf", "-e", "trace=fsync", "true"])
}

/// Wraps `command` so that its calls are written to `trace`. The program stays the caller's child, and gets
/// its signals.
pub(super) fn wrap(command: &Command, trace: &Path) -> Command {
    let untraced: Vec<_> = UNTRACED.split_whitespace().map(|name| format!("?{name}")).collect();
    let mut strace = Command::new("strace");
    strace.args(["-D", "-f", "--seccomp-bpf", "-q", "-y", "-xx", "-s", "16777216"]);
    strace.args(["-e", "signal=none", "-e", "raw=read,readv"]);
    strace.args(["-e", &format!("trace=!{}", untraced.join(","))]);
    // Slow syncs let a response that does not wait for its sync overtake it, even on a fast disk.
    strace.args(["-e", "inject=fsync,fdatasync:delay_enter=10000"]);
    strace.arg("-o").arg(trace).arg(command.get_program()).args(command.get_args());
    strace.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    strace
}

/// Whether `trace` ends with the exit of process `pid`. strace outlives its program for a moment.
pub(super) fn is_complete(trace: &str, pid: u32) -> bool {
    trace
        .lines()
        .next_back()
        .is_some_and(|line| line.starts_with(&format!("{pid} ")) && line.ends_with("+++"))
}

/// A system call.
pub(super) struct Call {
    pub(super) name: String,
    /// The arguments, split at every comma, also within a structure.
    pub(super) args: Vec<String>,
    pub(super) result: String,
    /// The lines of the trace at which the call began and ended.
    pub(super) began: usize,
    pub(super) ended: usize,
}

impl Call {
    /// `head` is the call's name and arguments, such as `close(3`.
    fn new(head: &str, result: &str, began: usize, ended: usize) -> Option<Call> {
        let (name, args) = head.split_once('(')?;
        let args = args.split(',').map(|arg| arg.trim().to_owned()).collect();
        Some(Call { name: name.to_owned(), args, result: result.to_owned(), began, ended })
    }

    /// The bytes that a call like `write` or `writev` has written.
    pub(super) fn written(&self) -> Vec<u8> {
        let mut bytes = self.args.iter().filter_map(|arg| string(arg)).collect::<Vec<_>>().concat();
        let length = number(&self.result) as usize;
        assert!(bytes.len() >= length, "strace has abbreviated a {}", self.name);
        bytes.truncate(length);
        bytes
    }

    /// Whether any argument has this flag.
    pub(super) fn has(&self, flag: &str) -> bool {
        self.args.iter().any(|arg| arg.split('|').any(|found| found == flag))
    }

    /// The string arguments as paths. Each is relative to the directory descriptor before it, if there is
    /// one.
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        let path = |(at, arg): (usize, &String)| {
            let dir = self.args[..at].last().and_then(|before| descriptor_path(before));
            Some(dir.unwrap_or_default().join(OsString::from_vec(string(arg)?)))
        };
        self.args.iter().enumerate().filter_map(path).collect()
    }

    /// Whether the call may have changed `path`: it names the path, or renames a directory above it.
    pub(super) fn may_change(&self, path: &Path) -> bool {
        let only_opens = self.name.starts_with("open") && !self.has("O_CREAT") && !self.has("O_TRUNC");
        if only_opens || ["close", "fcntl", "lseek", "fsync", "fdatasync"].contains(&&*self.name) {
            return false;
        }
        let mut descriptors = self.args.iter().filter_map(|arg| descriptor_path(arg));
        let is_rename = self.name.starts_with("rename");
        descriptors.any(|open| open == path)
            || self.paths().iter().any(|named| named == path || (is_rename && path.starts_with(named)))
    }
}

/// The calls of one process.
#[derive(Default)]
pub(super) struct Trace {
    /// The calls that succeeded before the process began to exit, in the order of their ends.
    pub(super) completed: Vec<Call>,
    /// The calls that had not ended by then, or began later. The exit kills their threads, so strace may never
    /// learn whether such a call took effect. No result is trusted, and all are left empty.
    pub(super) interrupted: Vec<Call>,
}

pub(super) fn parse(text: &str) -> Trace {
    let lines: Vec<_> = text.lines().collect();
    let exit = lines.iter().rposition(|line| line.contains(" exit_group(")).unwrap_or(lines.len());
    let mut unfinished = HashMap::new();
    let mut trace = Trace::default();
    for (at, line) in lines.into_iter().enumerate() {
        let (thread, text) = line.split_once(' ').expect("a line begins with a thread");
        let text = text.trim_start();
        if at >= exit {
            trace.interrupted.extend(interrupted_call(text, at));
        } else if let Some(head) = text.strip_suffix(UNFINISHED) {
            unfinished.insert(thread, (at, head));
        } else if let Some(resumed) = text.strip_prefix(RESUMED) {
            let (_, tail) = resumed.split_once('>').expect("the call's name ends");
            let (began, head) = unfinished.remove(thread).expect("the call has begun");
            trace.completed.extend(successful_call(&format!("{head}{tail}"), began, at));
        } else {
            trace.completed.extend(successful_call(text, at, at));
        }
    }
    trace
        .interrupted
        .extend(unfinished.into_values().filter_map(|(began, head)| interrupted_call(head, began)));
    trace
}

fn successful_call(text: &str, began: usize, ended: usize) -> Option<Call> {
    let (call, result) = text.rsplit_once(" = ").filter(|(_, result)| !result.starts_with(['-', '?']))?;
    Call::new(call.trim_end().strip_suffix(')')?, result, began, ended)
}

/// The call that begins in `text`, if one does.
fn interrupted_call(text: &str, began: usize) -> Option<Call> {
    let head = text.split(UNFINISHED).next()?.split(" = ").next()?;
    Call::new(head, "", began, began).filter(|_| !text.starts_with(RESUMED))
}

/// The number or descriptor at the start of an argument or result.
pub(super) fn number(text: &str) -> u64 {
    let digits = text.split(['<', ' ']).next().unwrap_or_default();
    let parsed = digits.strip_prefix("0x").map_or_else(|| digits.parse(), |hex| u64::from_str_radix(hex, 16));
    parsed.unwrap_or_else(|_| panic!("no number: {text}"))
}

/// The path in `3</some/path>`.
pub(super) fn descriptor_path(text: &str) -> Option<PathBuf> {
    let (path, _) = text.split_once('<')?.1.split_once('>')?;
    Some(OsString::from_vec(unescape(path)).into())
}

fn string(text: &str) -> Option<Vec<u8>> {
    text.split('"').nth(1).map(unescape)
}

fn unescape(text: &str) -> Vec<u8> {
    let digit = |hex: u8| if hex <= b'9' { hex - b'0' } else { hex - b'a' + 10 };
    let mut bytes = Vec::with_capacity(text.len() / 4);
    let mut rest = text.as_bytes();
    while let [b'\\', b'x', high, low, tail @ ..] = rest {
        bytes.push(digit(*high) << 4 | digit(*low));
        rest = tail;
    }
    bytes.extend(rest);
    bytes
}

//! The failure points of this process, and what each is set to.

use super::report;
use parking_lot::{Condvar, Mutex};
use std::{collections::BTreeMap, io, time::Duration};

/// All points. `docs/contributing/suites.md` says where they are.
pub const NAMES: &[&str] = &[
    "raftBeforeLeaderSend",
    "raftBeforeFollowerSend",
    "raftBeforeSave",
    "raftAfterSave",
    "raftBeforeSaveSnap",
    "raftAfterSaveSnap",
    "raftBeforeWALSaveSnaphot",
    "raftBeforeApplySnap",
    "raftAfterApplySnap",
    "raftAfterWALRelease",
    "applyBeforeOpenSnapshot",
    "applyAfterOpenSnapshot",
    "beforeApplyOneEntryNormal",
    "beforeApplyOneConfChange",
    "commitBeforePreCommitHook",
    "commitAfterPreCommitHook",
    "beforeWritebackBuf",
    "afterWritebackBuf",
    "beforeStartDBTxn",
    "afterStartDBTxn",
    "beforeCommit",
    "afterCommit",
    "compactBeforeCommitScheduledCompact",
    "compactAfterCommitScheduledCompact",
    "compactBeforeCommitBatch",
    "compactAfterCommitBatch",
    "compactBeforeSetFinishedCompact",
    "compactAfterSetFinishedCompact",
    "defragBeforeCopy",
    "defragBeforeRename",
    "beforeSendWatchResponse",
    "raftBeforeAdvance",
    "raftDropHeartbeat",
    "walBeforeSync",
    "walAfterSync",
    "beforePublishing",
    "beforeCheckpointInLeaseRenew",
    "beforeServeHTTPLeaseRenew",
    "beforeLookupWhenLeaseTimeToLive",
    "beforeLookupWhenForwardLeaseTimeToLive",
    "beforeRangeStreamChunk",
    "defragOpenFileError",
    "defragdbFail",
    "afterReadPermissionCheck",
    "beforeWatchPermissionCheck",
    "afterPasswordCheck",
    "beforeAutopilotAction",
    "beforeIndexCacheCheck",
    "unwindTask",
];

pub(crate) struct Setting {
    pub(crate) text: String,
    pub(crate) hits: u64,
    term: Term,
}

pub(crate) static SETTINGS: Mutex<BTreeMap<String, Setting>> = Mutex::new(BTreeMap::new());
/// Wakes the paused threads after a change of [`SETTINGS`].
static CHANGED: Condvar = Condvar::new();
/// Held during a control request, so that its response leaves before the crash that it causes.
pub(crate) static CONTROL: Mutex<()> = Mutex::new(());

/// Sets a point to `panic`, `pause`, `sleep("1s")`, `sleep(100)`, `return("text")` or `off`.
///
/// # Errors
/// For an unknown name or term.
pub fn set(name: &str, text: &str) -> io::Result<()> {
    if !NAMES.contains(&name) {
        return Err(io::Error::other(format!("there is no failure point {name:?}")));
    }
    let term = Term::parse(text).ok_or_else(|| {
        io::Error::other(format!("{text:?} is not panic, pause, sleep(...), return(...) or off"))
    })?;
    SETTINGS.lock().insert(name.to_owned(), Setting { text: text.to_owned(), hits: 0, term });
    CHANGED.notify_all();
    Ok(())
}

pub(crate) fn remove(name: &str) -> Option<Setting> {
    let removed = SETTINGS.lock().remove(name);
    CHANGED.notify_all();
    removed
}

pub(crate) fn set_all(list: &str) -> io::Result<()> {
    let pairs = list.split(';').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))).try_for_each(|(name, text)| set(name, text))
}

/// Whether [`hit`] may block.
pub fn is_set(name: &str) -> bool {
    SETTINGS.lock().contains_key(name)
}

/// Triggers a failpoint. `panic` ends the process at once with exit code 2, as Go's does, without running
/// destructors.
pub fn hit(name: &str) {
    returned(name);
}

/// As [`hit`], for a failpoint that can inject an error: returns the text of the term `return("text")`.
pub fn returned(name: &str) -> Option<String> {
    debug_assert!(NAMES.contains(&name), "{name} is not listed");
    let term = SETTINGS.lock().get_mut(name).map(|setting| {
        setting.hits += 1;
        setting.term.clone()
    });
    match term? {
        Term::Return(text) => return Some(text),
        Term::Sleep(time) => std::thread::sleep(time),
        Term::Pause => CHANGED.wait_while(&mut SETTINGS.lock(), |settings| {
            settings.get(name).is_some_and(|setting| matches!(setting.term, Term::Pause))
        }),
        Term::Panic => {
            let _responded = CONTROL.lock();
            report(format_args!("panic: failpoint panic: {name}"));
            std::process::exit(2);
        }
    }
    None
}

/// What a failure point does.
#[derive(Clone)]
enum Term {
    Panic,
    /// Blocks until the point is removed or set to something else.
    Pause,
    Sleep(Duration),
    Return(String),
}

impl Term {
    /// Reads `panic`, `pause`, `off`, `return("text")`, `sleep("1s")`, or `sleep(100)` in milliseconds.
    fn parse(text: &str) -> Option<Term> {
        if let Some(quoted) = text.strip_prefix("return(\"") {
            return Some(Term::Return(quoted.strip_suffix("\")")?.to_owned()));
        }
        match text {
            "panic" | "panic()" => Some(Term::Panic),
            "pause" => Some(Term::Pause),
            "off" => Some(Term::Sleep(Duration::ZERO)),
            _ => duration(text.strip_prefix("sleep(")?.strip_suffix(')')?).map(Term::Sleep),
        }
    }
}

fn duration(text: &str) -> Option<Duration> {
    let Some(quoted) = text.strip_prefix('"') else { return text.parse().ok().map(Duration::from_millis) };
    Some(oxetcd_gotext::duration::GoDuration::from_bytes(quoted.strip_suffix('"')?.as_bytes()).ok()?.wait())
}

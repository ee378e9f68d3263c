//! Records a run: the store's history, and the holders' own timestamps.

use super::{
    vigil::{Vigil, insist},
    watcher::{Received, revision},
};
use bytes::Bytes;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{PutRequest, WatchCreateRequest},
    mvccpb::{Event, event::EventType},
};
use oxetcd_client::{Client, Error, concurrency};
use oxetcd_testkit::poll;
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// The primitive that the clients contend for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Line {
    Lock,
    Election,
}

impl Line {
    pub(super) fn name(self) -> &'static str {
        match self {
            Line::Lock => "contend/lock",
            Line::Election => "contend/election",
        }
    }

    /// The key into which holders write.
    pub(super) fn record(self) -> &'static str {
        match self {
            Line::Lock => "contend-record/lock",
            Line::Election => "contend-record/election",
        }
    }

    fn contains(self, key: &[u8]) -> bool {
        key.strip_prefix(self.name().as_bytes()).is_some_and(|rest| rest.starts_with(b"/"))
    }
}

const LINES: [Line; 2] = [Line::Lock, Line::Election];
/// The key whose put marks the end of the history.
const END: &str = "contend-record/over";

/// Shared by all who take part.
pub(super) struct Board {
    state: Arc<Mutex<State>>,
    client: Client,
}

#[derive(Default)]
struct State {
    /// Every change below `contend`.
    events: Vec<Event>,
    watches: Vec<Received>,
    watches_ended: bool,
    /// Intervals in which a client was certainly the holder.
    spans: BTreeMap<&'static str, Vec<(Instant, Instant)>>,
    /// The latest holder and its lease.
    holder: Option<(usize, LeaseId)>,
    counts: BTreeMap<String, usize>,
    /// The observed lease expiries of killed holders, and the number still pending.
    vigils: Vec<Vigil>,
    open_vigils: usize,
    /// Violations detected outside the test's own thread.
    violations: Vec<String>,
}

impl Board {
    pub(super) fn new(client: &Client) -> Board {
        Board { state: Arc::default(), client: client.clone() }
    }

    /// Records the store's history, from its beginning.
    pub(super) fn follow(&self) {
        let request = WatchCreateRequest {
            key: "contend".into(),
            range_end: "contene".into(),
            start_revision: 1,
            ..Default::default()
        };
        let mut watch = self.client.watch(request);
        let board = Board { state: self.state.clone(), client: self.client.clone() };
        tokio::spawn(async move {
            while let Some(update) = watch.next().await {
                if let Some(error) = update.error {
                    board.violated(format!("the history cannot be followed: {error}"));
                }
                board.state().events.extend(update.response.events);
            }
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics while holding it")
    }

    /// The value that a holder writes: its fencing token and its key.
    pub(super) fn entry(fence: i64, key: &Bytes) -> Bytes {
        [fence.to_string().as_bytes(), b" ", key].concat().into()
    }

    pub(super) fn count(&self, what: &str) {
        *self.state().counts.entry(what.to_owned()).or_default() += 1;
    }

    /// Counts a turn that ended with an error.
    pub(super) fn failed(&self, error: &concurrency::Error<Error>) {
        self.count(&format!("turns that ended with: {error}"));
    }

    pub(super) fn holds(&self, line: Line, client: usize, lease: LeaseId) {
        self.state().holder = Some((client, lease));
        self.count(&format!("turns of {}", line.name()));
    }

    pub(super) fn held(&self, line: Line, since: Instant, until: Instant) {
        self.state().spans.entry(line.name()).or_default().push((since, until));
    }

    /// The client that was the latest holder.
    pub(super) fn holder(&self) -> Option<usize> {
        self.state().holder.as_ref().map(|(client, _)| *client)
    }

    /// Records a client's death. If the client was the holder, tracks its lease until expiry.
    pub(super) fn died(&self, client: usize) {
        self.count("clients killed");
        let mut state = self.state();
        let Some((_, lease)) = state.holder.take_if(|(holder, _)| *holder == client) else { return };
        state.open_vigils += 1;
        drop(state);
        let client = self.client.clone();
        let shared = self.state.clone();
        tokio::spawn(async move {
            let vigil = Vigil::keep(&client, lease).await;
            let mut state = shared.lock().expect("nobody panics while holding it");
            state.open_vigils -= 1;
            state.violations.extend(vigil.as_ref().and_then(Vigil::violation));
            state.vigils.extend(vigil);
        });
    }

    /// Records a violation.
    pub(super) fn violated(&self, what: String) {
        self.state().violations.push(what);
    }

    pub(super) fn assert_no_violation(&self) {
        let violations = self.state().violations.clone();
        assert!(violations.is_empty(), "{violations:?}\n{self}");
    }

    pub(super) fn watched(&self, received: Option<Received>) {
        self.state().watches.extend(received);
    }

    /// How many watches have received events.
    pub(super) fn watches(&self) -> usize {
        self.state().watches.len()
    }

    pub(super) fn wants_watches(&self) -> bool {
        !self.state().watches_ended
    }

    pub(super) fn end_watches(&self) {
        self.state().watches_ended = true;
    }

    /// How many times a contender became the holder.
    pub(super) fn turns(&self, line: Line) -> usize {
        self.state().counts.get(&format!("turns of {}", line.name())).copied().unwrap_or(0)
    }

    /// Waits until all wait queues are empty, and the leases of all dead holders are gone.
    pub(super) async fn wait_until_empty(&self, end: Instant) {
        loop {
            let mut standing = BTreeMap::new();
            for event in &self.state().events {
                let Some(kv) = event.kv.as_ref().filter(|kv| LINES.iter().any(|line| line.contains(&kv.key)))
                else {
                    continue;
                };
                match event.r#type() {
                    EventType::Put => drop(standing.insert(kv.key.clone(), kv.lease)),
                    EventType::Delete => drop(standing.remove(&kv.key)),
                }
            }
            let open = self.state().open_vigils;
            if standing.is_empty() && open == 0 {
                return;
            }
            self.assert_no_violation();
            assert!(
                Instant::now() < end,
                "these keys outlive their leases, {open} of dead holders: {standing:?}"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Checks the history against the invariants.
    pub(super) async fn judge(&self, client: &Client) {
        let put = PutRequest { key: END.into(), ..PutRequest::default() };
        // Retry, because a planned proxy fault may still be pending.
        let written = tokio::time::timeout(super::PATIENCE, insist(|| client.put(put.clone())));
        written.await.expect("the members are all up");
        let over = |event: &Event| event.kv.as_ref().is_some_and(|kv| kv.key == END);
        let has_ended = poll::until_async(super::PATIENCE, Duration::from_millis(20), async || {
            self.state().events.iter().rev().any(over)
        })
        .await;
        assert!(has_ended, "the history does not end");
        let mut state = self.state();
        assert_eq!(state.violations, Vec::<String>::new());
        judge_watches(&state.events, &state.watches);
        let watches = state.watches.len();
        let events = state.watches.iter().map(|watch| watch.events).sum();
        state.counts.extend([("watches".to_owned(), watches), ("watched events".to_owned(), events)]);
        for line in LINES {
            let writes = judge_line(&state.events, line);
            state.counts.insert(format!("fenced writes of {}", line.name()), writes);
        }
        for (line, spans) in &mut state.spans {
            spans.sort();
            let overlap = spans.windows(2).find(|pair| pair[1].0 < pair[0].1);
            assert_eq!(overlap, None, "two held {line} at the same time");
        }
    }
}

/// Checks that the history has each revision once, and that each watch received a contiguous part of it.
fn judge_watches(history: &[Event], watches: &[Received]) {
    for (events, expected) in history.chunk_by(|a, b| revision(a) == revision(b)).zip(2..) {
        assert_eq!(revision(&events[0]), expected, "the history has a gap");
        let doubled = (1..events.len()).any(|at| events[..at].contains(&events[at]));
        assert!(!doubled, "an event came twice: {events:?}");
    }
    for watch in watches {
        let start = history.partition_point(|event| revision(event) < watch.first_revision);
        let end = history.partition_point(|event| revision(event) <= watch.last_revision);
        assert_eq!(
            Some(watch),
            Received::of(&history[start..end]).as_ref(),
            "a watch differs from the history"
        );
    }
}

/// Checks that each holder's write came from the head of the queue, and that fences never decrease. Returns
/// the number of writes.
fn judge_line(events: &[Event], line: Line) -> usize {
    let mut standing = BTreeMap::new();
    let mut highest = 0;
    let mut writes = 0;
    let mut revision = 0;
    for event in events {
        let kv = event.kv.as_ref().expect("every event is about a key");
        assert!(kv.mod_revision >= revision, "the history itself goes back");
        revision = kv.mod_revision;
        match event.r#type() {
            EventType::Put if line.contains(&kv.key) => {
                // By revision: the first in line comes first.
                standing.insert(kv.create_revision, kv.key.clone());
            }
            EventType::Delete if line.contains(&kv.key) => standing.retain(|_, key| *key != kv.key),
            EventType::Put if kv.key == line.record() => {
                let first =
                    standing.first_key_value().map(|(fence, key)| (*fence, Board::entry(*fence, key)));
                let (fence, entry) = first.expect("nobody stands in line, and somebody writes");
                assert_eq!(kv.value, entry, "at {revision} another one stands first in {}", line.name());
                assert!(fence >= highest, "{fence} comes after {highest}");
                (highest, writes) = (fence, writes + 1);
            }
            _ => {}
        }
    }
    writes
}

impl fmt::Display for Board {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state();
        for (what, count) in &state.counts {
            writeln!(f, "{count:6} {what}")?;
        }
        let after_gift = state.vigils.iter().map(Vigil::stayed_after_gift).max().unwrap_or_default();
        writeln!(
            f,
            "{:6} leases outlived their holders, by {after_gift:.2?} at the most",
            state.vigils.len()
        )?;
        writeln!(f, "       after the holder's death or the last leader's election.")?;
        match state.vigils.iter().max_by_key(|vigil| vigil.stayed()) {
            Some(longest) => write!(f, "       The last to go: {longest}"),
            None => Ok(()),
        }
    }
}

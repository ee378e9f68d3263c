//! Look-ups that outlive their callers, and the last good answer to each.
//!
//! Every call asks the resolver, so a changed record is seen at once. Concurrent calls share one query. It
//! runs on a detached thread, so neither a caller's timeout ends it nor a runtime's shutdown waits for it.

use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// How long a query may take before the last good answer is used.
const STALE_AFTER: Duration = Duration::from_millis(100);
/// Beyond this many names, the least recently queried one is forgotten.
const NAMES_MAX: usize = 4096;

/// A failed query.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    pub(crate) message: String,
    /// Whether the lookup failed without saying whether the name exists.
    pub(crate) is_temporary: bool,
}

impl Failure {
    pub(crate) fn temporary(cause: impl ToString) -> Self {
        Failure { message: cause.to_string(), is_temporary: true }
    }
}

type Outcome<V> = watch::Receiver<Option<Result<V, Failure>>>;

/// The queries of one kind; see [the module](self).
pub(crate) struct Cache<K, V>(Mutex<BTreeMap<K, Entry<V>>>);

struct Entry<V> {
    last_good: Option<V>,
    /// Whether the last finished query took longer than [`STALE_AFTER`].
    was_slow: bool,
    started: Instant,
    pending: Option<Outcome<V>>,
}

/// A query in progress.
pub(crate) struct Query<V> {
    outcome: Outcome<V>,
    last_good: Option<V>,
    /// How long to wait before using `last_good`.
    wait: Duration,
}

impl<K: Ord + Clone + Send, V: Clone + Send + Sync> Cache<K, V> {
    pub(crate) const fn new() -> Self {
        Cache(Mutex::new(BTreeMap::new()))
    }

    /// Joins the query for `key`, or starts one that calls `resolve`.
    pub(crate) fn query(
        &'static self,
        key: K,
        resolve: impl FnOnce(&K) -> Result<V, Failure> + Send + 'static,
    ) -> io::Result<Query<V>> {
        let mut entries = self.lock();
        let started = Instant::now();
        if entries.len() > NAMES_MAX {
            let oldest = entries.values().map(|entry| entry.started).min();
            entries.retain(|_, entry| Some(entry.started) != oldest);
        }
        let entry = entries.entry(key.clone()).or_insert(Entry {
            last_good: None,
            was_slow: false,
            started,
            pending: None,
        });
        let outcome = match &entry.pending {
            Some(outcome) => outcome.clone(),
            None => {
                let (sender, outcome) = watch::channel(None);
                let run = move || sender.send_replace(Some(self.finish(&key, resolve(&key))));
                std::thread::Builder::new().name("dns".to_owned()).spawn(run)?;
                entry.started = started;
                entry.pending.insert(outcome).clone()
            }
        };
        let wait =
            if entry.was_slow { Duration::ZERO } else { STALE_AFTER.saturating_sub(entry.started.elapsed()) };
        Ok(Query { outcome, last_good: entry.last_good.clone(), wait })
    }

    fn finish(&self, key: &K, outcome: Result<V, Failure>) -> Result<V, Failure> {
        let mut entries = self.lock();
        let Some(entry) = entries.get_mut(key) else { return outcome };
        let outcome =
            outcome.or_else(|failure| entry.last_good.take().filter(|_| failure.is_temporary).ok_or(failure));
        entry.last_good = outcome.clone().ok();
        (entry.pending, entry.was_slow) = (None, entry.started.elapsed() > STALE_AFTER);
        outcome
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, Entry<V>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<V: Clone> Query<V> {
    /// A query that needs no resolver.
    pub(crate) fn answered(answer: V) -> Self {
        Query { outcome: watch::channel(Some(Ok(answer))).1, last_good: None, wait: Duration::ZERO }
    }

    /// The resolver's answer if it comes promptly, or else the last good one. Without that, it waits.
    pub(crate) async fn answer(&mut self) -> io::Result<V> {
        match self.last_good.take() {
            Some(last_good) => {
                tokio::time::timeout(self.wait, self.finished()).await.unwrap_or(Ok(last_good))
            }
            None => self.finished().await,
        }
    }

    /// Waits for the resolver.
    pub(crate) async fn finished(&mut self) -> io::Result<V> {
        let outcome = self.outcome.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        outcome.unwrap_or_else(|| Err(Failure::temporary("the look-up panicked"))).map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    static CACHE: Cache<&str, u8> = Cache::new();

    /// Starts a query whose resolver blocks until the returned sender supplies its result.
    fn held(name: &'static str) -> (Query<u8>, mpsc::Sender<Result<u8, Failure>>) {
        let (sender, answers) = mpsc::channel();
        let resolve = move |_: &_| answers.recv().map_err(Failure::temporary)?;
        (CACHE.query(name, resolve).expect("a thread"), sender)
    }

    async fn settle(name: &'static str, outcome: Result<u8, Failure>) -> Option<u8> {
        CACHE.query(name, |_| outcome).expect("a thread").finished().await.ok()
    }

    #[tokio::test]
    async fn a_query_outlives_its_caller_and_is_shared() {
        let (first, resolver) = held("shared");
        drop(first);
        let (mut second, unused) = held("shared");
        assert!(unused.send(Ok(2)).is_err(), "a second query was started");
        resolver.send(Ok(1)).expect("the first query goes on");
        assert_eq!(second.answer().await.ok(), Some(1));
    }

    #[tokio::test]
    async fn stale_answer_is_served_during_temporary_failures() {
        assert_eq!(settle("stale", Ok(1)).await, Some(1));
        let (mut query, resolver) = held("stale");
        assert_eq!(query.answer().await.ok(), Some(1));
        resolver.send(Ok(2)).expect("the query goes on");
        assert_eq!(query.finished().await.ok(), Some(2));
        assert_eq!(settle("stale", Err(Failure::temporary("timeout"))).await, Some(2));
        let gone = Failure { message: "no such host".to_owned(), is_temporary: false };
        assert_eq!(settle("stale", Err(gone)).await, None);
        assert_eq!(settle("stale", Err(Failure::temporary("timeout"))).await, None);
    }
}

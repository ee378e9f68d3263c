//! Automatic compaction.

use crate::{Error, Result, meta, reserve, shared::Shared, wait::wait};
use oxetcd_storage::{Batch, Table};
use oxetcd_watch::History;
use std::time::{Duration, Instant, SystemTime};

/// History may exceed its limit by `1 / PARTS` before it is compacted, because each compaction reads all older records.
const PARTS: u64 = 10;
/// Bounds of the pause between two checks. Within them, compacting takes a tenth of the time.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// How much history a database keeps at least. The rest is compacted at the open and then in the background, in steps of
/// a tenth of the limit. The current value of a key always stays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retention {
    /// Everything, until [`Db::compact`](crate::Db::compact) removes it.
    #[default]
    All,
    /// So many revisions before the current one.
    Revisions(u64),
    /// Every revision that was current within this time. Ages go by the system's clock, and continue across runs; older
    /// history counts from the first open with this option.
    Age(Duration),
}

impl Retention {
    /// The compaction thread.
    pub(crate) fn run(self, shared: &Shared) -> Result<()> {
        let mut pause = PAUSE_MIN;
        while wait(shared.committed.stopped(), Some(Instant::now() + pause)).is_none() {
            let began = Instant::now();
            self.enforce(shared)?;
            pause = (began.elapsed() * 9).clamp(PAUSE_MIN, PAUSE_MAX);
        }
        Ok(())
    }

    /// Compacts if that is due, or was interrupted.
    pub(crate) fn enforce(self, shared: &Shared) -> Result<()> {
        let (oldest_kept, slack) = match self {
            Retention::All => return Ok(()),
            Retention::Revisions(count) => (shared.revision().saturating_sub_unsigned(count), count / PARTS),
            Retention::Age(age) => (revision_at_age(shared, age)?.unwrap_or(0), 0),
        };
        let compacted = shared.committed.compacted_revision().max(1);
        let is_due =
            oldest_kept > compacted.saturating_add_unsigned(slack) || shared.compacting.lock().is_some();
        // The empty commit is a probe: without any space, a compaction would stop a database that can still be read.
        if !is_due || !commit_unless_full(shared, &mut Batch::new())? {
            return Ok(());
        }
        match shared.compact(oldest_kept) {
            Err(Error::Compacted) => Ok(()),
            outcome => outcome,
        }
    }
}

fn commit_unless_full(shared: &Shared, batch: &mut Batch) -> Result<bool> {
    let batch = reserve::admit(batch);
    shared.queue.write_alone(|write| Ok(meta::commit_unless_full(&**write.store.buffer().engine(), batch)?))
}

/// The newest revision that is known to have existed `age` ago. Stores a sample of the current one if that is due.
fn revision_at_age(shared: &Shared, age: Duration) -> Result<Option<i64>> {
    let stored =
        shared.committed.with(|store| Ok(store.buffer().get(Table::Meta, meta::REVISION_TIMES)?))?;
    let mut samples = meta::decode(&stored.unwrap_or_default());
    // Read before the clock, so that a sample never makes its revision older than it is.
    let revision = shared.revision();
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let [now_ms, age_ms] = [now, age].map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    // Samples from before the clock was set back would hold up new ones.
    samples.retain(|(sampled, at_ms)| *at_ms <= now_ms && *sampled <= revision);
    let newest_aged = samples.iter().rposition(|(_, at_ms)| now_ms - at_ms > age_ms);
    if samples.last().is_none_or(|(sampled, at_ms)| *sampled < revision && now_ms - at_ms >= age_ms / PARTS) {
        samples.push((revision, now_ms));
        let record = meta::encode(&samples[newest_aged.unwrap_or(0)..]);
        commit_unless_full(shared, Batch::new().put(Table::Meta, meta::REVISION_TIMES, record))?;
    }
    Ok(newest_aged.map(|at| samples[at].0))
}

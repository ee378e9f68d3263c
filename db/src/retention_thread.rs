//! Enforces the retention at the open, and while there are few writes. Busy writers do the work themselves,
//! as [`compactor`](crate::compactor) describes.

use crate::{Error, Result, Retention, meta, reserve, retention::PARTS, shared::Shared, wait::wait};
use oxetcd_storage::{Batch, Table};
use oxetcd_watch::History;
use std::time::{Duration, Instant, SystemTime};

/// Bounds of the pause between two checks. Within them, compacting takes a tenth of the time.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The compaction thread.
pub(crate) fn run(retention: Retention, shared: &Shared) -> Result<()> {
    let pause_max = match retention {
        // Only this thread samples the clock, so a longer pause would lengthen the history.
        Retention::Age(age) => (age / PARTS as u32).clamp(PAUSE_MIN, PAUSE_MAX),
        Retention::All | Retention::Revisions(_) => PAUSE_MAX,
    };
    let mut pause = PAUSE_MIN;
    while wait(shared.committed.stopped(), Some(Instant::now() + pause)).is_none() {
        let began = Instant::now();
        enforce(retention, shared)?;
        pause = (began.elapsed() * 9).clamp(PAUSE_MIN, pause_max);
    }
    Ok(())
}

/// Compacts if that is due, or a compaction is unfinished.
pub(crate) fn enforce(retention: Retention, shared: &Shared) -> Result<()> {
    if !shared.access.is_active() {
        return Ok(());
    }
    let compacted = shared.committed.compacted_revision();
    let due = match retention {
        Retention::All | Retention::Revisions(_) => retention.due_by_count(shared.revision(), compacted),
        Retention::Age(age) => revision_at_age(shared, age)?.filter(|aged| *aged > compacted.max(1)),
    };
    let is_due = due.is_some() || !shared.queue.write_alone(|write| Ok(write.compactor.is_idle()))?;
    // The empty commit is a probe: without any space, a compaction would stop a database that can still be
    // read.
    if !is_due || !commit_unless_full(shared, &mut Batch::new())? {
        return Ok(());
    }
    match shared.compact(due.unwrap_or(compacted)) {
        Err(Error::Compacted) => Ok(()),
        outcome => outcome,
    }
}

fn commit_unless_full(shared: &Shared, batch: &mut Batch) -> Result<bool> {
    let batch = reserve::admit(batch);
    shared.queue.write_alone(|write| Ok(meta::commit_unless_full(&**write.store.buffer().engine(), batch)?))
}

/// The newest revision that is known to have existed `age` ago. Stores a sample of the current one if that is
/// due.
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

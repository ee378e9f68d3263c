//! Whether a stream can be ended without harm, so that its client resumes the watchers on another stream.
//!
//! etcd's Go client resumes a watcher after its last event or progress notification. Without either it
//! resumes at the start revision, and without that *at* the revision of its creation, whose events the
//! watcher was not meant to get.

use crate::{
    History, HistoryError, ReadLimit, ReplyBody, Stream, WatchReply,
    watcher::{ResumePoint, Status, WatchOptions, Watcher},
};
use bytes::Bytes;
use oxetcd_api::KeyRange;

/// What would become of a stream's watchers if their client resumed them now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resumption {
    /// Each watcher would continue exactly where it is.
    Safe,
    /// The outcome depends on the history: call [`Stream::check_creations`].
    Unchecked,
    /// A watcher is still catching up, or would end as compacted, or would get an event from before its
    /// creation.
    Unsafe,
}

impl Watcher {
    /// Whether the watcher gets a progress notification before its stream ends.
    ///
    /// The watcher must have asked for notifications, because other programs expect an event in each
    /// response. The notification must also move its resume point: older clients resume *at* a notification's
    /// revision, and could get an event of that revision twice.
    fn gets_final_progress(&self, current: i64) -> bool {
        self.options.progress && self.is_current(current) && self.resume.revision <= current
    }

    fn resumption(&self, current: i64, compacted: i64) -> Resumption {
        if self.gets_final_progress(current) {
            return Resumption::Safe;
        }
        if !matches!(self.status, Status::Synced(_)) || self.resume.revision < compacted {
            return Resumption::Unsafe;
        }
        match self.resume.repeats_event {
            Some(false) => Resumption::Safe,
            Some(true) => Resumption::Unsafe,
            None => Resumption::Unchecked,
        }
    }
}

impl Stream {
    /// The worst outcome among the stream's watchers, if [`Stream::prepare_resumption`] precedes its end.
    #[doc(hidden)]
    pub fn resumption(&self) -> Resumption {
        self.hub.locked(|state| {
            state.update_resume_points(self.key);
            let compacted = self.history().compacted_revision();
            let keys = state.streams[self.key].watchers.values();
            let outcomes = keys.map(|key| state.watchers[*key].resumption(state.current, compacted));
            outcomes.max().unwrap_or(Resumption::Safe)
        })
    }

    /// Reads the revisions at which the [unchecked](Resumption::Unchecked) watchers were created. It may read
    /// from disk. A watcher whose revision cannot be read stays unchecked.
    #[doc(hidden)]
    pub fn check_creations(&self) {
        let mut unchecked: Vec<Creation> = self.hub.locked(|state| {
            state.update_resume_points(self.key);
            let watchers = state.streams[self.key].watchers.values().map(|key| &state.watchers[*key]);
            watchers.filter(|watcher| watcher.resume.repeats_event.is_none()).map(Creation::of).collect()
        });
        unchecked.sort_by_key(|creation| creation.resume.revision);
        for group in unchecked.chunk_by(|a, b| a.resume == b.resume) {
            let Ok(has_events) = has_events(self.history(), group) else { continue };
            self.hub.locked(|state| {
                for (creation, has_event) in group.iter().zip(has_events) {
                    // During the read, the watcher may have advanced, or another may have taken its id.
                    let key = state.streams[self.key].watchers.get(&creation.id);
                    let watcher = key.map(|key| &mut state.watchers[*key]);
                    if let Some(watcher) = watcher.filter(|watcher| Creation::of(watcher) == *creation) {
                        watcher.resume.repeats_event = Some(has_event);
                    }
                }
            });
        }
    }

    /// Sends a last progress notification to the watchers that have asked for notifications, before the
    /// stream is ended.
    #[doc(hidden)]
    pub fn prepare_resumption(&self) {
        self.hub.locked(|state| {
            state.update_resume_points(self.key);
            for (id, key) in &state.streams[self.key].watchers {
                let watcher = &mut state.watchers[*key];
                if watcher.gets_final_progress(state.current) {
                    watcher.sink.send_control(WatchReply::new(*id, state.current, ReplyBody::Progress));
                    watcher.resume.advance_past(state.current);
                }
            }
        });
    }
}

/// A watcher that would resume at the revision of its creation.
#[derive(PartialEq)]
struct Creation {
    id: i64,
    options: WatchOptions,
    resume: ResumePoint,
}

impl Creation {
    fn of(watcher: &Watcher) -> Self {
        Creation { id: watcher.id, options: watcher.options.clone(), resume: watcher.resume }
    }
}

/// Reads the revision at which all watchers of `group` were created, and returns for each watcher whether
/// that revision has an event for it.
fn has_events(history: &dyn History, group: &[Creation]) -> Result<Vec<bool>, HistoryError> {
    let revision = group[0].resume.revision;
    let mut found = vec![false; group.len()];
    // All keys, so that the limit ends the read after this one revision.
    let all = KeyRange::From(Bytes::from_static(&[0]));
    let limit = ReadLimit { revisions: 1, size_bytes: usize::MAX };
    history.events(&all, revision, revision, limit, &mut |event| {
        for (Creation { options, .. }, found) in group.iter().zip(&mut found) {
            *found |= options.range.contains(&event.key) && options.filter.passes(&event);
        }
    })?;
    Ok(found)
}

//! Steps: groups of writes that reach the engine in one commit.
//!
//! A step writes straight into the buffer's open layer, and holds the lock that a commit needs in order to
//! seal that layer. So a step is atomic across a crash, but it is not a transaction: other threads see its
//! writes at once, and it cannot be rolled back. A step that cannot finish instead makes all later commits
//! fail. The member then stops, and applies the same log entries again at startup.

use super::Buffer;
use crate::{Error, Result, Table, remote::Retrying};
use bytes::Bytes;
use parking_lot::ReentrantMutexGuard;

impl Buffer {
    /// Begins a step, whose writes reach the engine in one commit. Steps are serialised and a commit can only
    /// start between two of them, so keep them short.
    ///
    /// # Panics
    /// When this thread has an open step already.
    pub fn begin(&self) -> Step<'_> {
        assert!(!self.step.is_owned_by_current_thread(), "steps do not nest: drop the open step first");
        Step { buffer: self, _lock: self.step.lock(), _retrying: Retrying::begin() }
    }

    /// Checks that this thread has no open step, before an operation that waits for the open step to end.
    /// `work` names that operation in the error.
    ///
    /// # Errors
    /// When the calling thread holds that step, and so would deadlock. The buffer stays usable.
    #[doc(hidden)]
    pub fn check_outside_step(&self, work: &str) -> Result<()> {
        if self.step.is_owned_by_current_thread() {
            let message = format!("{work} cannot run inside an open step: drop the step first");
            return Err(Error::Engine { engine: "write buffer", message });
        }
        Ok(())
    }
}

/// One atomic group of writes; see [`Buffer::begin`]. Its writes are readable at once, also by others.
///
/// Dropping a step ends it, and its writes go into the next commit. That includes an early return with `?`,
/// so a caller that leaves a change half written must call `fail` first.
pub struct Step<'a> {
    buffer: &'a Buffer,
    /// Keeps commits from sealing the open layer, and other steps from starting.
    _lock: ReentrantMutexGuard<'a, ()>,
    /// Makes this thread's reads of a remote engine wait through an outage. A log entry must not fail on one
    /// member while it succeeds on the others.
    _retrying: Retrying,
}

impl std::fmt::Debug for Step<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Step").finish_non_exhaustive()
    }
}

impl Step<'_> {
    /// The buffer that this step writes to, for reading.
    pub fn buffer(&self) -> &Buffer {
        self.buffer
    }

    /// Aborts this step: neither its writes nor any later ones reach the engine, and commits fail with
    /// `cause`. A step dropped during a panic is aborted automatically.
    pub fn fail(&self, cause: impl std::fmt::Display) {
        // Only the first cause is kept, because later failures are likely to follow from it.
        let _ = self
            .buffer
            .failure
            .set(format!("a partly applied change was aborted and is not stored: {cause}"));
    }

    /// Sets `key` to `value`.
    pub fn put(&self, table: Table, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.buffer.layers.write().open.write(table, key.into(), Some(value.into()));
    }

    /// Deletes `key`.
    pub fn delete(&self, table: Table, key: impl Into<Bytes>) {
        self.buffer.layers.write().open.write(table, key.into(), None);
    }
}

impl Drop for Step<'_> {
    fn drop(&mut self) {
        // This runs before the fields are dropped, so the failure is recorded while the lock is still held.
        if std::thread::panicking() {
            self.fail("a panic");
        }
    }
}

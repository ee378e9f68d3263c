//! Makes a startup's replacement of the engine's directory atomic.
//!
//! Engines other than bolt keep their files in a directory, called a *generation*. Startup may build a new
//! generation from a database file, and fail afterwards. The next startup would open that generation, since
//! it is the newest. So a failed startup removes the generations that it created, and only a successful
//! startup removes the generation that they replace.

use oxetcd_datadir::EngineDir;
use std::path::{Path, PathBuf};

/// A guard that removes the start's new generations when it is dropped, unless it was committed.
///
/// Drop it after the engine, which has those files open, and before the WAL, whose lock keeps other processes
/// out.
pub(super) struct Rollback {
    home: EngineDir,
    /// The generations that the start found; `None` while another process may own the directory, and after
    /// the commit.
    found: Option<Vec<PathBuf>>,
}

impl Rollback {
    pub(super) fn new(home: &EngineDir) -> Self {
        Rollback { home: home.clone(), found: None }
    }

    /// Arms the guard, which spares the generations in `found`. Call it only once the engine is locked.
    pub(super) fn arm(&mut self, found: Vec<PathBuf>) {
        self.found = Some(found);
    }

    /// Disarms the guard, and removes the generations that `current` has replaced.
    pub(super) fn commit(mut self, current: Option<&Path>) {
        self.found = None;
        let Some(current) = current else { return };
        let generations = self.home.generations().unwrap_or_default();
        for path in generations.iter().filter(|path| current != *path) {
            if let Err(error) = oxetcd_datadir::remove(path) {
                // The next start tries the removal again.
                tracing::warn!(path = %path.display(), %error, "cannot remove the replaced database");
            }
        }
    }
}

impl Drop for Rollback {
    fn drop(&mut self) {
        let Some(found) = &self.found else { return };
        for path in self.home.generations().unwrap_or_default().iter().filter(|path| !found.contains(path)) {
            if let Err(error) = self.home.discard(path) {
                tracing::warn!(%error, "cannot undo the import of a database");
            }
        }
    }
}

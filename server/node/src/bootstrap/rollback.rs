//! Makes a start's change of the engine's directory all or nothing.

use oxetcd_datadir::EngineHome;
use std::path::{Path, PathBuf};

/// Unless it is committed, removes the generations that were created since it was made. Drop it after the engine, and
/// before the WAL.
pub(super) struct Rollback {
    home: EngineHome,
    /// The generations that the start found; `None` while another process may own the directory, and after the commit.
    found: Option<Vec<PathBuf>>,
}

impl Rollback {
    pub(super) fn new(home: &EngineHome) -> Self {
        Rollback { home: home.clone(), found: None }
    }

    /// Call it once the engine is locked.
    pub(super) fn keep(&mut self, found: Vec<PathBuf>) {
        self.found = Some(found);
    }

    /// Removes the generations that `current` has replaced.
    pub(super) fn commit(mut self, current: Option<&Path>) {
        self.found = None;
        let generations = self.home.generations().unwrap_or_default();
        for path in generations.iter().filter(|path| current.is_some_and(|current| current != *path)) {
            if let Err(error) = oxetcd_datadir::remove(path) {
                // It is tried again at the next start.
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

//! Stores and clears the refusals of a running member. [`crate::bootstrap::findings`] reads them at the next start.

use super::Shared;
use crate::{Divergence, bootstrap::findings::stored_divergence};
use oxetcd_datadir::{Finding, Marker};
use std::io;

impl Shared {
    /// Stores `marker`. A failure is only logged, since the member is stopping with a more useful error.
    pub(crate) fn store_marker(&self, marker: Marker) {
        let Some(dir) = &self.snap_dir else { return };
        let path = marker.path(dir.path());
        // A directory that has replaced this member's must not inherit the marker.
        match dir.check().and_then(|()| marker.store(dir.path())) {
            Ok(()) => tracing::warn!(path = %path.display(), "stored this refusal for later starts"),
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "cannot store this refusal; do not start this member again")
            }
        }
    }

    /// Clears `marker`. After a failure the next start repeats its check.
    pub(crate) fn clear_marker(&self, marker: Marker) {
        if let Some(dir) = &self.snap_dir
            && let Err(error) = marker.clear(dir.path())
        {
            tracing::warn!(path = %marker.path(dir.path()).display(), %error, "cannot remove an outdated refusal");
        }
    }

    /// How this member has differed from a majority, unless one has confirmed its data since.
    pub(crate) fn stored_divergence(&self) -> Option<Divergence> {
        stored_divergence(self.snap_dir.as_ref()?.path())
    }

    pub(crate) fn clear_divergence(&self) -> io::Result<()> {
        let Some(dir) = &self.snap_dir else { return Ok(()) };
        Finding::Outvoted.clear(dir.path())?;
        Marker::Disputed.clear(dir.path())?;
        Marker::Diverged.clear(dir.path())
    }
}

//! Stores and clears the refusals of a running member. [`crate::bootstrap::markers`] reads them at the next start.

use super::Shared;
use crate::bootstrap::markers;
use oxetcd_datadir::Finding;
use oxetcd_gate::{Refusal, Subject};
use std::io;

impl Shared {
    /// Stores `refusal`. A failure is only logged, since the member is stopping with a more useful error.
    pub(crate) fn store_refusal(&self, refusal: Refusal, subject: Option<Subject>) {
        let Some(marker) = markers::marker(refusal) else {
            return drop(self.store_finding(Finding::Outvoted));
        };
        let Some(dir) = &self.snap_dir else { return };
        let (path, note) =
            (marker.path(dir.path()), subject.map(|subject| subject.to_string()).unwrap_or_default());
        // A directory that has replaced this member's must not inherit the marker.
        match dir.check().and_then(|()| marker.store_noting(dir.path(), &note)) {
            Ok(()) => tracing::warn!(path = %path.display(), "stored this refusal for later starts"),
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "cannot store this refusal; do not start this member again")
            }
        }
    }

    pub(crate) fn clear_refusal(&self, refusal: Refusal) -> io::Result<()> {
        self.snap_dir.as_ref().map_or(Ok(()), |dir| markers::clear(refusal, dir.path()))
    }

    /// See [`oxetcd_gate::Gate::tells_hash`].
    pub(crate) fn tells_hash(&self, is_for_gate: bool) -> bool {
        self.gate.as_ref().is_none_or(|gate| gate.core.tells_hash(is_for_gate))
    }
}

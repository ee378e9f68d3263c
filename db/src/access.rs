//! Whether the database may write to its engine.

use crate::{Error, Result};
use oxetcd_storage::Engine;
use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

/// An *active* database writes by itself: it expires leases, enforces its retention, and stores the leases'
/// times when it closes. A database on a backup becomes active with its user's first write, because any
/// commit destroys the backup's checksum. A database on a read-only engine never becomes active.
pub(crate) struct Access {
    is_read_only: bool,
    active_since: OnceLock<Instant>,
    open_since: OnceLock<Instant>,
}

impl Access {
    /// A database that is not active yet.
    pub(crate) fn new(engine: &dyn Engine) -> Self {
        Access {
            is_read_only: engine.is_read_only(),
            active_since: OnceLock::new(),
            open_since: OnceLock::new(),
        }
    }

    pub(crate) fn check_writable(&self) -> Result<()> {
        if self.is_read_only { Err(Error::ReadOnly) } else { Ok(()) }
    }

    pub(crate) fn activate(&self) {
        self.active_since.get_or_init(Instant::now);
    }

    pub(crate) fn is_active(&self) -> bool {
        self.active_since.get().is_some()
    }

    /// Records that the program gets its handle. Until then it cannot renew a lease.
    pub(crate) fn finish_open(&self) {
        self.open_since.get_or_init(Instant::now);
    }

    /// How long the database has been both open and active, which is the time by which leases age.
    pub(crate) fn active_time(&self) -> Duration {
        let since = self.active_since.get().zip(self.open_since.get());
        since.map(|(active, open)| active.max(open).elapsed()).unwrap_or_default()
    }
}

//! Limits the resident memory of the map.
//!
//! Every mapped page that is touched counts towards this process's RSS, although it belongs to the page
//! cache. Commits touch each page that they change, and the kernel maps its neighbours too, so the process
//! would eventually appear as large as its file. Therefore the RSS of mapped files is checked every few
//! megabytes, and the map's pages are released when it exceeds the limit. They stay in the page cache;
//! touching one again costs a minor fault.

use crate::os::{self, MapRange};
use parking_lot::Mutex;
use std::{
    fs::File,
    sync::atomic::{AtomicUsize, Ordering},
};

/// Approximate bytes touched between two checks.
const CHECK_BYTES: usize = 8 << 20;

/// Tracks the resident size of one map.
pub(crate) struct Resident {
    touched: AtomicUsize,
    state: Mutex<State>,
}

struct State {
    map: Option<MapRange>,
    /// Kept open: checks run during commits, and must work when no descriptor is free.
    statm: Option<File>,
    limit_bytes: usize,
    /// Resident bytes of other mapped files: the program itself, other engines.
    others_bytes: usize,
}

impl Resident {
    /// Limits `map` to about `limit_bytes`.
    pub(crate) fn new(map: Option<MapRange>, limit_bytes: usize) -> Self {
        let state = State { map, statm: File::open(os::STATM).ok(), limit_bytes, others_bytes: 0 };
        Resident { touched: AtomicUsize::new(0), state: Mutex::new(state) }
    }

    /// Records that about `bytes` were touched.
    pub(crate) fn touched(&self, bytes: usize) {
        if self.touched.fetch_add(bytes, Ordering::Relaxed) + bytes < CHECK_BYTES {
            return;
        }
        // If the lock is taken, another thread is already checking.
        if let Some(mut state) = self.state.try_lock() {
            self.touched.store(0, Ordering::Relaxed);
            state.check();
        }
    }

    /// Updates the address after a remap.
    pub(crate) fn moved(&self, map: Option<MapRange>) {
        self.state.lock().map = map;
    }
}

impl State {
    fn check(&mut self) {
        let mapped_bytes = || os::mapped_bytes(self.statm.as_ref()?);
        let (Some(map), Some(mapped)) = (self.map, mapped_bytes()) else { return };
        // The process may have locked its memory since the last check.
        os::unlock(map);
        if mapped > self.others_bytes + self.limit_bytes {
            os::drop_pages(map);
            self.others_bytes = mapped_bytes().unwrap_or(0);
        }
    }
}

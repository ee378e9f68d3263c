//! Limits how many clusters or browsers a test program runs at once.

use rustix::process::{Resource, getrlimit, setrlimit};
use std::{sync::LazyLock, thread};

/// The usual soft limit of 1,024 does not suffice for the relays of many clusters.
const OPEN_FILES: u64 = 65_536;

/// One for each core, and at least two. Clusters mostly wait for timeouts, but more would starve each other
/// into elections.
pub static SLOT_COUNT: LazyLock<usize> = LazyLock::new(|| {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.current.map(|soft| soft.max(OPEN_FILES).min(limit.maximum.unwrap_or(u64::MAX)));
    // If this fails, a test that runs out of files says so.
    let _ = setrlimit(Resource::Nofile, limit);
    thread::available_parallelism().map_or(2, |cores| cores.get().max(2))
});

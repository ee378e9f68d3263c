//! File descriptors: the process's limit, and the share that accepted connections may use.
//!
//! A member with none left for its WAL or database must stop, so connections beyond the share wait. The peer
//! and metrics listeners also have a few of their own, which clients cannot take. While a connection waits,
//! the idlest one of those two listeners is closed: peers and scrapers simply reconnect.

use super::{Listener, activity::Activity};
use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use slab::Slab;
use std::{sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

/// Reserved for the WAL, the database and peer connections, as in etcd.
const RESERVED: u64 = 150;
/// The reserved descriptors that belong to the peer listeners and to the metrics listeners.
const PEER_RESERVE: usize = 40;
const METRICS_RESERVE: usize = 4;
/// A sixteenth of the limit above [`LOW_LIMIT`] is reserved too, for an engine with many files, up to
/// [`MAX_ENGINE_FILES`].
const LOW_LIMIT: u64 = 1024;
const MAX_ENGINE_FILES: u16 = 1024;
/// How long a connection must be silent before it may be evicted: `IDLE_AFTER` without a complete request in
/// progress, `STALLED_AFTER` with one. Raft's streams are never silent for that long.
const IDLE_AFTER: Duration = Duration::from_millis(250);
const STALLED_AFTER: Duration = Duration::from_secs(5);

/// The limit on open files leaves no descriptor for client connections.
#[derive(Debug, thiserror::Error)]
#[error(
    "the limit on open files is {limit}, and {RESERVED} are reserved for uses other than client connections: \
     raise the limit (ulimit -n, or LimitNOFILE in a systemd unit)"
)]
#[non_exhaustive]
pub struct FileLimitError {
    /// The soft `RLIMIT_NOFILE`.
    pub limit: u64,
}

/// Raises the soft limit on open files to the hard limit. Its default is low for the sake of programs that
/// use `select`.
pub fn raise_limit() {
    let limit = getrlimit(Resource::Nofile);
    // On failure the old limit stays, and connections are limited accordingly.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
}

/// The descriptors beyond the fixed reserve that connections leave to the storage engine.
pub fn extra_engine_files() -> u16 {
    engine_share_of(soft_limit())
}

fn soft_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

fn engine_share_of(limit: u64) -> u16 {
    u16::try_from(limit.saturating_sub(LOW_LIMIT) / 16).unwrap_or(u16::MAX).min(MAX_ENGINE_FILES)
}

/// A semaphore with one permit for each file descriptor that client connections may use.
///
/// # Errors
/// When the limit on open files leaves none.
pub fn connection_permits() -> Result<Arc<Semaphore>, FileLimitError> {
    let limit = soft_limit();
    match limit.saturating_sub(RESERVED + u64::from(engine_share_of(limit))) {
        0 => Err(FileLimitError { limit }),
        permits => Ok(Arc::new(Semaphore::new(
            usize::try_from(permits).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS),
        ))),
    }
}

/// Divides the descriptors among a member's listeners.
///
/// # Errors
/// As [`connection_permits`].
pub fn share_descriptors(
    clients: [&mut [Listener]; 2],
    peers: &mut [Listener],
    metrics: &mut [Listener],
) -> Result<(), FileLimitError> {
    let permits = connection_permits()?;
    let evictable = Evictable::default();
    let clients = clients.into_iter().map(|listeners| (listeners, None));
    for (listeners, reserve) in clients.chain([(peers, Some(PEER_RESERVE)), (metrics, Some(METRICS_RESERVE))])
    {
        let reserve = reserve.map(|count| Arc::new(Semaphore::new(count)));
        for listener in listeners {
            listener.permits = Some(permits.clone());
            listener.share = Share { reserve: reserve.clone(), evictable: evictable.clone() };
        }
    }
    Ok(())
}

/// The connections of the listeners that have a reserve.
type Evictable = Arc<Mutex<Slab<Candidate>>>;

struct Candidate {
    activity: Activity,
    /// Where the connection's permit came from.
    pool: Arc<Semaphore>,
    evicted: CancellationToken,
}

/// One listener's access to descriptors beyond the common ones.
#[derive(Default)]
pub(super) struct Share {
    reserve: Option<Arc<Semaphore>>,
    evictable: Evictable,
}

/// Counts a connection against the limit.
pub(super) struct Permit {
    _permit: OwnedSemaphorePermit,
    pub(super) activity: Activity,
    /// Cancelled when the connection must close; `None` if it never has to.
    pub(super) evicted: Option<CancellationToken>,
    entry: Option<(Evictable, usize)>,
}

impl Share {
    /// Waits for a permit of the reserve or of `common`; `None` if that was closed.
    pub(super) async fn acquire(&self, common: &Arc<Semaphore>) -> Option<Permit> {
        let own = self.reserve.as_ref().unwrap_or(common);
        let evict = async {
            loop {
                if own.available_permits() == 0 && common.available_permits() == 0 {
                    self.evict_idlest([own, common]);
                }
                tokio::time::sleep(IDLE_AFTER / 10).await;
            }
        };
        let permit = tokio::select! {
            biased;
            permit = own.clone().acquire_owned() => permit.ok()?,
            permit = common.clone().acquire_owned() => permit.ok()?,
            never = evict => never,
        };
        let evicted = self.reserve.as_ref().map(|_| CancellationToken::new());
        let activity = Activity::new(evicted.is_some());
        let entry = evicted.clone().map(|evicted| {
            let candidate =
                Candidate { activity: activity.clone(), pool: permit.semaphore().clone(), evicted };
            (self.evictable.clone(), self.evictable.lock().insert(candidate))
        });
        Some(Permit { _permit: permit, activity, evicted, entry })
    }

    fn evict_idlest(&self, pools: [&Arc<Semaphore>; 2]) {
        let candidates = self.evictable.lock();
        let idlest = candidates
            .iter()
            .filter(|(_, one)| pools.iter().any(|pool| Arc::ptr_eq(pool, &one.pool)))
            .map(|(_, one)| (one.activity.idleness(), &one.evicted))
            .filter(|((is_idle, silence), _)| *silence >= if *is_idle { IDLE_AFTER } else { STALLED_AFTER })
            .max_by_key(|(idleness, _)| *idleness);
        if let Some((_, evicted)) = idlest {
            evicted.cancel();
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some((evictable, key)) = &self.entry {
            evictable.lock().remove(*key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_the_engine_its_share_of_a_high_limit() {
        assert_eq!([0, 1024, 4096, 17_408, u64::MAX].map(engine_share_of), [0, 0, 192, 1024, 1024]);
        let connections = connection_permits().expect("a usual limit").available_permits() as u64;
        assert!(connections + RESERVED + u64::from(extra_engine_files()) <= soft_limit());
    }
}

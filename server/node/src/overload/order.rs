//! The order in which waiters are served: by priority, but without starvation.

/// One turn in so many goes to the longest waiter, whatever its priority.
pub(super) const FIFO_INTERVAL: u64 = 4;

/// The waiter that gets turn number `turn`: mostly that with the least `key`. `waiters` are in order of arrival.
pub(super) fn pick<T, K: Ord>(
    turn: u64,
    mut waiters: impl Iterator<Item = T>,
    key: impl FnMut(&T) -> K,
) -> Option<T> {
    if turn.is_multiple_of(FIFO_INTERVAL) { waiters.next() } else { waiters.min_by_key(key) }
}

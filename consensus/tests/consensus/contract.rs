//! The exported suite for logs against planted bugs.

use oxetcd_consensus::RestoredLog;
use oxetcd_consensus::driver::{MemoryLog, contract};

fn passes(spoil: fn(&mut RestoredLog)) -> bool {
    let reopen = |mut log: MemoryLog| {
        let mut found = log.crash();
        spoil(&mut found);
        (log, found)
    };
    std::panic::catch_unwind(|| contract::log_store(MemoryLog::default(), reopen)).is_ok()
}

#[test]
fn suite_catches_logs_that_corrupt_edge_cases() {
    assert!(passes(|_| {}));
    assert!(!passes(|log| log.hard_state.vote = Some(log.hard_state.vote() as f64 as u64)));
    assert!(!passes(|log| log.snapshot_index &= 0xffff_ffff));
    assert!(!passes(|log| log.conf_state.learners.clear()));
    assert!(!passes(|log| log.entries.sort_by_key(|entry| entry.index().to_le_bytes())));
    assert!(!passes(|log| log.entries.retain(|entry| !entry.data().is_empty())));
    assert!(!passes(|log| log
        .entries
        .iter_mut()
        .flat_map(|entry| &mut entry.data)
        .for_each(|data| data.truncate(1 << 16))));
}

//! The leader's time is shared between reading for the learner and everything else.

use super::*;

const TICK: Duration = Duration::from_millis(100);

/// Sends 40 entries from a disk that reads an entry in `read_time`, with rounds only when the replica asks
/// for them. Returns the duration of the longest round, and of the whole.
fn timed_catch_up(read_time: Duration) -> (Duration, Duration) {
    let mut leader = Leader::with_lagging_learner();
    leader.input(Input::Unreachable(LEARNER));
    // The window now takes all evicted entries, so only time limits a round.
    leader.replica = leader.replica.with_log_limit(64 * MIB);
    leader.heartbeat();
    leader.read_time = read_time;
    let began = leader.now;
    // The probes find the learner's index. No acknowledgement follows them.
    while leader.bytes_on_link() == 0 {
        assert!(!leader.link.is_empty());
        assert_eq!(leader.deliver(), 0);
    }
    while leader.bytes_on_link() < 40 * ENTRY_BYTES {
        assert!(leader.now < began + 1000 * TICK, "sent only {} bytes", leader.bytes_on_link());
        leader.now = leader.now.max(leader.replica.deadline());
        leader.work().unwrap();
    }
    (leader.longest_round, leader.now - began)
}

#[test]
fn reads_from_a_slow_disk_delay_no_heartbeat_and_take_half_of_the_time() {
    let read_time = Duration::from_millis(40);
    let (longest_round, whole) = timed_catch_up(read_time);
    assert!(longest_round < TICK, "{longest_round:?}");
    assert!((75 * read_time..=80 * read_time).contains(&whole), "{whole:?}");
}

#[test]
fn reads_from_a_fast_disk_fill_the_window_in_one_round() {
    let (longest_round, whole) = timed_catch_up(Duration::from_micros(100));
    assert_eq!(longest_round, whole);
}

#[test]
fn a_stalled_read_pauses_the_catch_up_for_a_second_at_most() {
    let mut leader = Leader::with_lagging_learner();
    leader.read_time = Duration::from_secs(20);
    while leader.bytes_on_link() == 0 {
        leader.heartbeat();
        assert_eq!(leader.deliver(), 0);
    }
    assert_eq!(leader.bytes_on_link(), ENTRY_BYTES);
    leader.deliver();
    assert_eq!(leader.bytes_on_link(), 0, "an acknowledgement has ended the pause");
    leader.now += Duration::from_secs(1);
    leader.work().unwrap();
    assert_eq!(leader.bytes_on_link(), ENTRY_BYTES);
}

/// Read-ahead would occupy the disk during the pauses. Proves nothing if the temporary directory is in
/// memory.
#[cfg(target_os = "linux")]
#[test]
fn the_kernel_reads_no_more_than_the_leader_asks_for() {
    let fetched_bytes = || -> usize {
        let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap_or_default();
        let count = counters.lines().find_map(|line| line.strip_prefix("read_bytes: "));
        count.map_or(0, |count| count.parse().unwrap())
    };
    let disk = oxetcd_consensus::disk::OsDisk;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("segment");
    let mut writer = disk.open(&path, Open::Create).unwrap();
    writer.write_at(&payload(4 * MIB, 1), 0).unwrap();
    let cold_read = |_| {
        writer.settle().unwrap();
        let before = fetched_bytes();
        for offset in (MIB as u64..2 * MIB as u64).step_by(ENTRY_BYTES) {
            disk.open(&path, Open::Read).unwrap().read_at(&mut vec![0; ENTRY_BYTES], offset).unwrap();
        }
        fetched_bytes() - before
    };
    // One attempt may also fetch metadata, or this program's code.
    let least = (0..3).map(cold_read).min().unwrap();
    assert!(least <= MIB, "{least}");
}

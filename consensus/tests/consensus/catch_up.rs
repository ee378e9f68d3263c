//! A leader whose log is on disk, and a scripted learner that lags.

mod full_disk;
mod slow_disk;

use std::{sync::Arc, time::Duration};

use oxetcd_consensus::disk::{MemDisk, Open};
use oxetcd_consensus::raftpb::{ConfState, Message, MessageType, Snapshot, SnapshotMetadata};
use oxetcd_consensus::replica::{Host, Input, ReplicaConfig, ReplicaError, Start, Work};
use oxetcd_consensus::{Disk, Node, NodeConfig, Replica, RestoredLog, Wal};

use crate::wal::support::*;

const MIB: usize = 1 << 20;
const ENTRY_BYTES: usize = MIB / 4;
const MEMORY_BYTES: usize = 2 * MIB;
const LEARNER: u64 = 2;

struct Applied(u64);

impl Host<()> for Applied {
    fn applied(&self) -> u64 {
        self.0
    }
    fn is_awaited(&self, _: u64) -> bool {
        true
    }
    fn is_abandoned(&self, _: &()) -> bool {
        false
    }
    fn is_connected(&self, _: u64) -> bool {
        true
    }
    fn is_removed(&self) -> bool {
        false
    }

    fn declares_failover(&self, _peer: u64) -> bool {
        false
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.is_awaited(id)
    }

    fn mark_sent(&self, _ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        Vec::new()
    }

    fn mark_unsent(&self, _id: u64) {}

    fn repeats_appended(&self) -> bool {
        false
    }
}

fn members() -> ConfState {
    ConfState { voters: vec![1], learners: vec![LEARNER], ..ConfState::default() }
}

struct Leader {
    disk: MemDisk,
    wal: Wal,
    replica: Replica<()>,
    applied: Applied,
    now: Duration,
    /// The appends and snapshots that the learner has not received yet.
    link: Vec<Message>,
    /// The most data that was queued for the state machine without a wait for it.
    most_queued_bytes: usize,
    learner_index: u64,
    /// The time that passes for each entry that is sent.
    read_time: Duration,
    longest_round: Duration,
}

impl Leader {
    fn new() -> Leader {
        let disk = MemDisk::new();
        create(&disk, MIB as u64).close().unwrap();
        let mut leader = Leader::open(disk);
        leader.work().unwrap();
        leader
    }

    /// With an empty state machine.
    fn open(disk: MemDisk) -> Leader {
        let options = oxetcd_consensus::WalOptions { keeps_entries_on_disk: true, ..options(MIB as u64) };
        let (wal, replay) = Wal::open_newest(Arc::new(disk.clone()), &dir(), options).unwrap();
        let entries = wal.entries();
        let log = RestoredLog { conf_state: members(), ..replay.into() };
        let config = ReplicaConfig {
            tick: Duration::from_millis(100),
            start: Start::Bootstrap,
            early_election: None,
            read_timeout: Duration::from_secs(7),
            first_read_id: 0,
            catchup_entries: 2,
        };
        let replica = Replica::new(Node::on_wal(&NodeConfig::new(1), log, entries).unwrap(), config)
            .with_log_limit(MEMORY_BYTES);
        Leader {
            disk,
            wal,
            replica,
            applied: Applied(0),
            now: Duration::ZERO,
            link: Vec::new(),
            most_queued_bytes: 0,
            learner_index: 0,
            read_time: Duration::ZERO,
            longest_round: Duration::ZERO,
        }
    }

    fn work(&mut self) -> Result<(), ReplicaError> {
        let mut queued_bytes = 0;
        let began = self.now;
        while let Some(work) = self.replica.work(self.now, &self.applied)? {
            match work {
                Work::Send(mut messages) => {
                    messages.retain(|message| message.r#type() != MessageType::MsgHeartbeat);
                    let entries: usize = messages.iter().map(|message| message.entries.len()).sum();
                    self.now += self.read_time * entries as u32;
                    self.link.extend(messages);
                }
                Work::Append { entries, hard_state, sync } => {
                    self.wal.append(&entries, hard_state.as_ref(), sync).unwrap()
                }
                Work::Apply(entries) => {
                    assert_eq!(entries[0].index(), self.applied.0 + 1);
                    self.applied.0 += entries.len() as u64;
                    queued_bytes += entries.iter().map(|entry| entry.data().len()).sum::<usize>();
                    self.most_queued_bytes = self.most_queued_bytes.max(queued_bytes);
                }
                Work::AwaitApplied(_) => queued_bytes = 0,
                _ => {}
            }
        }
        self.longest_round = self.longest_round.max(self.now - began);
        assert!(self.replica.node().log_bytes() <= MEMORY_BYTES + ENTRY_BYTES);
        Ok(())
    }

    fn input(&mut self, input: Input<()>) {
        self.replica.input(input, self.now, &self.applied).unwrap();
        self.work().unwrap();
    }

    fn write(&mut self, count: usize) {
        for _ in 0..count {
            self.input(Input::Propose { id: 1, data: payload(ENTRY_BYTES, self.applied.0 + 1), term: None });
            self.input(Input::Applied(self.applied.0));
        }
    }

    /// Writes while the learner answers heartbeats, but gets no appends. Removes all segments that may go.
    fn write_beside_slow_learner(&mut self, count: usize) {
        for _ in 0..count {
            self.heartbeat();
            self.write(1);
            self.wal.release_to(self.applied.0);
            self.wal.purge(1).unwrap();
        }
    }

    fn respond(&mut self, kind: MessageType, message: Message) {
        let term = Some(self.replica.node().term());
        self.input(Input::Step(Box::new(Message {
            r#type: Some(kind.into()),
            from: Some(LEARNER),
            term,
            ..message
        })));
    }

    /// One tick, with the learner's response to its heartbeat.
    fn heartbeat(&mut self) {
        self.now += Duration::from_millis(100);
        if self.replica.node().snapshot_wanted() {
            let term = Some(self.replica.node().term());
            let metadata =
                SnapshotMetadata { conf_state: Some(members()), index: Some(self.applied.0), term };
            self.input(Input::OfferSnapshot(Box::new(Snapshot { data: None, metadata: Some(metadata) })));
        }
        self.respond(MessageType::MsgHeartbeatResp, Message::default());
    }

    /// Delivers the messages in flight. Returns the number of snapshots among them.
    fn deliver(&mut self) -> usize {
        let mut snapshots = 0;
        for message in std::mem::take(&mut self.link) {
            if let Some(metadata) = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref())
            {
                snapshots += 1;
                self.learner_index = metadata.index();
                self.input(Input::SnapshotSent { id: LEARNER, arrived: true });
                self.input(Input::Applied(self.applied.0));
            } else if message.index() > self.learner_index {
                let rejection = Message {
                    index: message.index,
                    reject: Some(true),
                    reject_hint: Some(self.learner_index),
                    ..Message::default()
                };
                self.respond(MessageType::MsgAppResp, rejection);
                continue;
            }
            for entry in &message.entries {
                assert!(entry.index() == 1 || entry.data() == payload(ENTRY_BYTES, entry.index()));
                self.learner_index = self.learner_index.max(entry.index());
            }
            self.respond(
                MessageType::MsgAppResp,
                Message { index: Some(self.learner_index), ..Message::default() },
            );
        }
        snapshots
    }

    /// Lets the learner catch up under continuing writes. Returns the number of snapshots that it needed.
    fn catch_up(&mut self) -> usize {
        let mut snapshots = 0;
        for _ in 0..200 {
            self.write_beside_slow_learner(1);
            snapshots += self.deliver();
            if self.learner_index == self.applied.0 {
                return snapshots;
            }
        }
        panic!("the learner is at {} of {}", self.learner_index, self.applied.0);
    }

    /// A leader whose learner has missed 60 entries on a link that lost them.
    fn with_lagging_learner() -> Leader {
        let mut leader = Leader::new();
        leader.catch_up();
        leader.write_beside_slow_learner(60);
        leader.link.clear();
        leader
    }

    fn bytes_on_link(&self) -> usize {
        self.link.iter().flat_map(|message| &message.entries).map(|entry| entry.data().len()).sum()
    }
}

fn damage_third_segment(disk: &MemDisk) {
    disk.open(&segments(disk)[2], Open::Write).unwrap().write_at(&[0], 5000).unwrap();
}

#[test]
fn a_slow_follower_catches_up_from_the_wal_which_is_then_purged() {
    let mut leader = Leader::with_lagging_learner();
    assert!(segments(&leader.disk).len() >= 15);
    assert_eq!(leader.catch_up(), 0);
    leader.write_beside_slow_learner(1);
    assert!(segments(&leader.disk).len() <= 2);
}

#[test]
fn appends_do_not_pile_up_behind_a_slow_link() {
    let mut leader = Leader::new();
    leader.catch_up();
    // First while the learner falls behind, and then while it is served from disk.
    for _ in 0..3 {
        leader.write_beside_slow_learner(60);
        assert!((1..=2 * MEMORY_BYTES).contains(&leader.bytes_on_link()), "{}", leader.bytes_on_link());
        assert_eq!(leader.deliver(), 0);
    }
    assert_eq!(leader.catch_up(), 0);
}

#[test]
fn one_slow_snapshot_suffices_under_writes() {
    let mut leader = Leader::new();
    leader.write(10);
    leader.link.clear();
    leader.write_beside_slow_learner(60);
    assert_eq!(leader.catch_up(), 1);
}

#[test]
fn a_follower_beyond_the_wal_limit_gets_a_snapshot() {
    let mut leader = Leader::with_lagging_learner();
    leader.replica.set_wal_limit(5 * MIB as u64);
    leader.write_beside_slow_learner(1);
    assert!(segments(&leader.disk).len() <= 7);
    assert_eq!(leader.catch_up(), 1);
}

#[test]
fn nothing_is_kept_for_a_follower_that_has_fallen_silent() {
    let mut leader = Leader::with_lagging_learner();
    leader.now += Duration::from_secs(31);
    leader.write(1);
    assert!(leader.applied.0 - leader.replica.node().first_index() <= 8);
}

#[test]
fn a_snapshot_replaces_applied_entries_that_are_damaged() {
    let mut leader = Leader::with_lagging_learner();
    damage_third_segment(&leader.disk);
    assert_eq!(leader.catch_up(), 1);
}

fn restarted_with_unapplied_entries() -> Leader {
    let mut leader = Leader::new();
    leader.write(60);
    leader.wal.close().unwrap();
    Leader::open(leader.disk)
}

#[test]
fn a_restart_replays_its_log_in_bounded_batches() {
    let mut leader = restarted_with_unapplied_entries();
    leader.work().unwrap();
    // With the empty entries of two terms.
    assert_eq!(leader.applied.0, 62);
    assert!(leader.most_queued_bytes <= MIB);
}

#[test]
fn a_damaged_unapplied_entry_stops_the_member() {
    let mut leader = restarted_with_unapplied_entries();
    leader.wal.release_to(u64::MAX);
    damage_third_segment(&leader.disk);
    let error = leader.work().unwrap_err().to_string();
    assert!(error.contains("cannot read entry") && error.contains("checksum mismatch"), "{error}");
}

//! A new primary honours its predecessor's renewals, even if checkpoints in the log are applied late or
//! never.

use oxetcd_lease::{LeaseBook, LeaseConfig};
use oxetcd_storage::{Buffer, Memory};
use proptest::{collection::vec, prelude::*};
use std::{collections::BTreeMap, sync::Arc};

const CONFIG: LeaseConfig =
    LeaseConfig { min_ttl_s: 2, revokes_per_s: 1_000, retry_ms: 3_000, checkpoint_ms: 5_000 };
/// The TTL of every lease.
const TTL_S: i64 = 20;
const LEASES: i64 = 3;

#[derive(Clone, Debug)]
enum Op {
    Advance(u64),
    Renew(i64),
    /// The primary checkpoints the remaining TTLs.
    Checkpoint,
    /// The primary applies this many log entries.
    Apply(usize),
    /// The primary dies. This many of its unapplied entries reach its successor.
    Die(usize),
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let op = prop_oneof![
        6 => (0_u64..4_000).prop_map(Op::Advance),
        4 => (1..=LEASES).prop_map(Op::Renew),
        4 => Just(Op::Checkpoint),
        4 => (1_usize..3).prop_map(Op::Apply),
        1 => (0_usize..4).prop_map(Op::Die),
    ];
    vec(op, 1..80)
}

/// A checkpoint in the log, and the time of the renewal that waits for it.
#[derive(Clone, Copy, Debug)]
struct Entry {
    id: i64,
    remaining_s: i64,
    renewed_ms: Option<u64>,
}

struct Cluster {
    buffer: Buffer,
    primary: LeaseBook,
    log: Vec<Entry>,
    applied: usize,
    now: u64,
    /// Until when each lease lives at least, as its client was told.
    promised: BTreeMap<i64, u64>,
}

impl Cluster {
    fn new() -> Self {
        let buffer = Buffer::new(Arc::new(Memory::new()));
        let mut primary = LeaseBook::open(&buffer, CONFIG).unwrap();
        primary.promote(1, 0);
        let mut promised = BTreeMap::new();
        for id in 1..=LEASES {
            primary.grant(&buffer.begin(), 1, id, TTL_S).unwrap();
            promised.insert(id, 1 + TTL_S as u64 * 1000);
        }
        Cluster { buffer, primary, log: Vec::new(), applied: 0, now: 1, promised }
    }

    fn run(&mut self, op: &Op) {
        match *op {
            Op::Advance(by) => self.now += by,
            Op::Renew(id) => {
                let Ok(renewal) = self.primary.renew(self.now, id) else { return };
                match renewal.clear_checkpoint {
                    true => self.log.push(Entry { id, remaining_s: 0, renewed_ms: Some(self.now) }),
                    false => self.promise(id, self.now),
                }
            }
            Op::Checkpoint => {
                for due in self.primary.checkpoint_due(self.now, usize::MAX) {
                    self.log.push(Entry { id: due.id, remaining_s: due.remaining_ttl, renewed_ms: None });
                }
            }
            Op::Apply(count) => {
                for _ in 0..count {
                    self.apply();
                }
            }
            Op::Die(survive) => {
                self.log.truncate(self.applied + survive);
                while self.applied < self.log.len() {
                    let Entry { id, remaining_s, .. } = self.log[self.applied];
                    self.primary.apply_checkpoint(&self.buffer.begin(), id, remaining_s);
                    self.applied += 1;
                }
                self.primary.demote();
                self.primary.promote(self.now, 0);
                self.judge();
            }
        }
    }

    fn apply(&mut self) {
        let Some(Entry { id, remaining_s, renewed_ms }) = self.log.get(self.applied).copied() else { return };
        self.primary.apply_checkpoint(&self.buffer.begin(), id, remaining_s);
        self.applied += 1;
        if let Some(renewed_ms) = renewed_ms {
            self.primary.checkpoint_cleared(renewed_ms, id);
            self.promise(id, renewed_ms);
        }
    }

    fn promise(&mut self, id: i64, renewed_ms: u64) {
        let until = self.promised.get_mut(&id).unwrap();
        *until = (*until).max(renewed_ms + TTL_S as u64 * 1000);
    }

    /// No lease has less time left than was promised.
    fn judge(&self) {
        for (id, until) in &self.promised {
            let left_s = self.primary.time_to_live(self.now, *id, false).unwrap().remaining_s as u64;
            let owed_s = until.saturating_sub(self.now) / 1000;
            assert!(left_s >= owed_s, "lease {id} has {left_s} s of {owed_s} at {}", self.now);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn renewal_survives_primary_failover(ops in ops()) {
        let mut cluster = Cluster::new();
        for op in &ops {
            cluster.run(op);
        }
        cluster.run(&Op::Die(0));
    }
}

/// etcd's lessor counts `remaining > 0` as what a renewal grants, unless it writes checkpoints itself.
#[test]
fn checkpoints_do_not_shorten_ttl_under_an_etcd_leader() {
    let buffer = Buffer::new(Arc::new(Memory::new()));
    let mut book = LeaseBook::open(&buffer, CONFIG).unwrap();
    book.promote(0, 0);
    book.grant(&buffer.begin(), 0, 1, 300).unwrap();
    let mut written = book.checkpoint_due(60_000, 10);
    written.extend(book.checkpoint_all(60_000));
    assert_eq!(written.len(), 2);
    assert!(written.iter().all(|checkpoint| checkpoint.remaining_ttl <= 0), "{written:?}");
    // Our book still recovers the remaining TTL from such a checkpoint.
    book.apply_checkpoint(&buffer.begin(), 1, written[0].remaining_ttl);
    book.promote(60_000, 0);
    assert_eq!(book.time_to_live(60_000, 1, false).unwrap().remaining_s, 240);
}

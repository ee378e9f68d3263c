//! The replacement of a voter while another is away, with a leader that dies, a torn write and power cuts.
//! `SIM_SEEDS` sets the number of runs.

use oxetcd_consensus::disk::Fault;
use oxetcd_consensus::{ChangeError, Member, Reply};
use oxetcd_testkit::seeds;

use super::chaos::dice;
use super::cluster::{Change, Cluster, SECOND};

const NEW: u64 = 4;

struct Run {
    cluster: Cluster,
    below: Box<dyn FnMut(u64) -> u64>,
    /// An initial member that is neither absent nor removed.
    staying: u64,
    acknowledged: Vec<u8>,
}

impl Run {
    fn pass(&mut self, steps: u64) {
        for _ in 0..steps {
            self.cluster.step();
        }
    }

    fn seconds(&mut self, seconds: u64) {
        self.pass(seconds * u64::from(SECOND));
    }

    /// Makes a change. The leader that gets it first may die within a few messages, and is then down for a
    /// while.
    fn change(&mut self, change: Change, id: u64) {
        self.seconds(1);
        let leader = self.cluster.leader();
        if (self.below)(2) == 0 {
            let last_index = self.cluster.member(leader).status().last_index;
            change(self.cluster.member(leader), id);
            for _ in 0..SECOND {
                if self.cluster.member(leader).status().last_index == last_index {
                    self.cluster.step();
                }
            }
            let steps = (self.below)(2) * (self.below)(4);
            self.pass(steps);
            self.cluster.up.remove(&leader);
            let seconds = (self.below)(6);
            self.seconds(seconds);
            self.cluster.start(leader);
        }
        let is_pending = |result| {
            matches!(result, Err(ChangeError::TimedOut | ChangeError::Lagging | ChangeError::NoQuorum))
        };
        let result = (0..10)
            .map(|_| self.cluster.change(self.staying, change, id))
            .find(|result| !is_pending(*result));
        assert_eq!(result, Some(Ok(())), "the change of {id}");
    }

    fn write(&mut self, number: u8) {
        let length = 1 + (self.below)(3000) as usize;
        let request = self.cluster.member(NEW).propose(vec![number; length]).unwrap();
        if self.cluster.reply(NEW, request) == Reply::Applied(number) {
            self.acknowledged.push(number);
        }
    }

    /// Starts a member that was away, and cuts one of its first writes short. Returns whether that has
    /// stopped it.
    fn tear_catch_up(&mut self, id: u64) -> bool {
        self.cluster.start(id);
        let skip = (self.below)(2);
        let kept_bytes = (self.below)(8000) as usize;
        self.cluster.disks[&id].fail_after(skip, Fault::ShortWrite(kept_bytes));
        self.seconds(1);
        let has_stopped = !self.cluster.up.contains_key(&id);
        if has_stopped {
            // Opening makes the part that was written durable.
            self.cluster.open(id, Vec::new());
        }
        has_stopped
    }
}

/// Returns whether a write was torn.
fn run(seed: u64) -> bool {
    println!("seed {seed}");
    let mut below = dice(seed);
    let old = 1 + below(3);
    let absent = Some(1 + below(6)).filter(|id| *id < NEW);
    let staying = (1..NEW).find(|id| *id != old && Some(*id) != absent).unwrap();
    let mut run =
        Run { cluster: Cluster::unstarted(3), below: Box::new(below), staying, acknowledged: Vec::new() };
    run.cluster.config.snapshot_entries = 1000;
    run.cluster.config.wal.segment_bytes = 1 << 15;
    // Elections are seeded by the time of a start.
    run.pass(seed % 1000);
    for id in 1..=NEW {
        run.cluster.start(id);
    }
    run.cluster.write_all(1, 1..2);
    run.cluster.up.retain(|id, _| Some(*id) != absent);

    let mut changes: [(Change, u64); 3] =
        [(Member::add_learner, NEW), (Member::promote, NEW), (Member::remove, old)];
    if absent.is_none_or(|id| id == old) && (run.below)(4) > 0 {
        changes.rotate_right(1);
    }
    for (change, id) in changes {
        run.change(change, id);
    }
    for number in 10..16 {
        run.write(number);
    }
    let is_torn = absent.is_some_and(|id| run.tear_catch_up(id));

    // All lose power, and return one by one. The removed member may come first, or never.
    run.cluster.up.clear();
    let mut down = Vec::from_iter((1..=NEW).filter(|id| *id != old || (run.below)(4) > 0));
    if (run.below)(2) == 0 {
        down.sort_by_key(|id| *id == old || Some(*id) == absent);
    }
    while let Some(id) = down.pop() {
        run.cluster.start(id);
        let seconds = (run.below)(6);
        run.seconds(seconds);
    }
    run.seconds(5);
    for id in (1..=NEW).filter(|id| *id != old) {
        let state = run.cluster.read(id).expect("the cluster has recovered");
        assert!(run.acknowledged.iter().all(|number| state.contains(number)), "{id} has {state:?}");
    }
    assert!(!run.acknowledged.is_empty());
    is_torn
}

#[test]
fn replacement_seeds_lose_no_command_and_end_with_a_leader() {
    let torn = seeds::map(seeds::selected(400), run);
    assert!(torn.iter().filter(|is_torn| **is_torn).count() >= torn.len() / 10, "too little has happened");
}

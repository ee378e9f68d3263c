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
    acknowledged: Vec<u8>,
}

impl Run {
    fn pass(&mut self, steps: u64) {
        (0..steps).for_each(|_| self.cluster.step());
    }

    fn seconds(&mut self, seconds: u64) {
        self.pass(seconds * u64::from(SECOND));
    }

    /// Makes a change. The leader that gets it first may die within a few messages, and is then down for a while.
    fn change(&mut self, change: Change, id: u64) {
        let leader = self.cluster.leader();
        if (self.below)(2) == 0 {
            change(self.cluster.member(leader), id);
            let steps = (self.below)(12);
            self.pass(steps);
            self.cluster.up.remove(&leader);
            let seconds = (self.below)(6);
            self.seconds(seconds);
            self.cluster.start(leader);
        }
        // The new member is never removed or stopped meanwhile, but takes requests only once it has joined.
        let at = if self.cluster.member(NEW).membership().contains(NEW) { NEW } else { leader };
        let is_pending = |result| {
            matches!(result, Err(ChangeError::TimedOut | ChangeError::Lagging | ChangeError::NoQuorum))
        };
        let result = (0..10).map(|_| self.cluster.change(at, change, id)).find(|result| !is_pending(*result));
        assert_eq!(result, Some(Ok(())), "the change of {id}");
    }

    fn write(&mut self, number: u8) {
        let length = 1 + (self.below)(3000) as usize;
        let request = self.cluster.member(NEW).propose(vec![number; length]).unwrap();
        if self.cluster.reply(NEW, request) == Reply::Applied(number) {
            self.acknowledged.push(number);
        }
    }

    /// Starts a member that was away, and cuts one of its first writes short. Returns whether that has stopped it.
    fn tear_catch_up(&mut self, id: u64) -> bool {
        self.cluster.start(id);
        let (skip, kept_bytes) = ((self.below)(2), (self.below)(8000) as usize);
        self.cluster.disks[&id].fail_after(skip, Fault::ShortWrite(kept_bytes));
        self.seconds(1);
        !self.cluster.up.contains_key(&id)
    }
}

/// Returns whether a write was torn.
fn run(seed: u64) -> bool {
    println!("seed {seed}");
    let mut run =
        Run { cluster: Cluster::unstarted(3), below: Box::new(dice(seed)), acknowledged: Vec::new() };
    run.cluster.config.snapshot_entries = 1000;
    run.cluster.config.wal.segment_bytes = 1 << 15;
    run.pass(seed % 1000);
    (1..=NEW).for_each(|id| run.cluster.start(id));
    run.cluster.write_all(1, 1..2);
    let old = 1 + (run.below)(3);
    let absent = Some(1 + (run.below)(5)).filter(|id| *id < NEW);
    run.cluster.up.retain(|id, _| Some(*id) != absent);

    run.change(Member::add_learner, NEW);
    run.change(Member::promote, NEW);
    run.change(Member::remove, old);
    (10..16).for_each(|number| run.write(number));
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
    let torn = seeds::map(seeds::selected(200), run);
    assert!(torn.iter().filter(|is_torn| **is_torn).count() >= torn.len() / 5, "too little has happened");
}

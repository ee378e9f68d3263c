//! The random life of a cluster: everything that operators and accidents do to members, in random order and
//! under load.
//!
//! One life has each [`Event`] once. At its end no acknowledged write is missing and all members are equal.
//! `cargo xtask soak life` sets these variables:
//!
//! * `OXETCD_SEED`: seed of the first life. It decides events and programs, but not timing or who leads.
//! * `OXETCD_MINUTES`: lives follow each other for this long, and `etcdctl doctor` runs beside them.
//! * `OXETCD_BESIDE`: servers that share the cluster with ours, one per life, separated as in `PATH`.

use crate::{
    harness::{
        ask,
        cluster::{Cluster, copy_dir, program, require_ours},
        load::Load,
        network::{Fault, Index},
        verdict::ask_until,
    },
    monitoring::doctor::lookout::Lookout,
    recovery::lost_entries::WAY_OUT,
};
use fastrand::Rng;
use oxetcd_testkit::env_number;
use std::{
    env, fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// A cluster of this size serves without any one member.
const MIN_SIZE: usize = 3;
/// Calls that must be answered during and after every event.
const CALLS: u64 = 40;
/// Changes of members wait for healthy connections; a light load keeps the history short.
const THINK: Duration = Duration::from_millis(40);
const SHORT_LOG: &str = "--snapshot-count=50";
/// Members that were away get snapshots. etcd 3.5 lacks this flag.
const SHORT_CATCH_UP: &str = "--snapshot-catchup-entries=10";

#[derive(Clone, Copy, Debug)]
enum Event {
    Added,
    Promoted,
    Removed,
    /// Is down while another member is removed.
    MissesRemoval,
    Wiped,
    Cloned,
    RestoredFromOldCopy,
    Paused,
    CutOff,
    Moved,
    Killed,
    AllKilled,
    ChangesProgram,
}

const EVENTS: [Event; 13] = [
    Event::Added,
    Event::Promoted,
    Event::Removed,
    Event::MissesRemoval,
    Event::Wiped,
    Event::Cloned,
    Event::RestoredFromOldCopy,
    Event::Paused,
    Event::CutOff,
    Event::Moved,
    Event::Killed,
    Event::AllKilled,
    Event::ChangesProgram,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn random_cluster_lifecycle_loses_no_data() {
    if !require_ours() {
        return;
    }
    let end = Instant::now() + Duration::from_secs(60 * env_number::<u64>("OXETCD_MINUTES").unwrap_or(0));
    let beside = env::var_os("OXETCD_BESIDE").unwrap_or_else(|| program().into());
    let beside: Vec<PathBuf> = env::split_paths(&beside).collect();
    let seeds = env_number::<u64>("OXETCD_SEED").unwrap_or(1)..;
    for (lives, (seed, other)) in seeds.zip(beside.iter().cycle()).enumerate() {
        if lives >= beside.len() && Instant::now() > end {
            eprintln!("{lives} lives: nothing is missing");
            return;
        }
        eprintln!("OXETCD_SEED={seed} OXETCD_BESIDE={}", other.display());
        Life::begin(seed, other).await.run().await;
    }
}

struct Life {
    cluster: Cluster,
    load: Load,
    rng: Rng,
    /// The program of members that are not ours.
    other: PathBuf,
}

impl Life {
    /// The other program founds the cluster, which then has a version that both speak.
    async fn begin(seed: u64, other: &Path) -> Life {
        let cluster = if other == program() {
            Cluster::start_with_short_timers(MIN_SIZE, &[SHORT_LOG]).await
        } else {
            Cluster::start_with(other, MIN_SIZE, &[SHORT_LOG]).await
        };
        let load = cluster.paced_load(THINK);
        let mut life = Life { cluster, load, rng: Rng::with_seed(seed), other: other.to_owned() };
        life.load.more(CALLS).await;
        life.cluster.version_is_decided().await;
        life.change_program(0).await;
        life
    }

    async fn run(mut self) {
        let mut events = EVENTS.to_vec();
        let lookout = env::var_os("OXETCD_MINUTES").map(|_| Lookout::start(&self.cluster.running_urls()));
        while !events.is_empty() {
            let event = events.swap_remove(self.rng.usize(..events.len()));
            let leader = self.cluster.leader().await;
            let any = self.any_but(&[]);
            let index = if self.rng.usize(..3) == 0 { leader } else { any };
            let ours = self.ours();
            eprintln!("{event:?}: m{index} of {:?}, ours {ours:?}, m{leader} leads", self.cluster.indices());
            self.happen(event, index).await;
            self.grow_to(MIN_SIZE).await;
            if self.ours().is_empty() {
                let any = self.any_but(&[]);
                self.change_program(any).await;
            }
            self.load.more(CALLS).await;
            self.all_catch_up().await;
            if let Some(lookout) = &lookout {
                lookout.follow(&self.cluster.running_urls());
            }
        }
        if let Some(lookout) = lookout {
            lookout.finish().await;
        }
        self.cluster.verify(self.load).await;
    }

    async fn happen(&mut self, event: Event, index: Index) {
        match event {
            Event::Added => self.add(false).await,
            Event::Promoted => self.add(true).await,
            Event::Removed => drop(self.cluster.remove(index).await),
            Event::MissesRemoval => {
                self.grow_to(MIN_SIZE + 1).await;
                self.cluster.kill(index);
                let removed = self.any_but(&[index]);
                self.cluster.remove(removed).await;
                self.come_back(index).await;
            }
            Event::Wiped => self.wipe(index).await,
            Event::Cloned => self.start_clone(index).await,
            Event::RestoredFromOldCopy => self.restore_old_copy(index).await,
            Event::Paused => {
                self.cluster.member(index).pause();
                self.load.more(CALLS).await;
                self.cluster.member(index).resume();
            }
            Event::CutOff => {
                self.cluster.isolate(index, [Fault::Silent, Fault::Refused][self.rng.usize(..2)]);
                self.load.more(CALLS).await;
                self.cluster.heal();
            }
            Event::Moved => {
                self.cluster.member(index).terminate().await;
                self.cluster.relocate(index).await;
                self.come_back(index).await;
            }
            Event::Killed => {
                self.cluster.kill(index);
                self.come_back(index).await;
            }
            Event::AllKilled => self.cluster.crash_and_restart_all().await,
            Event::ChangesProgram => self.change_program(index).await,
        }
    }

    fn ours(&mut self) -> Vec<Index> {
        let mut ours = self.cluster.indices();
        ours.retain(|index| self.cluster.member(*index).program == program());
        ours
    }

    fn any_but(&mut self, not: &[Index]) -> Index {
        let others = self.cluster.others(not);
        others[self.rng.usize(..others.len())]
    }

    /// Also fails when a member has ended without a reason.
    async fn all_catch_up(&mut self) {
        for index in self.cluster.indices() {
            let url = self.cluster.member(index).url();
            assert!(self.cluster.member(index).is_running(), "m{index} has ended");
            ask_until(|| ask::get(&url, "any")).await;
        }
    }

    fn set_program(&mut self, index: Index, ours: bool) {
        let member = self.cluster.member(index);
        member.program = if ours { program() } else { self.other.clone() };
        member.flags = vec![SHORT_LOG.to_owned()];
        member.flags.extend(ours.then(|| SHORT_CATCH_UP.to_owned()));
    }

    async fn come_back(&mut self, index: Index) {
        self.load.more(CALLS).await;
        self.cluster.restart(index).await;
    }

    async fn change_program(&mut self, index: Index) {
        self.cluster.member(index).terminate().await;
        let was_ours = self.cluster.member(index).program == program();
        self.set_program(index, !was_ours);
        self.come_back(index).await;
    }

    async fn grow_to(&mut self, size: usize) {
        while self.cluster.indices().len() < size {
            self.add(false).await;
        }
    }

    async fn add(&mut self, as_learner: bool) {
        let urls = self.cluster.running_urls();
        let index = self.cluster.register(&program(), as_learner).await;
        let ours = self.rng.usize(..2) == 0;
        self.set_program(index, ours);
        if !ours {
            // A joining etcd exits if the first peer that it asks has not applied the membership change.
            for url in &urls {
                ask_until(|| ask::get(url, "any")).await;
            }
        }
        self.cluster.restart(index).await;
        if as_learner {
            self.cluster.promote(index).await;
        }
    }

    /// Starts our program on data that it may have to refuse, with these words. Tells whether it has.
    async fn is_refused(&mut self, index: Index, words: &str) -> bool {
        self.set_program(index, true);
        let member = self.cluster.member(index);
        member.launch();
        let Err(status) = member.ready_or_ended().await else { return false };
        assert!(!status.success() && member.log().contains(words), "m{index} ended otherwise: {status}");
        true
    }

    async fn wipe(&mut self, index: Index) {
        self.cluster.kill(index);
        fs::remove_dir_all(self.cluster.member(index).data_dir()).expect("removed");
        self.cluster.member(index).initial = (self.cluster.initial_cluster(), "existing");
        assert!(self.is_refused(index, WAY_OUT).await, "m{index} serves without its data");
        self.cluster.remove(index).await;
    }

    async fn start_clone(&mut self, index: Index) {
        self.cluster.member(index).terminate().await;
        let clone = self.cluster.copy_of(index).await;
        self.come_back(index).await;
        assert!(self.is_refused(clone, "would vote twice").await, "a clone serves beside m{index}");
        self.cluster.discard(clone);
    }

    async fn restore_old_copy(&mut self, index: Index) {
        let data_dir = self.cluster.member(index).data_dir();
        let old = data_dir.with_file_name("old");
        self.cluster.member(index).terminate().await;
        copy_dir(&data_dir, &old);
        self.come_back(index).await;
        self.cluster.kill(index);
        self.load.more(CALLS).await;
        fs::remove_dir_all(&data_dir).expect("removed");
        fs::rename(&old, &data_dir).expect("moved");
        // A leader that was elected since does not count on the lost entries, and sends them again.
        if self.is_refused(index, WAY_OUT).await {
            self.cluster.remove(index).await;
        }
    }
}

//! Runs the scripts in `tests/traces` on a simulated cluster of three members, as golden tests.
//!
//! A script has comments, commands, and below each command the events that it caused, which are indented.
//! `OXETCD_BLESS=1` rewrites the events. Only the members named by `watch` are shown, and an event that
//! repeats within one command is shown once. No supervisor runs, so a member that exits stays down until the
//! script starts it. The oracle checks each run as well.

use super::{
    recovery::bumped,
    store::{Command, Disk, Store},
    world::{Cluster, STEP, World},
};
use std::{env, fs};

const MEMBERS: [u64; 3] = [1, 2, 3];

#[test]
fn a_member_that_has_lost_its_disk_is_refused() {
    check_trace("lost_disk");
}

#[test]
fn a_wiped_majority_does_not_overwrite_the_survivor() {
    check_trace("wiped_majority");
}

#[test]
fn an_old_member_does_not_undo_a_restore() {
    check_trace("old_member_after_restore");
}

#[test]
fn a_damaged_member_is_refused_until_a_majority_has_its_hash() {
    check_trace("damaged_member");
}

fn check_trace(name: &str) {
    let path = format!("{}/tests/traces/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let expected = fs::read_to_string(&path).unwrap();
    let cluster = Cluster::new(1, 3, 3, false);
    let mut runner = Runner { cluster, backup: Store::default(), watched: Vec::new() };
    let mut actual = String::new();
    for line in expected.lines().filter(|line| !line.starts_with(' ')) {
        actual += &format!("{line}\n");
        if !line.is_empty() && !line.starts_with('#') {
            for event in runner.execute(line) {
                actual += &format!("    {event}\n");
            }
        }
    }
    assert_eq!(runner.cluster.world().oracle.violation, None, "{actual}");
    if env::var_os("OXETCD_BLESS").is_some() {
        fs::write(&path, actual).unwrap();
    } else {
        assert!(actual == expected, "{path} differs, and OXETCD_BLESS=1 rewrites it as:\n{actual}");
    }
}

struct Runner {
    cluster: Cluster,
    backup: Store,
    /// The members whose events are shown.
    watched: Vec<u64>,
}

impl Runner {
    /// Executes a command, whose arguments are member ids. Returns the events to show.
    fn execute(&mut self, line: &str) -> Vec<String> {
        let (command, arguments) = line.split_once(' ').unwrap_or((line, ""));
        let ids: Vec<u64> = arguments.split_whitespace().map(|id| id.parse().unwrap()).collect();
        self.cluster.world().journal = Some(Vec::new());
        match command {
            "status" => return MEMBERS.map(|id| status(&self.cluster.world(), id)).into(),
            "watch" => self.watched = ids,
            _ => {
                for id in ids {
                    self.act_on(command, id);
                }
                self.settle();
            }
        }
        let mut shown = Vec::new();
        for event in self.cluster.world().journal.take().unwrap() {
            let is_watched = self.watched.iter().any(|id| event.starts_with(&format!("{id} ")));
            if is_watched && !shown.contains(&event) {
                shown.push(event);
            }
        }
        shown
    }

    fn act_on(&mut self, command: &str, id: u64) {
        let world = &mut *self.cluster.world();
        match command {
            "start" => world.machine(id).start_at = Some(world.now),
            "stop" => world.stop(id),
            "put" => drop(world.propose(id, Command::Put)),
            "backup" => self.backup = world.store(id).clone(),
            "restore" => {
                *world.disk(id) = Disk::restored(&bumped(self.backup.clone()), &MEMBERS);
                world.recovers(&[id]);
            }
            "wipe" => *world.disk(id) = Disk::default(),
            "damage" => world.disk(id).store.damage = id,
            "repair" => world.disk(id).store.damage = 0,
            _ => panic!("unknown command {command}"),
        }
        if matches!(command, "wipe" | "damage") {
            world.oracle.victims.insert(id);
        }
    }

    /// Lets ten seconds pass, which is enough for an election and the comparisons that follow it.
    fn settle(&mut self) {
        for _ in 0..10_000 / STEP.as_millis() {
            self.cluster.step();
            let world = &mut *self.cluster.world();
            world.check_recovered();
            for machine in world.machines.values_mut() {
                machine.start_at = None;
            }
        }
    }
}

fn status(world: &World, id: u64) -> String {
    let machine = &world.machines[&id];
    let state = match &machine.process {
        None => "is down",
        Some(process) if !process.serves => "waits",
        Some(process) if process.replica.node().status().leader == id => "leads",
        Some(_) => "serves",
    };
    let store = &machine.disk.store;
    let revision = store.revision();
    let hash = store.hash(revision).unwrap().hash;
    let refusals = Vec::from_iter(machine.disk.stored.refusals.keys());
    let (index, term) = store.applied;
    format!(
        "{id} {state}: entry {index} of term {term}, revision {revision}, hash {hash:08x}, refusals {refusals:?}"
    )
}

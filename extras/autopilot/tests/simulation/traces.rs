//! Runs a script of `tests/traces` on three simulated initial members, as a golden test.
//!
//! The script has comments, commands, and below each command the reports and decisions that it caused, which
//! are indented. `OXETCD_BLESS=1` rewrites those. A host's report or decision is shown only when it changes.
//! Member ids are random, so they are shown as `m2#1` and `m2#2`: the first and second id of host `m2`.

use crate::world::{Disk, Process, World};
use oxetcd_autopilot::{Listed, Report};
use std::{collections::BTreeMap, env, fs};

#[test]
fn bootstraps_a_cluster_and_replaces_a_wiped_member() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/traces/bootstrap_and_replace.txt");
    let expected = fs::read_to_string(path).unwrap();
    let mut runner = Runner::new();
    let mut actual = String::new();
    for line in expected.lines().filter(|line| !line.starts_with(' ')) {
        actual += &format!("{line}\n");
        if !line.is_empty() && !line.starts_with('#') {
            for event in runner.execute(line) {
                actual += &format!("    {event}\n");
            }
        }
    }
    runner.world.check_whole().unwrap();
    if env::var_os("OXETCD_BLESS").is_some() {
        fs::write(path, actual).unwrap();
    } else {
        assert!(actual == expected, "{path} differs, and OXETCD_BLESS=1 rewrites it as:\n{actual}");
    }
}

struct Runner {
    world: World,
    /// The member ids that each host has used, oldest first.
    ids: [Vec<u64>; 3],
    /// The last event of each kind, by host.
    shown: BTreeMap<(usize, &'static str), String>,
}

impl Runner {
    fn new() -> Runner {
        let mut world = World::of_three("ours", u64::MAX);
        world.journal = Some(Vec::new());
        Runner { world, ids: Default::default(), shown: BTreeMap::new() }
    }

    /// Executes a command, whose arguments are host names, and lets 20 seconds pass. Returns the events to
    /// show.
    fn execute(&mut self, line: &str) -> Vec<String> {
        let (command, names) = line.split_once(' ').unwrap();
        for name in names.split(' ') {
            let host = self.world.hosts.iter_mut().find(|host| host.name == name).unwrap();
            match command {
                "start" => host.process = Process::Down { until_ms: 0 },
                "stop" => host.process = Process::Down { until_ms: u64::MAX },
                "wipe" => host.disk = Disk::default(),
                _ => panic!("unknown command {command}"),
            }
        }
        let mut events = Vec::new();
        let end_ms = self.world.now_ms + 20_000;
        while self.world.now_ms < end_ms {
            self.world.step().unwrap();
            for (at, decision) in self.world.journal.replace(Vec::new()).unwrap() {
                events.extend(self.if_changed(at, "decides", decision));
            }
            for at in 0..self.ids.len() {
                let Some(report) = self.world.report(at) else { continue };
                if !self.ids[at].contains(&report.id) {
                    self.ids[at].push(report.id);
                }
                events.extend(summary(&report).and_then(|text| self.if_changed(at, "reports", text)));
            }
        }
        events
    }

    fn if_changed(&mut self, at: usize, kind: &'static str, mut text: String) -> Option<String> {
        for (host, ids) in self.ids.iter().enumerate() {
            for (number, id) in (1..).zip(ids) {
                text = text.replace(&id.to_string(), &format!("m{host}#{number}"));
            }
        }
        let previous = self.shown.insert((at, kind), text.clone());
        (previous.as_ref() != Some(&text)).then(|| format!("m{at} {kind}: {text}"))
    }
}

/// The part of a joiner's or a leader's report that the others act on. Followers' reports are left out.
fn summary(report: &Report) -> Option<String> {
    let id = report.id;
    if let Some(waiting) = &report.waiting {
        return Some(match waiting.first_initial_member {
            _ if waiting.applies_to != 0 => format!("applies for id {id}"),
            0 => format!("is empty, and offers id {id}"),
            first => format!("is empty, offers id {id}, and consents to a bootstrap by {first}"),
        });
    }
    let leader = report.running.as_ref().filter(|state| state.is_leader)?;
    let entry =
        |member: &Listed| format!("{}{}", member.id, if member.is_learner { " (learner)" } else { "" });
    Some(format!("leads {}", Vec::from_iter(leader.members.iter().map(entry)).join(", ")))
}

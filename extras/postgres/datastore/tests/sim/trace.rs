//! A golden trace of the log on a database, which also serves as a worked example.
//!
//! `trace.txt` is a script of commands. The indented lines below a command record the outputs of the real
//! replicas and the responses of the database. `OXETCD_BLESS=1` rewrites those lines.

use crate::database::Tables;
use oxetcd_datastore::{Call, Config, Entry, Leader, Message, Output, Replica, Response};
use std::{collections::VecDeque, env, fs, time::Duration};

/// Two members with their own clocks, and a database that responds at once.
struct Pair {
    replicas: [Replica<()>; 2],
    clocks: [Duration; 2],
    inboxes: [Vec<Message>; 2],
    tables: Tables,
    trace: String,
}

impl Pair {
    /// Runs one command, and then the member that it names until that member is idle.
    fn run(&mut self, command: &[&str]) {
        let at = ["n1", "n2"].iter().position(|name| *name == command[1]).unwrap();
        let replica = &mut self.replicas[at];
        let now = self.clocks[at];
        match *command {
            ["wait", _, ms] => self.clocks[at] += Duration::from_millis(ms.parse().unwrap()),
            ["write", _, text] => replica.propose(now, 0, Entry::Data(text.to_owned().into()), None),
            ["read", _] => replica.read(now, ()),
            ["receive", _] => {
                for message in self.inboxes[at].drain(..) {
                    replica.step(now, 2 - at as u64, message);
                }
            }
            _ => panic!("unknown command {command:?}"),
        }
        let mut outputs = VecDeque::from(self.replicas[at].poll(self.clocks[at], &|_| true));
        while let Some(output) = outputs.pop_front() {
            let line = self.perform(at, output);
            self.trace += &format!("    {} {line}\n", command[1]);
            outputs.extend(self.replicas[at].poll(self.clocks[at], &|_| true));
        }
    }

    fn perform(&mut self, at: usize, output: Output<()>) -> String {
        match output {
            Output::Call(call) => {
                let response = self.tables.execute(&call, None);
                let is_refused = matches!(response, Response::Claim(None) | Response::Append(None));
                self.replicas[at].completed(self.clocks[at], response);
                let head = &self.tables.head;
                let action = match call {
                    Call::Head => "reads the head".to_owned(),
                    Call::Claim(claim) => format!("CLAIMS if term={} beat={}", claim.term, claim.beat),
                    Call::Append(batch) => {
                        let entries = batch.entries().unwrap();
                        format!("APPENDS {entries:?} if term={} end={}", batch.term, batch.previous.index)
                    }
                    other => format!("calls {other:?}"),
                };
                let verdict = if is_refused { ", and is refused" } else { "" };
                format!(
                    "{action}{verdict} (head: term={} beat={} end={})",
                    head.term, head.beat, head.last.index
                )
            }
            Output::Send(to, message) => {
                let text = match &message {
                    Message::Commit(commit) => {
                        let batch = &commit.batch;
                        format!(
                            "Commit term={} end={} {:?}",
                            batch.term,
                            batch.last.index,
                            batch.entries().unwrap()
                        )
                    }
                    Message::Ack { term, index, .. } => format!("Ack term={term} index={index}"),
                    other => format!("{other:?}"),
                };
                self.inboxes[to as usize - 1].push(message);
                format!("-> n{to} {text}")
            }
            Output::Deliver { first_index, entries, .. } => {
                format!("applies {entries:?} from index {first_index}")
            }
            Output::Release(index, _) => format!("may serve the read once it has applied {index}"),
            Output::Discovered(leader) => format!("connects to n{}", leader.id),
            Output::Leader { id: 0, term } => format!("knows no leader in term {term}"),
            Output::Leader { id, term } => format!("reports n{id} as the leader of term {term}"),
            other => format!("{other:?}"),
        }
    }
}

fn replica(id: u64) -> Replica<()> {
    let mut replica = Replica::new(Config {
        member: Leader { id, peer_urls: Vec::new(), timeout_ms: 1000 },
        heartbeat: Duration::from_millis(100),
        request_timeout: Duration::from_secs(7),
        applied: 0,
        seed: id,
    });
    replica.set_members(vec![1, 2], true);
    replica
}

#[test]
fn the_head_fences_a_paused_leader() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sim/trace.txt");
    let expected = fs::read_to_string(path).unwrap();
    let mut pair = Pair {
        replicas: [1, 2].map(replica),
        clocks: Default::default(),
        inboxes: Default::default(),
        tables: Tables::default(),
        trace: String::new(),
    };
    for line in expected.lines().filter(|line| !line.starts_with(' ')) {
        pair.trace += &format!("{line}\n");
        if !line.is_empty() && !line.starts_with('#') {
            pair.run(&line.split(' ').collect::<Vec<_>>());
        }
    }
    let actual = pair.trace;
    if env::var_os("OXETCD_BLESS").is_some() {
        fs::write(path, actual).unwrap();
    } else {
        assert!(
            actual == expected,
            "{path} differs; OXETCD_BLESS=1 rewrites it. The trace is now:\n{actual}"
        );
    }
}

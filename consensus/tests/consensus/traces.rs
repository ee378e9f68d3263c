//! Golden traces of the raft protocol, which also serve as worked examples.
//!
//! A file in `traces/` is a script of commands; see [`Cluster::run`]. The indented lines below a command
//! record the work that the real replicas returned, in order. `OXETCD_BLESS=1` rewrites those lines.
//!
//! An entry is shown as `index@term`. Member N has an election timeout of 10 + N ticks.

use oxetcd_consensus::driver::{MemoryLog, snapshot_record};
use oxetcd_consensus::raftpb::{
    ConfChange, ConfChangeType, ConfState, Entry, EntryType, HardState, Message, MessageType, Snapshot,
    SnapshotMetadata,
};
use oxetcd_consensus::replica::{Event, Host, Input, ReplicaConfig, Start, Work};
use oxetcd_consensus::{LogStore, Node, NodeConfig, Replica, RestoredLog};
use prost::Message as _;
use std::{collections::BTreeMap, collections::VecDeque, env, fs, time::Duration};

const TICK: Duration = Duration::from_millis(100);

/// A state machine that concatenates its commands. Its clients never give up.
#[derive(Default)]
struct Machine {
    applied: u64,
    state: String,
}

impl Host<()> for Machine {
    fn applied(&self) -> u64 {
        self.applied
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
    fn declares_failover(&self, _: u64) -> bool {
        true
    }
    fn repeats_appended(&self) -> bool {
        true
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.is_awaited(id)
    }

    fn mark_sent(&self, _ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        Vec::new()
    }

    fn mark_unsent(&self, _id: u64) {}
}

struct Member {
    replica: Replica<()>,
    machine: Machine,
    now: Duration,
    log: MemoryLog,
}

impl Member {
    fn start(id: u64, log: RestoredLog, start: Start) -> Member {
        let node = NodeConfig { fixed_election_ticks: Some(10 + id as usize), ..NodeConfig::new(id) };
        let config = ReplicaConfig {
            tick: TICK,
            start,
            early_election: None,
            read_timeout: 70 * TICK,
            first_read_id: id << 32,
            catchup_entries: 0,
        };
        Member {
            replica: Replica::new(Node::new(&node, log.clone()).unwrap(), config),
            machine: Machine::default(),
            now: Duration::ZERO,
            log: MemoryLog::new(log),
        }
    }

    /// Carries out one piece of work, and describes it.
    fn perform(&mut self, work: Work<()>, network: &mut VecDeque<Message>) -> Vec<String> {
        let line = match work {
            Work::Send(mut messages) => {
                // Raft visits its peers in hash order.
                messages.sort_by_key(Message::to);
                let lines = messages.iter().map(describe_message).collect();
                network.extend(messages);
                return lines;
            }
            Work::Append { entries, hard_state, sync } => self.append(entries, hard_state, sync),
            Work::Apply(entries) => {
                for entry in &entries {
                    self.machine.state += str::from_utf8(entry.data()).unwrap();
                    self.machine.applied = entry.index();
                }
                format!("applies {}, state {:?}", describe_entries(&entries), self.machine.state)
            }
            Work::ChangeMembers(entry) => {
                let members =
                    self.replica.change_members(&ConfChange::decode(entry.data()).unwrap()).unwrap();
                self.machine.applied = entry.index();
                format!("now has voters {:?} and learners {:?}", members.voters, members.learners)
            }
            Work::SaveSnapshot(snapshot) => {
                format!("SYNCS snapshot file {}", snapshot_record(&snapshot).index())
            }
            Work::RecordSnapshot(record) => {
                self.log.save_snapshot(&record).unwrap();
                format!("SYNCS the record of snapshot {}", record.index())
            }
            Work::Restore(snapshot) => {
                self.machine.applied = snapshot_record(&snapshot).index();
                self.machine.state = str::from_utf8(snapshot.data()).unwrap().to_owned();
                format!("restores the snapshot, state {:?}", self.machine.state)
            }
            Work::ReleaseLog(index) => format!("releases the log before {index}"),
            Work::ServeReads { index, .. } => format!("may serve the read once it has applied {index}"),
            Work::Report(Event::Leader(state)) => match state.leader {
                0 => format!("is {:?} without a leader", state.role),
                leader => format!("is {:?}, and the leader is n{leader}", state.role),
            },
            Work::Report(Event::Term(_)) | Work::AwaitApplied(_) => return Vec::new(),
            other => format!("{other:?}"),
        };
        vec![line]
    }

    fn append(&mut self, entries: Vec<Entry>, hard_state: Option<HardState>, sync: bool) -> String {
        let mut line = String::from(if sync { "SYNCS" } else { "buffers" });
        if !entries.is_empty() {
            line += &format!(" {}", describe_entries(&entries));
        }
        if let Some(state) = hard_state {
            line += &format!(" term={} vote={} commit={}", state.term(), state.vote(), state.commit());
        }
        self.log.append(&entries, hard_state.as_ref(), sync).unwrap();
        line
    }

    fn snapshot(&self) -> Box<Snapshot> {
        let node = self.replica.node();
        let metadata = SnapshotMetadata {
            conf_state: Some(node.conf_state()),
            index: Some(self.machine.applied),
            term: node.term_at(self.machine.applied),
        };
        Box::new(Snapshot { data: Some(self.machine.state.clone().into()), metadata: Some(metadata) })
    }
}

#[derive(Default)]
struct Cluster {
    members: BTreeMap<u64, Member>,
    network: VecDeque<Message>,
    isolated: Option<u64>,
    trace: Vec<String>,
}

impl Cluster {
    /// Runs one command of a script.
    fn run(&mut self, command: &[&str]) {
        let number = |word: &str| word.trim_start_matches('n').parse::<u64>().unwrap();
        match *command {
            // Runs a command without recording its work.
            ["quietly", ref command @ ..] => {
                self.run(command);
                self.trace.clear();
            }
            // Starts so many voters and learners, with empty logs.
            ["start", voters, learners] => {
                let last_voter = number(voters.trim_start_matches("voters="));
                let last = last_voter + number(learners.trim_start_matches("learners="));
                let conf_state = ConfState {
                    voters: (1..=last_voter).collect(),
                    learners: (last_voter + 1..=last).collect(),
                    ..ConfState::default()
                };
                for id in 1..=last {
                    let log = RestoredLog { conf_state: conf_state.clone(), ..RestoredLog::default() };
                    self.members.insert(id, Member::start(id, log, Start::Bootstrap));
                    self.round(id, None);
                }
            }
            // Advances the clock of one member.
            ["tick", id, count] => {
                for _ in 0..number(count) {
                    self.members.get_mut(&number(id)).unwrap().now += TICK;
                    self.round(number(id), None);
                }
            }
            // Delivers messages, oldest first, until none is left.
            ["deliver"] => {
                while let Some(message) = self.network.pop_front() {
                    self.deliver(message);
                }
            }
            // Delivers only the messages that are on their way to one member.
            ["deliver", id] => {
                let (due, others) = self.network.drain(..).partition(|message| message.to() == number(id));
                self.network = others;
                for message in due {
                    self.deliver(message);
                }
            }
            // Loses all messages from and to one member, until `heal`.
            ["isolate", id] => self.isolated = Some(number(id)),
            ["heal"] => self.isolated = None,
            // Restarts a member from its synced log, with an empty state machine.
            ["crash", id] => {
                let id = number(id);
                let log = self.members.get_mut(&id).unwrap().log.crash();
                self.members.insert(id, Member::start(id, log, Start::Joining));
                self.round(id, None);
            }
            ["write", id, text] => {
                self.round(
                    number(id),
                    Some(Input::Propose { id: 0, data: text.to_owned().into(), term: None }),
                );
            }
            ["read", id] => self.round(number(id), Some(Input::Read(()))),
            ["transfer", id, to] => self.round(number(id), Some(Input::TransferLeader(number(to)))),
            ["promote", id, learner] => {
                let change = ConfChange {
                    r#type: Some(ConfChangeType::ConfChangeAddNode.into()),
                    node_id: Some(number(learner)),
                    ..ConfChange::default()
                };
                self.round(number(id), Some(Input::ConfChange(change)));
            }
            // Compacts the applied entries, and offers raft a snapshot in their place.
            ["compact", id] => {
                let id = number(id);
                self.round(id, Some(Input::OfferSnapshot(self.members[&id].snapshot())));
                self.round(id, Some(Input::Applied(self.members[&id].machine.applied)));
                self.trace.push(format!(
                    "n{id} has the log from {}",
                    self.members[&id].replica.node().first_index()
                ));
            }
            _ => panic!("unknown command {command:?}"),
        }
    }

    fn deliver(&mut self, message: Message) {
        if self.isolated.is_some_and(|id| id == message.from() || id == message.to()) {
            self.trace.push(format!(
                "   {:?} from n{} to n{} is lost",
                message.r#type(),
                message.from(),
                message.to()
            ));
        } else {
            self.round(message.to(), Some(Input::Step(Box::new(message))));
        }
    }

    fn round(&mut self, id: u64, input: Option<Input<()>>) {
        let member = self.members.get_mut(&id).unwrap();
        if let Some(input) = input {
            member.replica.input(input, member.now, &member.machine).unwrap();
        }
        while let Some(work) = member.replica.work(member.now, &member.machine).unwrap() {
            for line in member.perform(work, &mut self.network) {
                self.trace.push(format!("n{id} {line}"));
            }
        }
    }
}

fn describe_entries(entries: &[Entry]) -> String {
    let describe = |entry: &Entry| {
        let payload = match entry.r#type() {
            EntryType::EntryNormal => str::from_utf8(entry.data()).unwrap(),
            _ => "membership change",
        };
        match entry.index() {
            0 => payload.to_owned(),
            index => format!("{index}@{} {payload}", entry.term()).trim_end().to_owned(),
        }
    };
    format!("[{}]", entries.iter().map(describe).collect::<Vec<_>>().join(", "))
}

fn describe_message(message: &Message) -> String {
    let position = format!("{}@{}", message.index(), message.log_term());
    let details = match message.r#type() {
        MessageType::MsgApp => {
            format!(" after={position} {} commit={}", describe_entries(&message.entries), message.commit())
        }
        MessageType::MsgAppResp | MessageType::MsgReadIndexResp => format!(" index={}", message.index()),
        MessageType::MsgVote | MessageType::MsgPreVote => format!(" last={position}"),
        MessageType::MsgHeartbeat => format!(" commit={}", message.commit()),
        MessageType::MsgProp => format!(" {}", describe_entries(&message.entries)),
        _ => String::new(),
    };
    let term = message.term.map(|term| format!(" term={term}")).unwrap_or_default();
    let verdict = if message.reject() { " rejected" } else { "" };
    format!("-> n{} {:?}{term}{details}{verdict}", message.to(), message.r#type())
}

/// Runs the script `name`, and compares its work with the recorded lines.
fn check(name: &str) {
    let path = format!("{}/tests/consensus/traces/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let expected = fs::read_to_string(&path).unwrap();
    let mut cluster = Cluster::default();
    let mut actual = String::new();
    for line in expected.lines().filter(|line| !line.starts_with(' ')) {
        actual += &format!("{line}\n");
        if !line.is_empty() && !line.starts_with('#') {
            cluster.run(&line.split(' ').collect::<Vec<_>>());
        }
        for event in cluster.trace.drain(..) {
            actual += &format!("    {event}\n");
        }
    }
    if env::var_os("OXETCD_BLESS").is_some() {
        fs::write(&path, actual).unwrap();
    } else {
        assert!(
            actual == expected,
            "{path} differs; OXETCD_BLESS=1 rewrites it. The trace is now:\n{actual}"
        );
    }
}

#[test]
fn a_vote_is_synced_before_it_is_sent() {
    check("election");
}

#[test]
fn a_write_is_synced_before_it_is_acknowledged() {
    check("write");
}

#[test]
fn a_follower_reads_at_the_leaders_commit_index() {
    check("follower_read");
}

#[test]
fn a_lost_forwarded_proposal_is_repeated_once() {
    check("forwarded_proposal");
}

#[test]
fn a_deposed_leaders_entry_is_replaced() {
    check("deposed_leader");
}

#[test]
fn a_follower_catches_up_by_snapshot() {
    check("snapshot");
}

#[test]
fn a_learner_counts_only_after_its_promotion() {
    check("promotion");
}

#[test]
fn a_write_waits_during_a_leadership_transfer() {
    check("transfer");
}

#[test]
fn a_crash_loses_only_the_unsynced_commit_index() {
    check("restart");
}

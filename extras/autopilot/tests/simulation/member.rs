//! A running member: a real replica, over a log in memory and a state of members and writes.

use crate::{oracle::Oracle, world::Check};
use oxetcd_autopilot::{Action, Listed, Reconciler, Running, Seat};
use oxetcd_consensus::{
    Node, NodeConfig, Replica, RestoredLog,
    node::bootstrap,
    raftpb::{ConfChange, ConfChangeType, Entry, Message},
    replica::{Host, Input, ReplicaConfig, Start, Work},
};
use oxetcd_leadership::{DiskMonitor, SlowLeader};
use prost::Message as _;
use std::time::Duration;

/// A member's durable data.
pub(crate) struct Log {
    pub(crate) id: u64,
    pub(crate) cluster_id: u64,
    pub(crate) raft: RestoredLog,
    /// The list as of its applied index.
    pub(crate) members: Vec<Listed>,
}

impl Log {
    pub(crate) fn new(Seat { id, cluster_id, members, is_initial_member }: &Seat) -> Log {
        let first = |member: &Listed| (member.id, context(&Listed { has_served: false, ..member.clone() }));
        let raft = if *is_initial_member {
            bootstrap(&members.iter().map(first).collect::<Vec<_>>())
        } else {
            RestoredLog::default()
        };
        Log { id: *id, cluster_id: *cluster_id, raft, members: members.clone() }
    }
}

pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) state: Running,
    pub(crate) remotes: Vec<Listed>,
    pub(crate) replica: Replica<u64>,
    pub(crate) inbox: Vec<Input<u64>>,
    pub(crate) disk: DiskMonitor,
    pub(crate) slow_leader: SlowLeader,
    pub(crate) reconciler: Option<(u64, Reconciler)>,
    /// The URLs that have called, and when.
    pub(crate) callers: Vec<(String, u64)>,
    /// An action that waits for the read barrier of this id; the term and the list that it was decided on.
    pub(crate) confirming: Option<(u64, Action, u64, Vec<Listed>)>,
    /// Whether an entry of this process has committed.
    pub(crate) has_joined: bool,
    began_ms: u64,
    syncs: (Duration, u64),
}

/// Requests are numbered by their time, and given up after a timeout.
struct View {
    applied: u64,
    now_ms: u64,
}

impl Host<u64> for View {
    fn applied(&self) -> u64 {
        self.applied
    }

    fn is_awaited(&self, id: u64) -> bool {
        id + 7000 > self.now_ms
    }

    fn is_abandoned(&self, read: &u64) -> bool {
        !self.is_awaited(*read)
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

impl Member {
    pub(crate) fn start(log: &Log, remotes: Vec<Listed>, now_ms: u64, seed: u64) -> Member {
        let config = NodeConfig { election_ticks: 5, election_seed: Some(seed), ..NodeConfig::new(log.id) };
        let replica = ReplicaConfig {
            tick: Duration::from_millis(300),
            start: Start::Joining,
            early_election: None,
            read_timeout: Duration::from_secs(7),
            first_read_id: seed >> 1,
            catchup_entries: 0,
        };
        Member {
            id: log.id,
            state: Running { cluster_id: log.cluster_id, may_change: true, ..Running::default() },
            replica: Replica::new(Node::new(&config, log.raft.clone()).unwrap(), replica),
            inbox: Vec::new(),
            disk: DiskMonitor::default(),
            slow_leader: SlowLeader::default(),
            reconciler: None,
            callers: Vec::new(),
            confirming: None,
            has_joined: false,
            began_ms: now_ms,
            syncs: (Duration::ZERO, 0),
            remotes,
        }
    }

    pub(crate) fn observe_sync(&mut self, sync_ms: u64) {
        self.syncs = (self.syncs.0 + Duration::from_millis(sync_ms), self.syncs.1 + 1);
        self.disk.observe(self.syncs.0, self.syncs.1);
    }

    /// Whether it looks for member `id` at `url`.
    pub(crate) fn dials(&self, id: u64, url: &String) -> bool {
        let known = self.state.members.iter().chain(&self.remotes).find(|member| member.id == id);
        known.is_some_and(|member| member.peer_urls.contains(url))
    }

    /// One round of the raft loop. Returns the messages to send.
    pub(crate) fn run(
        &mut self,
        now_ms: u64,
        log: &mut Log,
        writes: bool,
        oracle: &mut Oracle,
    ) -> Result<Vec<Message>, String> {
        let now = Duration::from_millis(now_ms - self.began_ms);
        let mut outbox = Vec::new();
        let view = View { applied: self.state.applied, now_ms };
        if writes {
            // The member's first write models the publishing of its attributes.
            let data = [self.id.to_le_bytes(), now_ms.to_le_bytes()].concat();
            self.inbox.push(Input::Propose { id: now_ms, data: data.into(), term: None });
        }
        for input in self.inbox.drain(..) {
            self.replica.input(input, now, &view).map_err(|error| error.to_string())?;
        }
        while let Some(work) = self.replica.work(now, &view).map_err(|error| error.to_string())? {
            match work {
                Work::Send(messages) => outbox.extend(messages),
                Work::Append { entries, hard_state, .. } => {
                    log.raft
                        .entries
                        .truncate(entries.first().map_or(usize::MAX, |first| first.index() as usize - 1));
                    log.raft.entries.extend(entries);
                    log.raft.hard_state = hard_state.unwrap_or(log.raft.hard_state);
                }
                Work::Apply(entries) => entries.iter().try_for_each(|entry| self.apply(entry, oracle))?,
                Work::ChangeMembers(entry) => {
                    self.change_members(&entry, oracle)?;
                    log.members.clone_from(&self.state.members);
                }
                Work::ServeReads { reads, .. } => self.propose_confirmed(&reads, now_ms),
                _ => {}
            }
        }
        self.state.is_leader = self.replica.node().leads_in(self.replica.node().term());
        Ok(outbox)
    }

    fn propose_confirmed(&mut self, reads: &[u64], now_ms: u64) {
        let Some((_, action, term, members)) = self.confirming.take_if(|its| reads.contains(&its.0)) else {
            return;
        };
        let of = |id, peer_urls| Listed { id, peer_urls, ..Listed::default() };
        let (kind, member) = match action {
            _ if term != self.replica.node().term() || members != self.state.members => return,
            Action::Transfer(to, _) => return self.inbox.push(Input::TransferLeader(to)),
            Action::Add(learner) => (ConfChangeType::ConfChangeAddLearnerNode, learner),
            Action::Promote(id) => (ConfChangeType::ConfChangeAddNode, of(id, Vec::new())),
            Action::Replace(id) | Action::RemoveSilent(id) => {
                (ConfChangeType::ConfChangeRemoveNode, of(id, Vec::new()))
            }
            Action::Move(id, urls) => (ConfChangeType::ConfChangeUpdateNode, of(id, urls)),
        };
        self.change(kind, &member, now_ms);
    }

    /// Proposes a membership change.
    pub(crate) fn change(&mut self, kind: ConfChangeType, member: &Listed, now_ms: u64) {
        let id = Some(now_ms);
        let node_id = Some(member.id);
        let context = Some(context(member));
        self.inbox.push(Input::ConfChange(ConfChange { id, r#type: Some(kind.into()), node_id, context }));
    }

    fn apply(&mut self, entry: &Entry, oracle: &mut Oracle) -> Check {
        self.state.applied = entry.index();
        if let Some((id, at_ms)) = entry.data().split_first_chunk::<8>() {
            let id = u64::from_le_bytes(*id);
            let at_ms = u64::from_le_bytes(at_ms.try_into().unwrap());
            for member in &mut self.state.members {
                member.has_served |= member.id == id;
            }
            self.has_joined |= id == self.id && at_ms >= self.began_ms;
        }
        oracle.applies(self.state.cluster_id, entry)
    }

    /// Validates a change by etcd's rules.
    fn change_members(&mut self, entry: &Entry, oracle: &mut Oracle) -> Check {
        let mut change = ConfChange::decode(entry.data()).unwrap();
        let new: Listed = serde_json::from_slice(change.context()).unwrap();
        let Running { members, removed, .. } = &mut self.state;
        let is_free = members.iter().all(|other| other.id == new.id || other.peer_urls != new.peer_urls);
        match (change.r#type(), members.iter().position(|member| member.id == new.id)) {
            (ConfChangeType::ConfChangeRemoveNode, Some(at)) => {
                removed.push(members.remove(at).id);
                oracle.removed.insert(new.id);
            }
            (ConfChangeType::ConfChangeUpdateNode, Some(at)) if is_free => {
                members[at].peer_urls = new.peer_urls
            }
            (ConfChangeType::ConfChangeAddNode, Some(at)) => members[at].is_learner = false,
            (ConfChangeType::ConfChangeAddNode | ConfChangeType::ConfChangeAddLearnerNode, None)
                if is_free && !new.name.is_empty() && !removed.contains(&new.id) =>
            {
                members.push(new)
            }
            _ => change.node_id = None,
        }
        self.replica.change_members(&change).map_err(|error| error.to_string())?;
        // Each founder encodes the first entries itself.
        self.apply(&Entry { data: None, ..entry.clone() }, oracle)
    }
}

fn context(member: &Listed) -> prost::bytes::Bytes {
    serde_json::to_vec(member).unwrap().into()
}

//! Power cuts while a member votes, receives a snapshot, appends and campaigns. A message that it has sent is
//! an acknowledgement.

use super::{
    cuts::{Cuts, Verdict, WriteImage},
    peer::{Identity, Peer},
    recording::{PATIENCE, Recording, new_root},
    state::{DATABASE, call, engines, keys_after_forced_start, member, put, read_log},
};
use crate::support::Server;
use oxetcd_consensus::raftpb::{Entry, Message, MessageType, Snapshot};
use oxetcd_datadir::{Export, FileEngine, open_reader};
use oxetcd_storage::Engine as _;
use oxetcd_testkit::{Process, free_address, poll};
use serde_json::{Value, json};
use std::{fs, time::Duration};
use tempfile::TempDir;

/// The term in which the test leads. The real cluster has never come that far.
const TERM: u64 = 1000;
/// A member without a quorum logs this once it has opened all its files.
const STARTED: &str = "serving peers";

/// A stopped member of a cluster of three, and the snapshot with which it can catch up.
struct Lagging {
    root: TempDir,
    member: Identity,
    leader: Identity,
    snapshot: Snapshot,
    /// The term and index of the snapshot.
    position: (u64, u64),
    database: Vec<u8>,
    keys: Value,
}

fn retried(server: &Server, method: &str, request: &Value) -> Value {
    poll::retry(PATIENCE, Duration::from_millis(50), || call(server, method, request))
        .unwrap()
        .parse()
        .unwrap()
}

fn identify(server: &Server) -> Identity {
    let status = retried(server, "maintenance/status", &json!({}));
    let id = |name: &str| status["header"][name].as_str().unwrap().parse().unwrap();
    Identity { cluster_id: id("cluster_id"), id: id("member_id"), address: server.peer().parse().unwrap() }
}

fn message(kind: MessageType, (log_term, index): (u64, u64)) -> Message {
    Message {
        r#type: Some(kind.into()),
        term: Some(TERM),
        log_term: Some(log_term),
        index: Some(index),
        ..Default::default()
    }
}

impl Lagging {
    fn new(engine: &str) -> Lagging {
        let roots = [(); 3].map(|()| new_root());
        let urls = [(); 3].map(|()| format!("http://{}", free_address()));
        let cluster = format!("m0={},m1={},m2={}", urls[0], urls[1], urls[2]);
        let processes = [(0, engine), (1, "bolt"), (2, "bolt")].map(|(at, engine)| {
            let mut command = member(roots[at].path(), &["--backend", engine, "--stop-export-timeout=0"]);
            command.args(["--name", &format!("m{at}"), "--initial-cluster", &cluster]);
            command.args(["--listen-peer-urls", &urls[at], "--initial-advertise-peer-urls", &urls[at]]);
            Process::spawn(command)
        });
        let [lagging, ahead, third] = processes.map(|process| Server::ready(process).unwrap());
        let [member, leader] = [&lagging, &ahead].map(identify);
        assert!(lagging.terminate().success());
        for key in 0..4 {
            retried(&ahead, "kv/put", &put(key, 600));
        }
        assert!(ahead.terminate().success());
        third.kill();

        let [root, ahead, _] = roots;
        let path = ahead.path().join(DATABASE);
        let checkpoint = FileEngine::new(open_reader(&path, PATIENCE).unwrap()).checkpoint().unwrap();
        let snapshot = Export::new(checkpoint).unwrap().raft_snapshot().unwrap();
        let position = snapshot.metadata.as_ref().map(|at| (at.term(), at.index())).unwrap();
        let database = fs::read(path).unwrap();
        let keys = keys_after_forced_start(ahead.path()).unwrap();
        assert_eq!(keys.as_array().map(Vec::len), Some(4));
        Lagging { root, member, leader, snapshot, position, database, keys }
    }

    /// Leads the member through the acknowledgements that [`Lagging::judge`] lists.
    fn record(&self) -> Recording {
        use MessageType::{MsgApp, MsgAppResp, MsgSnap, MsgTimeoutNow, MsgVote, MsgVoteResp};
        let peer = Peer::new(self.leader, self.member);
        let mut recording = Recording::begin(self.root.path());
        let url = format!("http://{}", self.member.address);
        let process = recording
            .spawn(&member(self.root.path(), &["--listen-peer-urls", &url, "--stop-export-timeout=0"]));
        process.wait_for_log(STARTED);

        // A candidate with an old log only raises the term, so the vote is then the only change of the hard
        // state.
        let refusal = peer.ask(&[message(MsgVote, (1, 1))], |sent| sent.r#type() == MsgVoteResp);
        recording.acknowledge("term", &refusal);
        let vote = peer
            .ask(&[message(MsgVote, self.position)], |sent| sent.r#type() == MsgVoteResp && !sent.reject());
        recording.acknowledge("vote", &vote);

        let has = |index| {
            move |sent: &Message| sent.r#type() == MsgAppResp && !sent.reject() && sent.index() == index
        };
        let (_, index) = self.position;
        peer.send(
            Message { snapshot: Some(self.snapshot.clone()), ..message(MsgSnap, (0, 0)) },
            &self.database,
        );
        recording.acknowledge("snapshot", &peer.ask(&[message(MsgApp, self.position)], has(index)));
        process.wait_for_log("installed database");

        let entries = vec![Entry { term: Some(TERM), index: Some(index + 1), ..Default::default() }];
        recording.acknowledge(
            "append",
            &peer.ask(&[Message { entries, ..message(MsgApp, self.position) }], has(index + 1)),
        );
        // Only a follower obeys, and the member may have given up on its leader meanwhile.
        let transfer = [message(MsgApp, (TERM, index + 1)), message(MsgTimeoutNow, (0, 0))];
        recording.acknowledge("campaign", &peer.ask(&transfer, |sent| sent.r#type() == MsgVote));
        process.terminate();
        recording.wait(&process);
        recording
    }

    fn judge(&self, image: WriteImage) -> Verdict {
        let root = image();
        let log = read_log(root.path())?;
        let process = Process::spawn(member(root.path(), &[]));
        let started = process.wait_until(|| process.log().contains(STARTED).then_some(()));
        started.map_err(|error| format!("no start: {error}"))?;
        process.kill();
        let has_snapshot = (log.start.term(), log.start.index()) == self.position;
        if has_snapshot {
            // Only a member with a quorum serves clients.
            let keys = keys_after_forced_start(root.path())?;
            if keys != self.keys {
                return Err(format!("the member has {keys} instead of {}", self.keys));
            }
        }
        let saved = &log.hard_state;
        let has_voted = |term, id| saved.term() > term || (saved.term() == term && saved.vote() == id);
        let honoured = [
            saved.term() >= TERM,
            has_voted(TERM, self.leader.id),
            has_snapshot,
            log.entries.last().is_some_and(|entry| entry.term() == TERM),
            has_voted(TERM + 1, self.member.id),
        ];
        // The exit promises nothing more.
        Ok(honoured.iter().position(|is_honoured| !is_honoured).unwrap_or(honoured.len() + 1))
    }
}

#[test]
#[ignore = "full tier"]
fn votes_appends_and_a_received_snapshot() {
    for engine in engines() {
        let lagging = Lagging::new(engine);
        let mut cuts = Cuts::check(engine, lagging.record().finish(), |image| lagging.judge(image));
        for promise in ["term", "vote", "append", "campaign"] {
            cuts.assert_needs_sync(".wal", &format!("acknowledge {promise}"));
        }
        cuts.assert_needs_sync("received", ".snap.db");
    }
}

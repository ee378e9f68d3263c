//! The counter in three processes. A program of its own, because child processes would briefly inherit the file locks of
//! other tests.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Lines, Write},
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
};

/// For a process itself: any free port. For a peer: no address yet.
const NO_PORT: &str = "127.0.0.1:0";
/// Requests may time out during an election, or on a loaded machine.
const ATTEMPTS: usize = 30;

struct Process {
    child: Child,
    replies: Lines<BufReader<ChildStdout>>,
    address: String,
}

impl Process {
    fn ask(&mut self, command: &str) -> String {
        writeln!(self.child.stdin.as_ref().unwrap(), "{command}").unwrap();
        self.replies.next().expect("the process runs").unwrap()
    }
}

impl Drop for Process {
    /// `kill -9`.
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[derive(Default)]
struct Cluster {
    running: BTreeMap<u64, Process>,
    /// The last total that any process has reported.
    seen: u64,
    /// All additions, also those that timed out.
    sent: u64,
}

impl Cluster {
    fn start(&mut self, dir: &Path, id: u64) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_counter"));
        command.arg(id.to_string()).arg(dir.join(id.to_string())).args([NO_PORT; 3]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut replies = BufReader::new(child.stdout.take().unwrap()).lines();
        let address = replies.next().unwrap().unwrap().replace("listening on ", "");
        let mut new = Process { child, replies, address };
        for (other_id, other) in &mut self.running {
            assert_eq!(new.ask(&format!("peer {other_id} {}", other.address)), "ok");
            assert_eq!(other.ask(&format!("peer {id} {}", new.address)), "ok");
        }
        self.running.insert(id, new);
    }

    fn kill(&mut self, id: u64) {
        self.running.remove(&id);
        // Another test may get its port.
        self.running.values_mut().for_each(|other| _ = other.ask(&format!("peer {id} {NO_PORT}")));
    }

    fn number(&mut self, id: u64, command: &str) -> Option<u64> {
        let reply = self.running.get_mut(&id).unwrap().ask(command);
        (reply != "timed out").then(|| reply.parse().expect(&reply))
    }

    /// Repeats a command that adds `amount` until it has a result. No addition may be lost, and none counted twice.
    fn check(&mut self, id: u64, command: &str, amount: u64) {
        let total = (0..ATTEMPTS).find_map(|_| {
            self.sent += amount;
            self.number(id, command)
        });
        let total = total.expect("a majority responds");
        let possible = self.seen + amount..=self.sent;
        assert!(possible.contains(&total), "{total} is not in {possible:?}");
        self.seen = total;
    }
}

#[test]
fn the_counter_survives_kills_and_catches_up_by_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::default();
    (1..=3).for_each(|id| cluster.start(dir.path(), id));
    (1..=3).for_each(|id| cluster.check(id, "add 1", 1));

    // Should an election be running, any member will do.
    let leader = cluster.number(3, "leader").unwrap().max(1);
    cluster.kill(leader);
    let survivor = leader % 3 + 1;
    cluster.check(survivor, "get", 0);
    (0..45).for_each(|_| cluster.check(survivor, "add 1", 1));
    cluster.start(dir.path(), leader);
    cluster.check(leader, "get", 0);
    assert!(cluster.number(leader, "restores") > Some(1), "its own snapshot, and the new leader's");

    cluster.check(leader, "add 1", 1);
    cluster.running.clear();
    (1..=3).for_each(|id| cluster.start(dir.path(), id));
    (1..=3).for_each(|id| cluster.check(id, "get", 0));
}

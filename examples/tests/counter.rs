//! The counter in three processes. A program of its own, because child processes would briefly inherit the
//! file locks of other tests.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Lines, Write},
    path::Path,
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
    sync::{Arc, Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};

/// For a process itself: any free port. For a peer: no address yet.
const NO_PORT: &str = "127.0.0.1:0";
/// Requests may time out during an election, or on a loaded machine.
const ATTEMPTS: usize = 30;
const PATIENCE: Duration = Duration::from_secs(120);

fn counter() -> Command {
    Command::new(env!("CARGO_BIN_EXE_counter"))
}

/// Gets `kill -9` when dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

struct Process {
    child: Running,
    input: ChildStdin,
    replies: Lines<BufReader<ChildStdout>>,
    address: String,
}

impl Process {
    fn start(dir: &Path, id: u64) -> Process {
        let mut command = counter();
        command.args(dir.join(id.to_string()).exists().then_some("--restart"));
        command.arg(id.to_string()).arg(dir.join(id.to_string())).args([NO_PORT; 3]);
        command.args((id > 3).then(|| format!("{id}={NO_PORT}")));
        let mut child = Running(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
        let mut replies = BufReader::new(child.0.stdout.take().unwrap()).lines();
        let address = replies.next().unwrap().unwrap().replace("listening on ", "");
        Process { input: child.0.stdin.take().unwrap(), child, replies, address }
    }

    fn ask(&mut self, command: &str) -> String {
        writeln!(self.input, "{command}").unwrap();
        self.replies.next().expect("the process runs").unwrap()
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
        self.connect(id, Process::start(dir, id));
    }

    fn connect(&mut self, id: u64, mut new: Process) {
        for (other_id, other) in &mut self.running {
            assert_eq!(new.ask(&format!("peer {other_id} {}", other.address)), "ok");
            assert_eq!(other.ask(&format!("peer {id} {}", new.address)), "ok");
        }
        self.running.insert(id, new);
    }

    fn kill(&mut self, id: u64) {
        self.running.remove(&id);
        // Another test may get its port.
        for other in self.running.values_mut() {
            _ = other.ask(&format!("peer {id} {NO_PORT}"));
        }
    }

    fn number(&mut self, id: u64, command: &str) -> Option<u64> {
        let reply = self.running.get_mut(&id).unwrap().ask(command);
        (reply != "timed out").then(|| reply.parse().expect(&reply))
    }

    /// Repeats a command that adds `amount` until it has a result. No addition may be lost, and none counted
    /// twice.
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
    for id in 1..=3 {
        cluster.start(dir.path(), id);
    }
    for id in 1..=3 {
        cluster.check(id, "add 1", 1);
    }

    // Should an election be running, any member will do.
    let leader = cluster.number(3, "leader").unwrap().max(1);
    cluster.kill(leader);
    let survivor = leader % 3 + 1;
    cluster.check(survivor, "get", 0);
    for _ in 0..45 {
        cluster.check(survivor, "add 1", 1);
    }
    let mut restarted = Process::start(dir.path(), leader);
    let own_restores = restarted.ask("restores").parse().unwrap();
    cluster.connect(leader, restarted);
    cluster.check(leader, "get", 0);
    assert!(cluster.number(leader, "restores") > Some(own_restores), "the new leader's snapshot");

    cluster.check(leader, "add 1", 1);
    cluster.running.clear();
    for id in 1..=3 {
        cluster.start(dir.path(), id);
    }
    for id in 1..=3 {
        cluster.check(id, "get", 0);
    }
}

#[test]
fn a_restart_needs_the_directory() {
    let dir = tempfile::tempdir().unwrap();
    let run = |flags: &[&str]| counter().args(flags).arg("1").arg(dir.path()).arg(NO_PORT).output().unwrap();
    assert!(String::from_utf8_lossy(&run(&["--restart"]).stderr).contains("holds no member"));
    assert!(run(&[]).status.success());
    assert!(run(&["--restart"]).status.success());
}

/// The additions of 1 at all processes.
#[derive(Default)]
struct Ledger {
    sent: u64,
    /// The totals in their replies. After a lost addition, one would be given twice.
    totals: Vec<u64>,
}

/// A process whose every reply to an addition is followed by another addition.
struct Loaded {
    _child: Running,
    input: Arc<ChildStdin>,
    /// The replies to all other commands.
    replies: mpsc::Receiver<String>,
    address: String,
}

/// Writes a line in one piece, because threads share the pipe. The process may have ended.
fn type_line(mut input: &ChildStdin, line: &str) {
    _ = input.write_all(format!("{line}\n").as_bytes());
}

fn add(input: &ChildStdin, ledger: &Mutex<Ledger>) {
    ledger.lock().unwrap().sent += 1;
    type_line(input, "add 1");
}

#[derive(Default)]
struct LoadedCluster {
    running: BTreeMap<u64, Loaded>,
    ledger: Arc<Mutex<Ledger>>,
    clients: Vec<thread::JoinHandle<()>>,
}

impl LoadedCluster {
    fn start(&mut self, dir: &Path, id: u64) {
        let mut new = Process::start(dir, id);
        for (other_id, other) in &self.running {
            assert_eq!(new.ask(&format!("peer {other_id} {}", other.address)), "ok");
            assert_eq!(self.ask(*other_id, &format!("peer {id} {}", new.address)), "ok");
        }
        let input = Arc::new(new.input);
        let (other_replies, replies) = mpsc::channel();
        self.running
            .insert(id, Loaded { _child: new.child, input: input.clone(), replies, address: new.address });
        let ledger = self.ledger.clone();
        self.clients.push(thread::spawn(move || {
            add(&input, &ledger);
            for reply in new.replies.map_while(Result::ok) {
                let total = reply.parse::<u64>().ok();
                if total.is_some() || reply == "timed out" {
                    ledger.lock().unwrap().totals.extend(total);
                    add(&input, &ledger);
                } else {
                    _ = other_replies.send(reply);
                }
            }
        }));
    }

    fn ask(&self, id: u64, command: &str) -> String {
        type_line(&self.running[&id].input, command);
        self.running[&id].replies.recv_timeout(PATIENCE).unwrap()
    }

    fn kill(&mut self, id: u64) {
        self.running.remove(&id);
        for other in self.running.keys() {
            _ = self.ask(*other, &format!("peer {id} {NO_PORT}"));
        }
    }

    /// Kills and restarts the leader that `asked` knows, or else `asked` itself.
    fn restart_leader(&mut self, dir: &Path, asked: u64) {
        let leader = self.ask(asked, "members").rsplit(' ').next().unwrap().parse().unwrap();
        let victim = if self.running.contains_key(&leader) { leader } else { asked };
        self.kill(victim);
        self.start(dir, victim);
    }

    /// Repeats a membership change until it succeeds, and then waits for several snapshots' worth of
    /// additions.
    fn change(&self, id: u64, command: &str) {
        assert!((0..ATTEMPTS).any(|_| self.ask(id, command) == "ok"), "{command}");
        let acknowledged = || self.ledger.lock().unwrap().totals.len();
        let goal = acknowledged() + 50;
        let began = Instant::now();
        // The additions in flight may all have been lost with a leader.
        add(&self.running[&id].input, &self.ledger);
        while acknowledged() < goal {
            assert!(began.elapsed() < PATIENCE, "no progress after {command}");
            thread::sleep(Duration::from_millis(10));
        }
    }
}

#[test]
fn all_members_are_replaced_under_load_and_kills() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut cluster = LoadedCluster::default();
    for id in 1..=3 {
        cluster.start(dir, id);
    }
    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        let asked = old + 1;
        cluster.change(asked, &format!("learner {new}"));
        // Two founders are lost for good, and the third is removed while it runs.
        if old < 3 {
            cluster.kill(old);
        }
        cluster.start(dir, new);
        cluster.kill(new);
        cluster.start(dir, new);
        cluster.change(asked, &format!("promote {new}"));
        cluster.restart_leader(dir, asked);
        cluster.change(new, &format!("remove {old}"));
    }
    assert_eq!(cluster.running[&3].replies.recv_timeout(PATIENCE), Err(mpsc::RecvTimeoutError::Disconnected));
    cluster.running.clear();
    for client in cluster.clients {
        client.join().unwrap();
    }

    let Ledger { sent, mut totals } = std::mem::take(&mut *cluster.ledger.lock().unwrap());
    println!("{} of {sent} additions were acknowledged", totals.len());
    totals.sort_unstable();
    assert_eq!(totals.windows(2).find(|pair| pair[0] == pair[1]), None);
    let mut cluster = Cluster { seen: *totals.last().unwrap(), sent, ..Cluster::default() };
    for id in 4..=6 {
        cluster.start(dir, id);
    }
    for id in 4..=6 {
        cluster.check(id, "get", 0);
    }
    for process in cluster.running.values_mut() {
        assert!(process.ask("members").starts_with("voters {4, 5, 6}, learners {},"));
    }
}

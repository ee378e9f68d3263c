//! A replicated counter. Start one process for each address, and type commands into any of them:
//!
//! ```sh
//! counter 1 data1 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003
//! ```
//!
//! Each command gets a line in reply. The program ends with its input, after it has transferred its
//! leadership.
//!
//! At every later start, put `--restart` before the id. A member that has lost its directory then fails
//! instead of starting empty.
//!
//! To replace member 1, start a member with a new id. Every command line keeps the initial members'
//! addresses, and from now on adds that of the new member:
//!
//! ```sh
//! counter 4 data4 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003 4=127.0.0.1:7004
//! ```
//!
//! Type `peer 4 127.0.0.1:7004` into the other members, and then `learner 4`, `promote 4` and `remove 1` into
//! one of them.

mod state;
mod tcp;

use oxetcd_consensus::{Member, MemberConfig, Membership, Reply, raftpb::Message};
use state::Counter;
use std::{env, io, net::TcpListener, process::ExitCode, sync::mpsc, thread, time::Instant};
use tcp::Peers;

const USAGE: &str =
    "usage: counter [--restart] ID DIRECTORY ADDRESS_OF_1 ADDRESS_OF_2 ... [LATER_ID=ADDRESS ...]";
const COMMANDS: &str = "the commands are: add AMOUNT, get, leader, restores, peer ID NEW_ADDRESS, \
                        members, learner ID, promote ID, remove ID";
/// The most events in one turn.
const BATCH: usize = 1024;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

enum Event {
    Message(Box<Message>),
    Command(String),
    EndOfInput,
}

fn main() -> ExitCode {
    let Err(error) = start() else { return ExitCode::SUCCESS };
    eprintln!("counter: {error}");
    ExitCode::FAILURE
}

fn start() -> Outcome {
    let mut arguments = env::args().skip(1).peekable();
    let is_restart = arguments.next_if_eq("--restart").is_some();
    let arguments: Vec<_> = arguments.collect();
    let [id, dir, addresses @ ..] = &arguments[..] else { return Err(USAGE.into()) };
    let id: u64 = id.parse().map_err(|_| USAGE)?;
    let mut config = MemberConfig::new(id, []);
    let mut peers = Peers::default();
    let mut own_address = None;
    for argument in addresses {
        let (peer, address) = match argument.split_once('=') {
            Some((peer, address)) => (peer.parse()?, address),
            None => {
                let member_id = config.members.len() as u64 + 1;
                config.members.insert(member_id);
                (member_id, argument.as_str())
            }
        };
        if peer == id {
            own_address = Some(address);
        } else {
            peers.set_address(peer, address.parse()?);
        }
    }
    let own_address = own_address.ok_or(USAGE)?;
    // Far below the defaults, so that a few commands show snapshots.
    config.snapshot_entries = 10;
    config.wal.segment_bytes = 1 << 20;
    let member = if is_restart {
        Member::reopen(dir, config, Counter::default())?
    } else if config.members.contains(&id) {
        Member::open(dir, config, Counter::default())?
    } else {
        Member::join(dir, config, Counter::default())?
    };

    let listener = TcpListener::bind(own_address)?;
    println!("listening on {}", listener.local_addr()?);
    let (commands, events) = mpsc::sync_channel(BATCH);
    let messages = commands.clone();
    thread::spawn(move || {
        tcp::serve(&listener, move |message| _ = messages.send(Event::Message(message.into())))
    });
    thread::spawn(move || {
        let lines = io::stdin().lines().map_while(Result::ok).map(Event::Command);
        lines.chain([Event::EndOfInput]).try_for_each(|event| commands.send(event))
    });
    run(member, peers, &events)
}

fn run(mut member: Member<Counter>, mut peers: Peers, events: &mpsc::Receiver<Event>) -> Outcome {
    let opened = Instant::now();
    let mut has_input = true;
    let mut pending = 0;
    let mut handover = None;
    loop {
        if !has_input && pending == 0 {
            handover.get_or_insert_with(|| member.hand_over());
        }
        let first = events.recv_timeout(member.deadline().saturating_sub(opened.elapsed()));
        for event in first.into_iter().chain(events.try_iter()).take(BATCH) {
            match event {
                Event::Message(message) => member.step(*message),
                Event::Command(line) => match execute(&line, &mut member, &mut peers) {
                    Ok(Some(reply)) => println!("{reply}"),
                    Ok(None) => pending += 1,
                    Err(error) => println!("error: {error}"),
                },
                Event::EndOfInput => has_input = false,
            }
        }
        // With several clients, the request's id would say whose reply this is.
        for (_request, reply) in member.turn(opened.elapsed(), &mut peers)? {
            pending -= 1;
            match reply {
                Reply::Applied(Some(total)) => println!("{total}"),
                Reply::Applied(None) => println!("error: the counter would overflow"),
                Reply::Readable => println!("{}", member.state().total),
                Reply::TimedOut => println!("timed out"),
            }
        }
        for (request, result) in member.take_change_results() {
            if handover == Some(request) {
                // Without a successor, the others hold an election.
                return Ok(());
            }
            pending -= 1;
            match result {
                Ok(()) => println!("ok"),
                Err(error) => println!("error: {error}"),
            }
        }
    }
}

/// Returns the reply, or `None` if a later turn brings it.
fn execute(line: &str, member: &mut Member<Counter>, peers: &mut Peers) -> Outcome<Option<String>> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["add", amount] => member.propose(amount.parse::<u64>()?.to_be_bytes())?,
        ["get"] => member.read(),
        ["learner", id] => member.add_learner(id.parse()?),
        ["promote", id] => member.promote(id.parse()?),
        ["remove", id] => member.remove(id.parse()?),
        ["members"] => {
            let Membership { voters, learners, .. } = member.membership();
            return Ok(Some(format!(
                "voters {voters:?}, learners {learners:?}, leader {}",
                member.status().leader
            )));
        }
        ["leader"] => return Ok(Some(member.status().leader.to_string())),
        ["restores"] => return Ok(Some(member.state().restores.to_string())),
        ["peer", id, address] => {
            peers.set_address(id.parse()?, address.parse()?);
            return Ok(Some("ok".into()));
        }
        _ => return Err(COMMANDS.into()),
    };
    Ok(None)
}

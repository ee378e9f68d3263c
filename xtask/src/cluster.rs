//! `cargo xtask cluster`: runs a local cluster until Ctrl-C, and prints one line per event.
//!
//! Every member is polled a few times a second for its health and its leader; each change is an event. A member that
//! exits, for any reason, is reported and not restarted, and the others keep running.

mod watch;

use crate::{build, postgres};
use anyhow::{Context, Result, ensure};
use clap::Args;
use oxetcd_testkit::{Member, Signal, free_address, set_initial_cluster};
use std::{
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    sync::mpsc::{self, RecvTimeoutError},
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};
use watch::Watch;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Members beyond this many make a cluster slower and no safer.
const MOST_MEMBERS: u16 = 9;
/// The ports of member 1, and the offset between members.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
const STEP: u16 = 10_000;

#[derive(Args)]
pub(crate) struct Options {
    /// Number of members.
    #[arg(long, default_value_t = 3)]
    members: u16,
    /// The program to start; ours, built for release, by default.
    #[arg(long)]
    server: Option<PathBuf>,
    /// Directory for data and logs. It is kept, and a cluster in it is restarted; a temporary
    /// folder by default.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Store the data in a temporary PostgreSQL server, or in `OXETCD_TEST_POSTGRES_URL`, until Ctrl-C.
    #[arg(long)]
    postgres: bool,
    /// Extra flags for every member.
    #[arg(last = true)]
    extra: Vec<String>,
}

/// A member and its last observed state.
struct Observed {
    server: Member,
    ready: bool,
    ended: bool,
}

/// Prints events with timestamps.
struct Teller(Instant);

impl Teller {
    fn say(&self, who: &str, what: &str) {
        println!("{:>8.1} s  {who:<8} {what}", self.0.elapsed().as_secs_f64());
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!((1..=MOST_MEMBERS).contains(&options.members), "a cluster has 1 to {MOST_MEMBERS} members");
    let database = options.postgres.then(postgres::start).transpose()?;
    let program = match &options.server {
        Some(program) => program.clone(),
        None => build::release()?.join("etcd"),
    };
    let temporary = TempDir::with_prefix("cluster-")?;
    let dir = options.dir.as_deref().unwrap_or(temporary.path());
    std::fs::create_dir_all(dir).with_context(|| format!("cannot make {}", dir.display()))?;
    let interrupted = interrupted()?;
    let teller = Teller(Instant::now());
    let mut extra = options.extra.clone();
    if let Some(database) = &database {
        let flag = format!("--datastore-endpoint={}", database.url());
        if database.is_temporary() {
            teller.say("postgres", &format!("ready; more members join with '{flag}'"));
        }
        extra.push(flag);
    }
    let mut members = start(options.members, &extra, &program, dir, &teller)?;
    teller.say("cluster", &format!("data and logs in {}; Ctrl-C stops all", dir.display()));
    let mut watch = Watch::new()?;
    let mut announced = false;
    while let Err(RecvTimeoutError::Timeout) = interrupted.recv_timeout(LOOK_EVERY) {
        for member in &mut members {
            look(member, &teller)?;
        }
        if members.iter().all(|member| member.ended) {
            teller.say("cluster", "all members have exited");
            return Ok(());
        }
        let there = members.iter().filter(|member| member.ready && !member.ended);
        if let Some(leader) =
            watch.leader(there.map(|member| (member.server.name.as_str(), member.server.client)))
        {
            teller.say("cluster", &leader);
        }
        if !announced && members.iter().all(|member| member.ready) {
            announced = true;
            let endpoints: Vec<String> =
                members.iter().map(|member| member.server.client.to_string()).collect();
            teller.say("cluster", &format!("ready: export ETCDCTL_ENDPOINTS={}", endpoints.join(",")));
        }
    }
    stop(members, &teller)
}

/// Starts all members without waiting: none serves before there is a quorum.
fn start(count: u16, extra: &[String], program: &Path, dir: &Path, teller: &Teller) -> Result<Vec<Observed>> {
    let member = |(number, at)| Member::at(program, &format!("m{number}"), dir, at).quiet().with_flags(extra);
    let mut servers: Vec<_> = (1..).zip(addresses(count)).map(member).collect();
    set_initial_cluster(&mut servers);
    let mut members = Vec::new();
    for mut server in servers {
        server.log_file = Some(server.data_dir.with_extension("log"));
        server.spawn()?;
        teller
            .say(&server.name, &format!("started, pid {}, peers at {}", server.process().pid(), server.peer));
        members.push(Observed { server, ready: false, ended: false });
    }
    Ok(members)
}

/// The same ports each time if they are free, because reused data dirs refer to them. Otherwise any free ports.
fn addresses(members: u16) -> Vec<[SocketAddr; 2]> {
    let local = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let usual = (0..members.min(u16::MAX / STEP))
        .map(|at| [CLIENT_PORT, PEER_PORT].map(|port| local(port + at * STEP)));
    let usual: Vec<[SocketAddr; 2]> = usual.collect();
    let free = |address: SocketAddr| TcpListener::bind(address).is_ok();
    if usual.len() == usize::from(members) && usual.iter().flatten().copied().all(free) {
        return usual;
    }
    (0..members).map(|_| [free_address(), free_address()]).collect()
}

fn look(member: &mut Observed, teller: &Teller) -> Result<()> {
    if member.ended {
        return Ok(());
    }
    if let Some(status) = member.server.process().status() {
        member.ended = true;
        let log = member.server.process().log_tail();
        teller.say(
            &member.server.name,
            &format!("ended ({status}){}{log}", if log.is_empty() { "" } else { "; its log:\n" }),
        );
    } else if !member.ready && member.server.is_serving() {
        member.ready = true;
        teller.say(&member.server.name, &format!("ready, serves clients at http://{}", member.server.client));
    }
    Ok(())
}

/// Sends SIGTERM to all members, then waits for each.
fn stop(mut members: Vec<Observed>, teller: &Teller) -> Result<()> {
    members.retain(|member| !member.ended);
    for member in &mut members {
        teller.say(&member.server.name, "is stopped");
        member.server.process().signal(Signal::TERM);
    }
    for Observed { server, .. } in members {
        server.stop();
        teller.say(&server.name, "has ended");
    }
    Ok(())
}

/// A channel that receives a message on Ctrl-C or SIGTERM.
fn interrupted() -> Result<mpsc::Receiver<()>> {
    let (send, receive) = mpsc::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut terminated = {
        let _entered = runtime.enter();
        signal(SignalKind::terminate())?
    };
    std::thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                _ = tokio::signal::ctrl_c() => {}
                _ = terminated.recv() => {}
            }
        });
        let _ = send.send(());
    });
    Ok(receive)
}

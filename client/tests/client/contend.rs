//! Clients lock, campaign, watch and renew, while clients, connections, proxies and members fail. Half of
//! their calls may be dropped at any moment, and the session goes on with the next one. A third of the
//! clients call the members, a third `etcd grpc-proxy`, a third `etcd gateway`. On PostgreSQL, members also
//! pause, lose their connections to it, and see it fail over.
//!
//! Each holder writes its fence, in a transaction that compares. Afterwards the store's history tells for
//! each such write who was first in line at that revision: no other client may have written. Holders also
//! note by the clock when they held for certain: no two of these times may overlap. What each watch received
//! must be a piece of the history without a gap. And when a holder is killed, its lease is followed until it
//! is gone: only a new leader may extend it.
//!
//! [`users`] has the contest through the Lock and Election services, with authentication.
//! `cargo xtask contend --help` has the settings of both.

mod board;
mod contender;
mod service_client;
mod users;
mod vigil;
mod watcher;

use crate::{
    members::{Members, PATIENCE},
    proxy::{Direction, Fault, Position},
    relay::Relay,
};
use board::{Board, Line};
use contender::Contender;
use oxetcd_testkit::{FaultyPostgres, Postgres};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

const CLIENTS: usize = 50;
const WATCHERS: usize = 6;
const MEMBERS: usize = 3;
const DEFAULT_S: u64 = 8;
/// Minimum number of holders per queue, and of watches with events. The run continues without faults until it
/// is reached.
const LEAST_TURNS: usize = 10;
/// Lease TTL: how long a dead client's key remains if the leader does not change.
const TTL_S: i64 = 2;

fn setting<T: std::str::FromStr>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} cannot be {text:?}")))
}

/// Faults are numbered below `ALL`. Those below `OF_CLIENTS` hit clients.
const ALL: u32 = 100;
const OF_CLIENTS: u32 = 55;
/// Replaces `ALL` when database faults are included.
const WITH_DATABASE: u32 = 107;
/// Database faults that even a short run injects: a pause, cut connections and a promotion.
const CERTAIN: [u32; 3] = [ALL, WITH_DATABASE - 2, WITH_DATABASE - 1];

/// Everything that can fail.
struct World {
    contenders: Vec<Contender>,
    relays: [Relay; 2],
    members: Members,
    database: Option<FaultyPostgres>,
}

impl World {
    /// The fault with the number `kind`.
    async fn fault(&mut self, kind: u32, random: &mut StdRng, board: &Board) {
        let client = random.random_range(0..self.contenders.len());
        let member = random.random_range(0..MEMBERS);
        match kind {
            0..40 => {
                let holder = random.random_bool(0.5).then(|| board.holder()).flatten();
                self.contenders[holder.unwrap_or(client)].crash(board);
            }
            40..OF_CLIENTS => self.contenders[client].give_up(board),
            OF_CLIENTS..62 => {
                board.count("connections cut");
                self.members.front(member).cut();
            }
            62..87 => {
                let time = Duration::from_millis(random.random_range(0..3000));
                let (fault, name) = match random.random_range(0..3) {
                    0 => (Fault::Cut, "connections cut"),
                    1 => (Fault::Hold(time), "connections held back"),
                    _ => (Fault::Swallow(time), "connections swallowed"),
                };
                let direction = if random.random() { Direction::Requests } else { Direction::Answers };
                let position = match random.random() {
                    true => Position::Byte(random.random_range(0..4000)),
                    false => Position::Message(random.random_range(0..20)),
                };
                board.count(name);
                self.members.front(member).fail_at(direction, position, fault);
            }
            87..91 => {
                board.count("proxies killed");
                self.relays[random.random_range(0..2)].kill_and_restart().await;
            }
            91..93 => {
                board.count("members restarted");
                self.members.restart(member).await;
            }
            93..ALL => {
                board.count("members killed");
                self.members.kill_and_restart(member).await;
            }
            ALL..103 => {
                board.count("members paused");
                self.members.pause(member, Duration::from_millis(random.random_range(0..2500))).await;
            }
            kind => self.fail_database(kind == WITH_DATABASE - 1, random.random_bool(0.3), board),
        }
    }

    /// Blocks the test's own thread, but none of its tasks.
    fn fail_database(&mut self, fails_over: bool, is_fenced: bool, board: &Board) {
        let Some(database) = &mut self.database else { return };
        if fails_over && is_fenced && database.fail_over() {
            board.count("standbys promoted");
        } else if fails_over && database.supersede() {
            board.count("standbys promoted beside a running primary");
        } else {
            board.count("database connections cut");
            database.cut_connections();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn contend() {
    run(&[], None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn on_postgres() {
    let Some(postgres) = Postgres::any() else { return };
    let database = FaultyPostgres::new(postgres);
    run(&["--datastore-endpoint", &database.url()], Some(database)).await;
}

/// `flags` are for the members.
async fn run(flags: &[&str], database: Option<FaultyPostgres>) {
    let wanted = Duration::from_secs(setting("OXETCD_CONTEND_S").unwrap_or(DEFAULT_S));
    let seed = setting("OXETCD_SEED").unwrap_or(1);
    let only_clients = setting::<String>("OXETCD_CONTEND_FAULTS").is_some_and(|faults| faults == "clients");
    println!("OXETCD_SEED={seed}{}", if only_clients { ", only clients die" } else { "" });
    let kinds = if only_clients { OF_CLIENTS } else { database.as_ref().map_or(ALL, |_| WITH_DATABASE) };
    let mut random = StdRng::seed_from_u64(seed);
    let members = Members::start_with(MEMBERS, flags).await;
    let direct = members.endpoints();
    let relays =
        [Relay::start("grpc-proxy", &direct, &[]).await, Relay::start("gateway", &direct, &[]).await];
    let routes = [direct, relays[0].endpoints(), relays[1].endpoints()];
    let route = |number: usize| routes[number % routes.len()].clone();
    let client = crate::members::client(members.endpoints()).await;
    let board = Arc::new(Board::new(&client));
    board.follow();
    let clients = 0..CLIENTS;
    let contenders =
        clients.map(|number| Contender::start(number, route(number), board.clone(), seed)).collect();
    let watchers: Vec<_> =
        (0..WATCHERS).map(|number| tokio::spawn(watcher::watch(route(number), board.clone()))).collect();
    let mut world = World { contenders, relays, members, database };

    let began = Instant::now();
    let mut certain = CERTAIN.into_iter().filter(|kind| *kind < kinds);
    while let Some(kind) = match began.elapsed() < wanted {
        true => Some(random.random_range(0..kinds)),
        false => certain.next(),
    } {
        world.fault(kind, &mut random, &board).await;
        board.assert_no_violation();
        tokio::time::sleep(Duration::from_millis(random.random_range(20..250))).await;
    }
    // On a busy machine, and with unlucky faults, most of the time may have gone by in elections.
    while board.turns(Line::Lock).min(board.turns(Line::Election)).min(board.watches()) < LEAST_TURNS {
        assert!(began.elapsed() < wanted + PATIENCE, "it does not go on: {board}");
        if began.elapsed() > wanted + PATIENCE / 4 {
            // Reduce the contenders: on a slow machine their short leases expire before their turn.
            world.contenders.truncate(routes.len());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // Kill all contenders. Their keys expire with their leases.
    world.contenders.clear();
    board.end_watches();
    let died = Instant::now();
    board.wait_until_empty(died + PATIENCE).await;
    println!("the last went {:?} after the last client", died.elapsed());
    for watcher in watchers {
        watcher.await.expect("a watcher does not panic");
    }
    board.judge(&client).await;
    println!("{board}");
}

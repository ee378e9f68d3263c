//! A client that contends for the lock and the election. It has its own runtime, so it can be killed abruptly
//! like a process.

use super::{
    TTL_S,
    board::{Board, Line},
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{Compare, PutRequest, RequestOp, TxnRequest, request_op::Request};
use oxetcd_client::{
    Client, Error,
    concurrency::{self, Election, Mutex, Session},
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    runtime::{Builder, Runtime},
    task::JoinHandle,
    time::{error::Elapsed, timeout},
};

type Failure = concurrency::Error<Error>;

/// Longest timeout of a call that is meant to be cancelled.
const SHORT: Duration = Duration::from_millis(400);
const FOR_EVER: Duration = Duration::from_secs(3600);
/// Wait after something went wrong.
const PAUSE: Duration = Duration::from_millis(20);

/// A client, alive or not.
pub(super) struct Contender {
    number: usize,
    endpoints: Vec<String>,
    board: Arc<Board>,
    /// Seeds each life of the client.
    random: StdRng,
    runtime: Option<Runtime>,
    task: Option<JoinHandle<()>>,
}

impl Contender {
    pub(super) fn start(number: usize, endpoints: Vec<String>, board: Arc<Board>, seed: u64) -> Self {
        let random = StdRng::seed_from_u64(seed ^ ((number as u64 + 1) << 32));
        let mut contender = Contender { number, endpoints, board, random, runtime: None, task: None };
        contender.begin();
        contender
    }

    fn begin(&mut self) {
        let new = || Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let runtime = self.runtime.get_or_insert_with(new);
        let random = StdRng::from_rng(&mut self.random);
        let work = contend(self.number, self.endpoints.clone(), self.board.clone(), random);
        self.task = Some(runtime.spawn(work));
    }

    /// Kills the client and starts a replacement.
    pub(super) fn crash(&mut self, board: &Board) {
        self.stop();
        board.died(self.number);
        self.begin();
    }

    /// Cancels the client's work, lets it clean up, and starts over.
    pub(super) fn give_up(&mut self, board: &Board) {
        board.count("tasks dropped");
        if let Some(task) = self.task.take() {
            task.abort();
        }
        self.begin();
    }

    /// Kills the client.
    fn stop(&mut self) {
        self.task = None;
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Contender {
    fn drop(&mut self) {
        self.stop();
    }
}

async fn contend(number: usize, endpoints: Vec<String>, board: Arc<Board>, mut random: StdRng) {
    let client = crate::members::client(endpoints).await;
    loop {
        if let Err(error) = presence(number, &client, &board, &mut random).await {
            board.failed(&error);
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Takes turns for as long as one session lives.
async fn presence(number: usize, client: &Client, board: &Board, random: &mut StdRng) -> Result<(), Failure> {
    let session = Session::new(client.clone(), TTL_S).await?;
    let lock_first = number.is_multiple_of(2);
    loop {
        if lock_first {
            lock(number, &session, board, random).await?;
        }
        lead(number, &session, board, random).await?;
        if !lock_first {
            lock(number, &session, board, random).await?;
        }
    }
}

async fn lock(
    number: usize,
    session: &Session<Client>,
    board: &Board,
    random: &mut StdRng,
) -> Result<(), Failure> {
    let mut mutex = Mutex::new(session, Line::Lock.name());
    while !in_time(timeout(patience(random), mutex.lock()).await, board)? {}
    let (key, fence) = mutex.key().cloned().zip(mutex.revision()).expect("the lock was taken");
    let owner = mutex.fence();
    hold(number, session, board, Line::Lock, owner, key, fence).await?;
    // The release continues after its caller is dropped, and the session takes the next turn.
    in_time(timeout(patience(random), mutex.unlock()).await, board).map(drop)
}

/// Draws the timeout after which the next call is cancelled.
fn patience(random: &mut StdRng) -> Duration {
    match random.random_range(0..4) {
        0 => SHORT.mul_f64(random.random()),
        // Short enough to cancel the call during its first requests.
        1 => (SHORT / 100).mul_f64(random.random()),
        _ => FOR_EVER,
    }
}

/// Whether a call came to an end before it was dropped.
fn in_time(outcome: Result<Result<(), Failure>, Elapsed>, board: &Board) -> Result<bool, Failure> {
    match outcome {
        Ok(done) => done.map(|()| true),
        Err(_) => {
            board.count("calls dropped by sessions that went on");
            Ok(false)
        }
    }
}

async fn lead(
    number: usize,
    session: &Session<Client>,
    board: &Board,
    random: &mut StdRng,
) -> Result<(), Failure> {
    let mut election = Election::new(session, Line::Election.name());
    while !in_time(timeout(patience(random), election.campaign(format!("client {number}"))).await, board)? {}
    let leader = election.leader_key().expect("the election was won").clone();
    let owner = election.fence();
    hold(number, session, board, Line::Election, owner, leader.key, leader.rev).await?;
    in_time(timeout(patience(random), election.proclaim("and goes")).await, board)?;
    in_time(timeout(patience(random), election.resign()).await, board).map(drop)
}

/// Makes a fenced write as the holder, and records the interval of ownership.
async fn hold(
    number: usize,
    session: &Session<Client>,
    board: &Board,
    line: Line,
    owner: Compare,
    key: Bytes,
    fence: i64,
) -> Result<(), Failure> {
    let since = Instant::now();
    board.holds(line, number, session.lease());
    tokio::task::yield_now().await;
    let put =
        PutRequest { key: line.record().into(), value: Board::entry(fence, &key), ..Default::default() };
    let success = vec![RequestOp { request: Some(Request::RequestPut(put)) }];
    let txn = TxnRequest { compare: vec![owner], success, failure: Vec::new() };
    let written = session.kv().txn(txn).await?.succeeded;
    let until = Instant::now();
    // A session that is alive now was alive at `until`, so there was no other holder.
    if session.is_alive() {
        board.held(line, since, until);
        if !written {
            board.violated(format!("{fence} of {} was refused while its lease lived", line.name()));
        }
    }
    Ok(())
}

//! `lock`: holds a named lock until ^C, or while a command runs.
//!
//! However the command ends, the session's lease is revoked, so that the next waiter gets the lock at once;
//! only a killed process leaves its lock to expire with the lease's TTL.

use super::{
    bad_args, close_session, exec, failed, held_key::HeldKey, locked_command::LockedCommand, open_session,
};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind},
    ctl::{CONCURRENCY, Session},
    exit,
    interrupt::{Interrupt, released_by},
    waiting,
};
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_client::Client;
use oxetcd_concurrency as concurrency;
use rustix::process::Signal;
use std::{cell::Cell, ffi::OsStr, os::unix::ffi::OsStrExt as _, time::Duration};
use tokio::time::{Instant, timeout_at};

/// How long the read of the lock's key may take after the command has finished.
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(2);

static TTL: Flag =
    Flag::new("ttl", Kind::Int, "10", "seconds until the lock expires if its holder stops responding");

static WAIT: Flag = Flag::new(
    "wait",
    Kind::Duration,
    "0s",
    "give up after this time, with exit code 75; 0 only tries, and without the flag there is no limit",
);
static KEEP_RUNNING: Flag = Flag::switch("keep-running", "let the command finish if the lock is lost");

pub(super) static LOCK: Command = Command {
    usage: "<lockname> [exec-command arg1 arg2 ...]",
    example: "  etcdctl lock nightly-job -- sleep 5",
    group: Some(CONCURRENCY),
    long: "Acquires a named lock and holds it until interrupted.
Given a command, runs it while holding the lock, and releases the lock when it exits. The command gets the lock's
key in ETCD_LOCK_KEY, and in ETCD_LOCK_REV a fencing token that is higher for every later holder. If the lock is
lost meanwhile, the command gets SIGTERM, and SIGKILL five seconds later, and etcdctl fails.",
    flags: &[&KEEP_RUNNING, &TTL, &WAIT],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("lock", "Holds a named lock")
};

type Mutex = concurrency::Mutex<Client>;

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let Some((name, command)) = invocation.matches.args.split_first() else {
        return Err(bad_args("lock takes a lock name argument and an optional command to execute"));
    };
    let name = name.clone();
    let command = command.to_vec();
    let ttl_s = super::session_ttl_s(invocation.matches.int(&TTL));
    let session = Session::begin(invocation)?;
    session.out.make_lossy()?;
    let keeps_running = invocation.matches.bool(&KEEP_RUNNING);
    let wait = invocation.matches.is_set(&WAIT).then(|| invocation.matches.duration(&WAIT).wait());
    let give_up_at = wait.map(|wait| Instant::now() + wait);
    // The calls that take a free lock get the usual time, however short the wait is.
    let calls_end_at = give_up_at.map(|at| at.max(session.deadline()));
    let client = session.connect().await?;
    let lease_session =
        until(calls_end_at, open_session(&session, &client, ttl_s)).await.ok_or_else(timed_out)??;
    let mut interrupt = Interrupt::listen()?;
    let mut mutex = Mutex::new(&lease_session, &name);
    let locked = tokio::select! {
        // The command must not start after a signal.
        biased;
        _ = interrupt.received() => Err(failed("context canceled")),
        locked = acquire(&mut mutex, give_up_at, calls_end_at) => locked,
    };
    let result = match locked {
        Ok(()) if command.is_empty() => tokio::select! {
            lost = hold(&session, &client, &mutex) => lost,
            closed = session.out.closed() => Err(closed),
            signal = interrupt.received() => released_by(signal),
        },
        Ok(()) => {
            let ttl = Duration::from_secs(ttl_s.unsigned_abs());
            run_guarded(&session, &mutex, &command, keeps_running, ttl, &mut interrupt).await
        }
        Err(failure) => Err(failure),
    };
    close_session(&session, lease_session).await;
    result
}

/// Takes the lock, and waits for it until `give_up_at`.
async fn acquire(
    mutex: &mut Mutex,
    give_up_at: Option<Instant>,
    calls_end_at: Option<Instant>,
) -> Result<(), Failure> {
    let is_held = || Failure::new(exit::LOCK_HELD, "the lock is held by another client");
    if give_up_at.is_some() {
        match until(calls_end_at, mutex.try_lock()).await.ok_or_else(timed_out)? {
            Err(concurrency::Error::Locked) if give_up_at > Some(Instant::now()) => {}
            Err(concurrency::Error::Locked) => return Err(is_held()),
            tried => return tried.map_err(failed),
        }
    }
    let locking = waiting::explain("the lock; Ctrl+C leaves the queue", mutex.lock());
    until(give_up_at, locking).await.ok_or_else(is_held)?.map_err(failed)
}

/// The result of `work`, unless `deadline` passes first.
async fn until<T>(deadline: Option<Instant>, work: impl Future<Output = T>) -> Option<T> {
    match deadline {
        Some(deadline) => timeout_at(deadline, work).await.ok(),
        None => Some(work.await),
    }
}

fn timed_out() -> Failure {
    failed(oxetcd_client::Error::DeadlineExceeded)
}

/// Prints the lock's key, and holds the lock until it is lost.
async fn hold(session: &Session, client: &Client, mutex: &Mutex) -> Result<(), Failure> {
    let held = held_key(mutex);
    let key = held.key.clone();
    let found = client.range(RangeRequest { key, ..RangeRequest::default() }).await.map_err(failed)?;
    if found.kvs.is_empty() {
        return Err(failed("lock lost on init"));
    }
    session.show(&found)?;
    session.out.flush();
    held.lost().await;
    Err(failed("session expired"))
}

/// Runs the command, and fails if the lock did not last as long.
async fn run_guarded(
    session: &Session,
    mutex: &Mutex,
    command: &[Vec<u8>],
    keeps_running: bool,
    ttl: Duration,
    interrupt: &mut Interrupt,
) -> Result<(), Failure> {
    let held = held_key(mutex);
    let is_lost = Cell::new(false);
    let must_stop = async {
        held.lost().await;
        is_lost.set(true);
        if keeps_running {
            errln!("Warning: the lock is lost; another holder may run beside the command");
            std::future::pending::<()>().await;
        }
        errln!("The lock is lost, so the command is stopped; --keep-running would let it finish");
    };
    let lease_ttl = (!keeps_running).then_some(ttl);
    let result = run_command(session, mutex, command, lease_ttl, interrupt, must_stop).await;
    if !is_lost.get() {
        // The news of a loss may still be on its way. If the cluster does not answer, the last renewal
        // decides.
        let has_lease = mutex.is_held();
        let deadline = session.deadline().min(Instant::now() + LAST_READ_TIMEOUT);
        let is_held = match timeout_at(deadline, held.held_at()).await {
            Ok(Ok(revision)) => revision.is_some(),
            _ => has_lease,
        };
        if is_held {
            return result;
        }
    }
    // The exit code of a command that was stopped says nothing about its work.
    let was_stopped = is_lost.get() && !keeps_running;
    let code = result.err().filter(|_| !was_stopped).map_or(exit::ERROR, |failure| failure.code);
    Err(Failure::new(code, "the lock was lost while the command ran"))
}

fn held_key(mutex: &Mutex) -> HeldKey<'_> {
    let key = mutex.key().cloned().unwrap_or_default();
    HeldKey { session: mutex.session(), key, create_revision: mutex.revision().unwrap_or_default() }
}

/// Runs the command to completion, or until `must_stop` resolves. [`LockedCommand::spawn`] explains `lease_ttl`.
async fn run_command(
    session: &Session,
    mutex: &Mutex,
    command: &[Vec<u8>],
    lease_ttl: Option<Duration>,
    interrupt: &mut Interrupt,
    must_stop: impl Future<Output = ()>,
) -> Result<(), Failure> {
    // SIGQUIT would otherwise kill etcdctl alone, and the command would outlive its lock.
    interrupt.add_unless_ignored(Signal::QUIT)?;
    let key = mutex.key().cloned().unwrap_or_default();
    let revision = mutex.header().map_or(0, |header| header.revision);
    let mut child = session.child_command(command);
    child.env("ETCD_LOCK_KEY", OsStr::from_bytes(&key)).env("ETCD_LOCK_REV", revision.to_string());
    let child = LockedCommand::spawn(&mut child, lease_ttl)
        .map_err(|error| failed(exec::describe_spawn_error(&command[0], &error)))?;
    let status = child.wait(interrupt, must_stop).await.map_err(failed)?;
    if status.success() {
        return Ok(());
    }
    // A process killed by a signal has no exit code. Go reports -1, which becomes 255.
    let code = status.code().map_or(u8::MAX, |code| u8::try_from(code).unwrap_or(exit::ERROR));
    Err(Failure::new(code, exec::describe(status)))
}

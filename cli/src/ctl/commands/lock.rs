//! `lock`: holds a named lock until ^C, or while a command runs.
//!
//! However the command ends, the session's lease is revoked, so that the next waiter gets the lock at once;
//! only a killed process leaves its lock to expire with the lease's TTL.

use super::{
    bad_args, close_session, exec, failed,
    held_key::HeldKey,
    locked_command::{self, Witness},
    open_session,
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
use std::{
    ffi::{OsStr, OsString},
    os::unix::ffi::{OsStrExt as _, OsStringExt as _},
    process::Stdio,
    time::Duration,
};

/// How long the read of the lock's key may take after the command has finished.
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(2);

static TTL: Flag =
    Flag::new("ttl", Kind::Int, "10", "seconds until the lock expires if its holder stops responding");

pub(super) static LOCK: Command = Command {
    usage: "<lockname> [exec-command arg1 arg2 ...]",
    example: "  etcdctl lock nightly-job -- sleep 5",
    group: Some(CONCURRENCY),
    long: "Acquires a named lock and holds it until interrupted.
Given a command, runs it while holding the lock, and releases the lock when it exits. The command gets the lock's
key in ETCD_LOCK_KEY, and in ETCD_LOCK_REV a fencing token that is higher for every later holder. If the lock is
lost meanwhile, etcdctl warns, lets the command finish, and exits with its code, or with 1 if that is 0.",
    flags: &[&TTL],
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
    let client = session.connect().await?;
    let lease_session = open_session(&session, &client, ttl_s).await?;
    let mut interrupt = Interrupt::listen()?;
    let mut mutex = Mutex::new(&lease_session, &name);
    let locked = tokio::select! {
        // The command must not start after a signal.
        biased;
        _ = interrupt.received() => Err(failed("context canceled")),
        locked = waiting::explain("the lock; Ctrl+C leaves the queue", mutex.lock()) => locked.map_err(failed),
    };
    let result = match locked {
        Ok(()) if command.is_empty() => tokio::select! {
            lost = hold(&session, &client, &mutex) => lost,
            closed = session.out.closed() => Err(closed),
            signal = interrupt.received() => released_by(signal),
        },
        Ok(()) => run_guarded(&session, &mutex, &command, &mut interrupt).await,
        Err(failure) => Err(failure),
    };
    close_session(&session, lease_session).await;
    result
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

/// Runs the command, and fails if the lock did not last as long. The command is not stopped, as that could do
/// more harm.
async fn run_guarded(
    session: &Session,
    mutex: &Mutex,
    command: &[Vec<u8>],
    interrupt: &mut Interrupt,
) -> Result<(), Failure> {
    let held = held_key(mutex);
    let mut running = std::pin::pin!(run_command(mutex, command, interrupt));
    let finished = tokio::select! {
        result = &mut running => Some(result),
        () = held.lost() => None,
    };
    if let Some(result) = &finished {
        // The news of a loss may still be on its way. If the cluster does not answer, the last renewal
        // decides.
        let has_lease = mutex.is_held();
        let deadline = session.deadline().min(tokio::time::Instant::now() + LAST_READ_TIMEOUT);
        let is_held = match tokio::time::timeout_at(deadline, held.held_at()).await {
            Ok(Ok(revision)) => revision.is_some(),
            _ => has_lease,
        };
        if is_held {
            return result.clone();
        }
    }
    errln!("Warning: the lock is lost; another holder may run beside the command");
    match finished {
        Some(result) => result?,
        None => running.await?,
    }
    Err(failed("the lock was lost while the command ran"))
}

fn held_key(mutex: &Mutex) -> HeldKey<'_> {
    let key = mutex.key().cloned().unwrap_or_default();
    HeldKey { session: mutex.session(), key, create_revision: mutex.revision().unwrap_or_default() }
}

/// Runs the command to completion.
async fn run_command(mutex: &Mutex, command: &[Vec<u8>], interrupt: &mut Interrupt) -> Result<(), Failure> {
    // SIGQUIT would otherwise kill etcdctl alone, and the command would outlive its lock.
    interrupt.add_unless_ignored(Signal::QUIT)?;
    let words: Vec<_> = command.iter().map(|word| OsString::from_vec(word.clone())).collect();
    let key = mutex.key().cloned().unwrap_or_default();
    let revision = mutex.header().map_or(0, |header| header.revision);
    let witness = Witness::start();
    let child = tokio::process::Command::new(&words[0])
        .args(&words[1..])
        .env("ETCD_LOCK_KEY", OsStr::from_bytes(&key))
        .env("ETCD_LOCK_REV", revision.to_string())
        .stdin(Stdio::null())
        .spawn()
        .map_err(|error| failed(exec::describe_spawn_error(&command[0], &error)))?;
    let status = locked_command::wait(child, witness, interrupt).await.map_err(failed)?;
    if status.success() {
        return Ok(());
    }
    // A process killed by a signal has no exit code. Go reports -1, which becomes 255.
    let code = status.code().map_or(u8::MAX, |code| u8::try_from(code).unwrap_or(exit::ERROR));
    Err(Failure::new(code, exec::describe(status)))
}

//! Writes at a leader whose syncs are slow.

use super::members::{Members, put};
use crate::command;
use anyhow::{Context, Result, ensure};
use oxetcd_testkit::Process;
use std::{
    process::Command,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use tonic::transport::Channel;

/// Long enough to hide the cost of tracing, and too short to cause an election.
pub(super) const SYNC: Duration = Duration::from_millis(200);

/// Delays each sync of the leader's write-ahead log until the result is dropped.
pub(super) fn delay_syncs(members: &Members) -> Result<Process> {
    command::output_of(Command::new("strace").arg("-V")).context("the slow disk needs strace")?;
    let mut strace = Command::new("strace");
    strace.args(["-f", "-p", &members.leader().process().pid().to_string(), "-P"]).arg(members.leader_wal());
    strace.args(["-e", "trace=fdatasync,fsync", "-e"]);
    strace.arg(format!("inject=fdatasync,fsync:delay_exit={}", SYNC.as_micros()));
    let tracer = Process::spawn(strace);
    let attached = tracer.wait_until(|| tracer.log().contains("attached").then_some(()));
    attached.context("strace cannot attach to the leader")?;
    Ok(tracer)
}

/// The latency of a put during whose sync a second one arrives.
pub(super) async fn first_of_two_writes(leader: &Channel) -> Result<Duration> {
    // Lets the syncs of earlier writes end.
    sleep(2 * SYNC).await;
    let began = Instant::now();
    let first = async { put(leader).await.map(|()| began.elapsed()) };
    let second = async {
        sleep(SYNC / 2).await;
        put(leader).await
    };
    let (wait, ()) = tokio::try_join!(first, second)?;
    ensure!(began.elapsed() >= SYNC, "strace has not delayed the syncs");
    Ok(wait)
}

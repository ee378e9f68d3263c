//! The table of waits: how long clients of three members with default timeouts wait in each situation.

use super::outage::{self, KEY, Outage, grant, put, renew};
use crate::{
    bench::{Figure, Table},
    command,
    dial::connect,
    link::{Link, Traffic},
    target::{Source, Target},
};
use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::{Member, Process, Signal};
use std::{
    process::Command,
    time::{Duration, Instant},
};
use tokio::{
    runtime::Runtime,
    time::{sleep, timeout},
};
use tonic::transport::Channel;

/// Ends a measurement that hangs.
const LIMIT: Duration = Duration::from_secs(120);
/// The delay of a slow disk's sync: long enough to hide the cost of tracing, and too short for an election.
const SLOW_SYNC: Duration = Duration::from_millis(200);
const FAR_LINK: Link = Link { bytes_per_s: 100_000_000, rtt_ms: 50 };
const LEASES: usize = 30;
const GETS_PER_S: usize = 100;

/// The column of one server. Each row's name is its situation, its measurement and its unit.
pub(super) struct Column<'a> {
    pub(super) table: &'a mut Table,
    pub(super) index: usize,
    pub(super) source: &'a Source,
    pub(super) rounds: usize,
    /// Its worker threads run the relays, also while this thread waits for the members to start.
    pub(super) runtime: Runtime,
}

impl Column<'_> {
    pub(super) fn measure(&mut self) -> Result<()> {
        command::output_of(Command::new("strace").arg("-V")).context("the slow disk needs strace")?;
        self.after_signal("Leader killed", Signal::KILL)?;
        self.after_signal("Leader frozen", Signal::STOP)?;
        self.with_slow_disk()?;
        self.far_apart()
    }

    fn run<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.runtime.block_on(async { timeout(LIMIT, work).await.context("the cluster does not respond")? })
    }

    /// Records `wait` as a multiple of `unit`. The table shows the median of a row's values.
    fn record(&mut self, row: &str, wait: Duration, unit: Duration) {
        self.table.add(row, Figure::Plain, self.index, wait.div_duration_f64(unit));
    }

    fn after_signal(&mut self, situation: &str, signal: Signal) -> Result<()> {
        let mut all_failed_calls = 0;
        for _ in 0..self.rounds {
            let target = Target::cluster(self.source, None, 3)?;
            let follower = self.run(connect_to_follower(&target))?;
            let Outage { first_put, writers, renewals, failed_calls } =
                self.run(outage::measure(target.first(), &follower, signal))?;
            for (what, wait) in
                [("the first new put", first_put), ("busy writers", writers), ("renewals", renewals)]
            {
                self.record(&format!("{situation}|{what}|seconds"), wait, Duration::from_secs(1));
            }
            all_failed_calls += failed_calls;
        }
        let row = format!("{situation}|failures in {} rounds|calls", self.rounds);
        self.table.set_text(&row, self.index, all_failed_calls.to_string());
        Ok(())
    }

    fn with_slow_disk(&mut self) -> Result<()> {
        let target = Target::cluster(self.source, None, 3)?;
        let leader = self.run(target.connect())?;
        self.runtime.block_on(put(&leader))?;
        let _tracer = delay_syncs(target.first())?;
        for _ in 0..self.rounds {
            let wait = self.run(first_of_two_writes(&leader))?;
            self.record("Slow disk|the first of two writes|syncs", wait, SLOW_SYNC);
        }
        Ok(())
    }

    fn far_apart(&mut self) -> Result<()> {
        let target = Target::start(self.source, None, 3, |member, _| {
            let _entered = self.runtime.enter();
            member.peer_relay = Some(Traffic::start(member.peer, FAR_LINK).0);
            Ok(())
        })?;
        let leader = self.run(target.connect())?;
        let follower = self.run(connect_to_follower(&target))?;
        let round_trip = Duration::from_millis(FAR_LINK.rtt_ms as u64);
        let row = |what: String| format!("{} ms apart|{what}|round trips", FAR_LINK.rtt_ms);
        for _ in 0..self.rounds {
            for (role, member) in [("the leader", &leader), ("a follower", &follower)] {
                for wait in self.run(random_gets(member))? {
                    self.record(&row(format!("a get among many at {role}")), wait, round_trip);
                }
            }
            let wait = self.run(renewals_on_one_stream(&follower))?;
            self.record(&row(format!("{LEASES} renewals on one stream at a follower")), wait, round_trip);
        }
        Ok(())
    }
}

/// Picks either follower, because one of the two is more likely to succeed the leader.
async fn connect_to_follower(target: &Target) -> Result<Channel> {
    let channel = connect(&target.members()[fastrand::usize(1..=2)].url()).await?;
    put(&channel).await?;
    Ok(channel)
}

/// Delays each sync of the member's write-ahead log, until the result is dropped.
fn delay_syncs(member: &Member) -> Result<Process> {
    let first_segment = member.data_dir.join(format!("member/wal/{:016}-{:016}.wal", 0, 0));
    let mut strace = Command::new("strace");
    strace.args(["-f", "-p", &member.process().pid().to_string(), "-P"]).arg(first_segment);
    strace.args(["-e", "trace=fdatasync,fsync", "-e"]);
    strace.arg(format!("inject=fdatasync,fsync:delay_exit={}", SLOW_SYNC.as_micros()));
    let tracer = Process::spawn(strace);
    let attached = tracer.wait_until(|| tracer.log().contains("attached").then_some(()));
    attached.context("strace cannot attach to the leader")?;
    Ok(tracer)
}

/// The latency of a put during whose sync a second one arrives.
async fn first_of_two_writes(leader: &Channel) -> Result<Duration> {
    // Lets the syncs of earlier writes end.
    sleep(2 * SLOW_SYNC).await;
    let began = Instant::now();
    let first = async { put(leader).await.map(|()| began.elapsed()) };
    let second = async {
        sleep(SLOW_SYNC / 2).await;
        put(leader).await
    };
    let (wait, ()) = tokio::try_join!(first, second)?;
    ensure!(began.elapsed() >= SLOW_SYNC, "strace has not delayed the syncs");
    Ok(wait)
}

/// The latencies of gets that arrive at random times within a second.
async fn random_gets(member: &Channel) -> Result<Vec<Duration>> {
    let get = async |_| {
        sleep(Duration::from_secs_f64(fastrand::f64())).await;
        let began = Instant::now();
        KvClient::new(member.clone()).range(RangeRequest::key(KEY)).await.map(|_| began.elapsed())
    };
    Ok(try_join_all((0..GETS_PER_S).map(get)).await?)
}

/// The time to renew [`LEASES`] new leases on one stream.
async fn renewals_on_one_stream(member: &Channel) -> Result<Duration> {
    let leases = try_join_all((0..LEASES).map(|_| grant(member))).await?;
    let began = Instant::now();
    renew(member, &leases).await?;
    Ok(began.elapsed())
}

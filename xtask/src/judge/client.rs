//! The life of a client: its link, its calls, its pause and its lease. The neighbour is a client too.

use super::{
    data::{self, STALL_TIMEOUT, expect, with_timeout},
    gateway::Gateway,
    scenario::{BASE_TTL_S, NEIGHBOUR_BYTES, Plan, Work},
    verdict::Failure,
    work::Caller,
};
use crate::link::Traffic;
use anyhow::Result;
use futures::{StreamExt, stream};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest, PutRequest,
    RangeRequest,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use std::{
    cell::{Cell, RefCell},
    net::SocketAddr,
    sync::OnceLock,
    time::Duration,
};
use tokio::time::{Instant, sleep};
use tonic::{
    Code, Status,
    transport::{Channel, Endpoint},
};

/// The least traffic that counts as progress. Renewals and pings alone stay below it.
const PROGRESS_BYTES: usize = 32 << 10;
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(200);

pub(super) struct Client {
    /// A connection that bypasses the relay, for acting as another client on this client's keys and lease.
    direct: Channel,
    /// The start and the length of its pause, once that has begun.
    pause: Cell<Option<(Instant, Duration)>>,
    failures: RefCell<Vec<Failure>>,
}

impl Client {
    pub(super) fn new(direct: &Channel) -> Client {
        Client { direct: direct.clone(), pause: Cell::new(None), failures: RefCell::default() }
    }

    /// Carries out a plan, and returns what went wrong.
    pub(super) async fn follow(self, plan: &Plan, member: SocketAddr) -> Result<Vec<Failure>> {
        let (address, traffic) = Traffic::start(member, plan.link);
        // As in Go, a stream that is not read does not block the others.
        let channel = Endpoint::from_shared(format!("http://{address}"))?
            .initial_connection_window_size(1 << 30)
            .initial_stream_window_size(plan.window_bytes)
            .connect_lazy();
        let gateway = plan.is_json.then(|| Gateway::new(address));
        let caller = Caller { plan, channel, gateway, stopped_until: OnceLock::new() };
        let is_done = Cell::new(false);
        let calls = async {
            let call = async |number| self.note(caller.call(number).await);
            stream::iter(0..plan.calls).for_each_concurrent(plan.width, call).await;
            is_done.set(true);
        };
        let writes = async {
            if plan.work == Work::LiveWatches {
                sleep(TICK + Duration::from_millis(plan.link.rtt_ms as u64)).await;
                self.note(data::fill(plan, &self.direct).await);
            }
        };
        let pause = async { self.note(self.pause(&caller, &traffic, &is_done).await) };
        let work = async {
            tokio::select! {
                _ = async { tokio::join!(calls, writes, pause) } => Ok(()),
                stuck = stall(plan, &traffic) => Err(stuck),
            }
        };
        self.note(self.with_lease(&caller.channel, plan.ttl_s(), work).await);
        Ok(self.failures.take())
    }

    /// Makes small gets and puts, and now and then a larger put, until the others are done.
    pub(super) async fn be_neighbour(self, channel: Channel, is_done: &Cell<bool>) -> Vec<Failure> {
        let round = async |number: usize| {
            let mut kv = KvClient::new(channel.clone());
            let value = data::value(number, if number % 10 == 2 { NEIGHBOUR_BYTES } else { 100 });
            kv.put(PutRequest::new("neighbour", value.clone())).await?;
            let got = kv.range(RangeRequest::key("neighbour")).await?.into_inner().kvs;
            expect(got.first().is_some_and(|got| got.value == value), "another value than was written")
        };
        let work = async {
            for number in (0..).take_while(|_| !is_done.get()) {
                self.note(with_timeout(round(number)).await);
                sleep(TICK).await;
            }
            Ok(())
        };
        self.note(self.with_lease(&channel, BASE_TTL_S, work).await);
        self.failures.take()
    }

    fn note(&self, result: Result<(), Status>) {
        let paused = self.pause.get().map_or(Duration::ZERO, |(began, length)| began.elapsed().min(length));
        self.failures.borrow_mut().extend(result.err().map(|status| Failure::of(&status, paused)));
    }

    /// Renews a lease over `channel` during `work`, also after a broken connection.
    async fn with_lease(
        &self,
        channel: &Channel,
        ttl_s: i64,
        work: impl Future<Output = Result<(), Status>>,
    ) -> Result<(), Status> {
        let mut leases = LeaseClient::new(self.direct.clone());
        let id = with_timeout(leases.lease_grant(LeaseGrantRequest::new(ttl_s))).await?.into_inner().id;
        let renew = async || {
            let renewal = move |()| LeaseKeepAliveRequest { id };
            let ticks = stream::iter([()]).chain(stream::repeat(RENEWAL_INTERVAL).then(sleep));
            let mut responses =
                LeaseClient::new(channel.clone()).lease_keep_alive(ticks.map(renewal)).await?;
            while responses.get_mut().message().await?.is_some() {}
            Err(Status::aborted("the stream of renewals ended"))
        };
        let keep = async {
            loop {
                self.note(renew().await);
                sleep(TICK).await;
            }
        };
        tokio::select! { result = work => self.note(result), () = keep => {} }
        let left =
            with_timeout(leases.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false })).await?;
        self.failures.borrow_mut().extend((left.get_ref().ttl < 0).then_some(Failure::LeaseLost));
        Ok(())
    }

    /// Stops the link or the reader in mid-transfer, and compacts.
    async fn pause(
        &self,
        caller: &Caller<'_>,
        traffic: &Traffic,
        is_done: &Cell<bool>,
    ) -> Result<(), Status> {
        let Some(pause) = caller.plan.pause else { return Ok(()) };
        while traffic.moved_bytes() < pause.after_bytes && !is_done.get() {
            sleep(Duration::from_millis(5)).await;
        }
        let now = Instant::now();
        let length = Duration::from_secs(pause.seconds);
        self.pause.set(Some((now, length)));
        let stopped_until = if pause.is_reader { &caller.stopped_until } else { &traffic.stopped_until };
        stopped_until.get_or_init(|| now + length);
        let Some(physical) = pause.compaction else { return Ok(()) };
        sleep(2 * TICK).await;
        // The last value is written again, so that the compaction removes a record that a reader still needs.
        let last = data::puts(caller.plan, 0).last().filter(|_| !caller.plan.work.changes_keys());
        let mut kv = KvClient::new(self.direct.clone());
        let written = kv.put(last.unwrap_or_else(|| PutRequest::new("other", ""))).await?.into_inner();
        let revision = written.header.unwrap_or_default().revision;
        match kv.compact(CompactionRequest { revision, physical }).await {
            // Another client has compacted further.
            Err(status) if status.code() == Code::OutOfRange => Ok(()),
            result => result.map(drop),
        }
    }
}

/// Returns an error once the link has made no progress for `STALL_TIMEOUT` plus the planned pause.
async fn stall(plan: &Plan, traffic: &Traffic) -> Status {
    let limit = STALL_TIMEOUT + Duration::from_secs(plan.pause.map_or(0, |pause| pause.seconds));
    let mut moved_bytes = 0;
    let mut moved_at = Instant::now();
    while moved_at.elapsed() < limit {
        sleep(TICK).await;
        if traffic.moved_bytes() > moved_bytes + PROGRESS_BYTES {
            (moved_bytes, moved_at) = (traffic.moved_bytes(), Instant::now());
        }
    }
    Status::deadline_exceeded(format!("no progress for {limit:?}"))
}

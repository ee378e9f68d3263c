//! The phases of one server's run, and their figures.

use super::{
    data::{self, PREFIX, Values},
    traffic::{POLL, Traffic},
};
use crate::{
    bench::page::table::Figure,
    dial::connect,
    paced::Waits,
    target::{self, Target},
};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, MemberAddRequest, RangeRequest, StatusRequest,
};
use oxetcd_client::{Client, Code, Config, ErrorKind};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::{Member, usage};
use std::{
    mem::take,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const STEADY: Duration = Duration::from_secs(20);
/// How long paced updates run before and after an operation. This is not part of its time.
const LEAD: Duration = Duration::from_secs(1);
const TRAIL: Duration = Duration::from_secs(2);
const PODS_PER_PAGE: i64 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Phase {
    /// Creates the pods, unpaced, and starts the watch and the lease.
    #[value(skip)]
    Fill,
    /// Unpaced updates, until there will be as much history as live data after `steady`.
    History,
    /// 20 s of paced updates. They also run in the next six phases.
    Steady,
    /// A physical compaction of all history.
    Compact,
    /// Reads all pods at one revision, in pages.
    List,
    /// Reads a snapshot, and discards it.
    Snapshot,
    /// Defragments each voter in turn.
    Defrag,
    /// Kills the leader, and starts it; lasts until it has caught up.
    Restart,
    /// Starts a new learner; lasts until it has caught up.
    Join,
    /// Checks the revision, version and value of every pod, at every member.
    Verify,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum WatchAt {
    /// Whichever voter the client picks. The watch shares its connection with updates.
    Any,
    /// A member that is a follower when the watch starts, over a connection of its own.
    Follower,
}

pub(super) struct Run {
    target: Target,
    /// The voters' client URLs.
    voters: Vec<String>,
    traffic: Arc<Traffic>,
    per_s: u32,
    watch_at: WatchAt,
}

impl Run {
    pub(super) async fn new(
        target: Target,
        pods: usize,
        values: Values,
        per_s: u32,
        watch_at: WatchAt,
    ) -> Result<Run> {
        let voters: Vec<_> = target.members().iter().map(Member::url).collect();
        let traffic = Traffic::new(Client::connect(Config::new(&voters)).await?, pods, values);
        Ok(Run { target, voters, traffic, per_s, watch_at })
    }

    /// Runs `phase` under its load, and waits until the watch has caught up.
    pub(super) async fn measure(&mut self, phase: Phase) -> Result<Vec<(Figure, f64)>> {
        let began = Instant::now();
        let stop = CancellationToken::new();
        let mut peak_kib = 0;
        let is_paced = !matches!(phase, Phase::Fill | Phase::History | Phase::Verify);
        let churn = is_paced.then(|| tokio::spawn(self.traffic.clone().churn(self.per_s, stop.clone())));
        if is_paced {
            sleep(LEAD).await;
        }
        self.spawn_member(phase).await?;
        let work = async {
            let started = Instant::now();
            let mut waits = self.perform(phase).await?;
            let mut figures = vec![(Figure::Seconds, started.elapsed().as_secs_f64())];
            if let Some(churn) = churn {
                sleep(TRAIL).await;
                stop.cancel();
                waits = churn.await?;
            }
            figures.extend(update_figures(&waits, began.elapsed()));
            let newest = self.traffic.seen().newest;
            while self.traffic.seen().watched.is_some_and(|watched| watched < newest) {
                sleep(POLL).await;
            }
            anyhow::Ok(figures)
        };
        tokio::pin!(work);
        let mut figures = loop {
            let outcome = tokio::time::timeout(POLL, &mut work).await;
            // First, because a member's exit explains a failed call.
            peak_kib = peak_kib.max(self.inspect()?);
            if let Ok(figures) = outcome {
                break figures?;
            }
        };
        let status = client_of(&self.voters[0]).await?.status(StatusRequest {}).await?;
        let mut seen = self.traffic.seen();
        figures.extend([
            (Figure::LostLeases, f64::from(take(&mut seen.lost_leases))),
            (Figure::WatchLag, take(&mut seen.watch_lag).as_secs_f64()),
            (Figure::AnonymousMemory, peak_kib as f64 / 1024.0),
            (Figure::Database, status.db_size as f64 / f64::from(1 << 20)),
        ]);
        Ok(figures)
    }

    /// The anonymous memory of the largest member, in KiB. Fails if a member has exited, or the traffic has
    /// seen a fault.
    fn inspect(&self) -> Result<u64> {
        self.traffic.seen().fault.take().map_or(Ok(()), Err)?;
        self.target.members().iter().try_fold(0, |most, member| {
            let process = member.process();
            ensure!(process.is_running(), "{} has exited; its log:\n{}", member.name, process.log_tail());
            Ok(most.max(usage::anonymous_kib(process.pid()).unwrap_or(0)))
        })
    }

    /// Starts the process that `phase` waits for, if any.
    async fn spawn_member(&mut self, phase: Phase) -> Result<()> {
        match phase {
            Phase::Restart => self.target.respawn_leader().await,
            Phase::Join => {
                let learner = self.target.next_member()?;
                let request = MemberAddRequest { peer_ur_ls: vec![learner.peer_url()], is_learner: true };
                // A cluster refuses new members for some seconds after a restart. A call that timed out may
                // have added it.
                while let Err(error) = self.traffic.client.member_add(request.clone()).await
                    && error.kind() != Some(ErrorKind::PeerUrlExists)
                {
                    ensure!(error.code() == Code::Unavailable, error);
                    sleep(POLL).await;
                }
                self.target.spawn(learner)
            }
            _ => Ok(()),
        }
    }

    /// Runs the operation of `phase`, and returns the waits of the updates that it has sent itself.
    async fn perform(&self, phase: Phase) -> Result<Waits> {
        let traffic = &self.traffic;
        let members = self.target.members();
        let client = &traffic.client;
        let pods = traffic.pods();
        match phase {
            Phase::Fill => {
                let waits = traffic.unpaced(move |number| (number < pods).then_some(number)).await;
                traffic.follow(self.watch_client().await?);
                return Ok(waits);
            }
            Phase::History => {
                let planned = traffic.seen().old_versions() + self.per_s as usize * STEADY.as_secs() as usize;
                let count = pods.saturating_sub(planned);
                return Ok(traffic
                    .unpaced(move |sent| (sent < count).then(|| fastrand::usize(..pods)))
                    .await);
            }
            Phase::Steady => sleep(STEADY).await,
            Phase::Compact => {
                // A later revision would cancel the watch.
                let revision = traffic.seen().watched.context("there is no watch")?;
                client.compact(CompactionRequest { revision, physical: true }).await?;
                traffic.seen().history_start = revision;
            }
            Phase::List => self.list(client, false).await?,
            Phase::Snapshot => {
                let mut chunks = client_of(&self.voters[0]).await?.snapshot().await?;
                while chunks.next().await?.is_some() {}
            }
            Phase::Defrag => {
                for voter in &self.voters {
                    client_of(voter).await?.defragment(DefragmentRequest {}).await?;
                }
            }
            Phase::Restart => {
                wait_for_revision(&members[0], 0).await;
                // Replacing the endpoints ends the client's backoff of up to 5 s, which would count against
                // the server.
                client.set_endpoints([members[0].client.to_string()]);
                client.set_endpoints(&self.voters);
                self.catch_up(&members[0]).await;
            }
            Phase::Join => {
                let learner = members.last().context("there is no member")?;
                // The second round is for what was written during the first.
                self.catch_up(learner).await;
                self.catch_up(learner).await;
            }
            Phase::Verify => {
                for member in members {
                    self.catch_up(member).await;
                    let client = client_of(&member.url()).await?;
                    self.list(&client, true).await.with_context(|| format!("at {}", member.name))?;
                }
            }
        }
        Ok(Waits::default())
    }

    async fn watch_client(&self) -> Result<Client> {
        let members = self.target.members();
        match self.watch_at {
            WatchAt::Any => Ok(self.traffic.client.clone()),
            WatchAt::Follower => {
                let follower = (target::leader(members).await? + 1) % members.len();
                client_of(&members[follower].url()).await
            }
        }
    }

    /// Reads and checks all pods at one revision. With `verifies`, they must be the member's own and the
    /// latest.
    async fn list(&self, client: &Client, verifies: bool) -> Result<()> {
        let mut request =
            RangeRequest { limit: PODS_PER_PAGE, serializable: verifies, ..RangeRequest::prefix(PREFIX) };
        let pods = self.traffic.pods();
        let mut listed = 0;
        loop {
            let page = client.range(request.clone()).await?;
            if listed == 0 {
                request.revision = page.revision();
            }
            for record in &page.kvs {
                ensure!(listed < pods, "listed more than {pods} pods");
                data::check_record(self.traffic.values, listed, record)?;
                if verifies {
                    self.traffic.check_latest(listed, record).await?;
                }
                request.key = [&record.key[..], b"\0"].concat().into();
                listed += 1;
            }
            if !page.more {
                ensure!(listed == pods, "listed {listed} of {pods} pods");
                return Ok(());
            }
        }
    }

    /// Waits until `member` has applied all that the cluster has now.
    async fn catch_up(&self, member: &Member) {
        loop {
            match self.traffic.client.range(RangeRequest::key("any")).await {
                Ok(read) => return wait_for_revision(member, read.revision()).await,
                Err(_) => sleep(POLL).await,
            }
        }
    }
}

async fn client_of(url: &str) -> Result<Client> {
    Ok(Client::connect(Config::new([url])).await?)
}

async fn wait_for_revision(member: &Member, revision: i64) {
    // A learner serves only serializable reads.
    let request = RangeRequest { serializable: true, ..RangeRequest::key("any") };
    let read =
        async || anyhow::Ok(KvClient::new(connect(&member.url()).await?).range(request.clone()).await?);
    while !read().await.is_ok_and(|read| read.get_ref().revision() >= revision) {
        sleep(POLL).await;
    }
}

/// The figures of the updates that were sent during `time`; none if there were none.
fn update_figures(waits: &Waits, time: Duration) -> Vec<(Figure, f64)> {
    if let Some(error) = &waits.first_error {
        eprintln!("{} updates have failed, first: {error}", waits.errors);
    }
    let sorted_us = waits.sorted_us();
    let Some(p99_us) = sorted_us.get(sorted_us.len() * 99 / 100) else { return Vec::new() };
    vec![
        (Figure::Rate, (sorted_us.len() - waits.errors) as f64 / time.as_secs_f64()),
        (Figure::P99, f64::from(*p99_us) / 1e3),
        (Figure::Failed, waits.errors as f64),
    ]
}

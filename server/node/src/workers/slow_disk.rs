//! The task that measures this member's disk, and hands the leadership over if it is slow. [`SlowLeader`] decides.

use crate::{
    autopilot::{MemberFiles, record_action},
    coordination::transfer,
    shared::{MemberReport, Shared},
};
use futures::future::join_all;
use oxetcd_autopilot::{SlowLeader, Successor};
use oxetcd_config::Config;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);
/// The least time between two attempts. One that fails holds up writes for an election timeout.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(30);

/// Runs until the member begins to stop. Without the gate it only measures, for the sake of a leader that has it.
pub(crate) async fn watch_disk(shared: Arc<Shared>, config: Config) {
    let is_enabled = config.features.enabled("SlowDiskHandover");
    let mut rule = SlowLeader::default();
    let mut next_attempt = Instant::now();
    loop {
        let before = shared.progress();
        if shared.candidacy.stopping.run_until_cancelled(tokio::time::sleep(PAUSE)).await.is_none() {
            return;
        }
        // An idle round is no evidence either way.
        let Some(own_ms) = measure(&shared) else { continue };
        let still_leads = || {
            let now = shared.progress();
            now.leader == shared.member_id && now.term == before.term
        };
        let is_due = is_enabled && SlowLeader::is_slow(own_ms) && Instant::now() >= next_attempt;
        let answers = if is_due && still_leads() { ask_voters(&shared).await } else { Vec::new() };
        let decided = rule.decide(own_ms, &successors(&shared, &answers, before.committed));
        let Some((to, cause)) = decided.filter(|_| still_leads()) else { continue };
        next_attempt = Instant::now() + ATTEMPT_INTERVAL;
        if shared.candidacy.is_leader_pinned() || answers.iter().any(|(report, _)| report.is_leader_pinned) {
            tracing::warn!(
                faster = format!("{to:x}"),
                %cause,
                "keeping the leadership despite a slow disk, because it was moved within ten minutes; use etcdctl move-leader"
            );
        } else {
            let wal_dir = MemberFiles::of(&config).wal_dir;
            hand_over(&shared, to, &format!("{cause}: check the disk of {}", wal_dir.display())).await;
        }
    }
}

/// Ends a round of the disk's monitor.
fn measure(shared: &Shared) -> Option<u64> {
    let syncs = &shared.metrics.disk.wal_fsync;
    let mut disk = shared.candidacy.disk.lock();
    disk.observe(Duration::from_secs_f64(syncs.get_sample_sum()), syncs.get_sample_count());
    disk.sustained_ms()
}

/// The reports of the connected voters, and their round trips.
pub(super) async fn ask_voters(shared: &Shared) -> Vec<(MemberReport, Duration)> {
    let began = Instant::now();
    let ask = |id| async move { Some((shared.report_of(id).await?, began.elapsed())) };
    let asked: Vec<_> =
        shared.voters().into_iter().filter(|id| shared.connected_since(*id).is_some()).map(ask).collect();
    join_all(asked).await.into_iter().flatten().collect()
}

/// Whether a voter could lead, whatever its speed.
///
/// It must have applied what was `committed` a round ago, because a disk that hangs keeps its last estimate. It must also reach
/// all members that this one does, so that none loses its leader.
pub(super) fn could_take_over(shared: &Shared, report: &MemberReport, committed: u64) -> bool {
    let reaches_all = shared.connected().iter().all(|id| *id == report.id || report.connected.contains(id));
    report.may_lead && report.applied >= committed && reaches_all
}

/// The voters that could take over, with their speeds.
fn successors(shared: &Shared, answers: &[(MemberReport, Duration)], committed: u64) -> Vec<Successor> {
    let successor = |(report, round_trip): &(MemberReport, Duration)| {
        could_take_over(shared, report, committed).then_some(Successor {
            id: report.id,
            sync_ms: report.sync_ms?,
            round_trip_ms: round_trip.as_millis() as u64,
            priority: report.priority,
        })
    };
    answers.iter().filter_map(successor).collect()
}

pub(super) async fn hand_over(shared: &Shared, to: u64, reason: &str) {
    tracing::warn!(to = format!("{to:x}"), reason, "handing over the leadership because of a slow disk");
    if let Err(error) = transfer(shared, to, shared.limits.request_timeout).await {
        return tracing::warn!(%error, "leadership transfer failed");
    }
    shared.candidacy.demote();
    if shared.autopilot.is_some() {
        record_action(&shared.metrics, "slow_disk", to, reason);
    }
}

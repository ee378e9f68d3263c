//! The autopilot of a running member: its state, and its additional conditions for the member's readiness.

use super::{listed, sorted};
use crate::{cluster_view::ClusterView, database::Database, health::Health, log_client::LogClient};
use oxetcd_autopilot::{Running, is_standby};
use oxetcd_config::Config;
use oxetcd_metrics::Metrics;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

/// How long the URL of a process that has contacted this one is still polled, and how many such URLs are
/// kept.
const CALLER_LIFETIME: Duration = Duration::from_secs(15);
const MAX_CALLERS: usize = 64;

/// The state of a running member's autopilot.
pub(crate) struct Autopilot {
    pub(super) config: Config,
    pub(super) began: Instant,
    pub(super) callers: Mutex<Callers>,
    /// Why autopilot is holding back a change that is due.
    pub(super) hold: Mutex<String>,
    /// Whether this member answered at its listed peer URLs in the last round, although it advertises others.
    pub(super) answers_where_listed: AtomicBool,
    /// Whether the leader promotes learners by itself. A learner assumes so until it has asked.
    pub(super) leader_promotes: AtomicBool,
    pub(super) database: Arc<Database>,
    pub(super) log: Arc<LogClient>,
    pub(super) cluster: Arc<ClusterView>,
    pub(super) health: Arc<Health>,
    pub(super) metrics: Arc<Metrics>,
}

/// The peers do not reach a member at the URLs that the member list gives it.
#[derive(Debug, thiserror::Error)]
#[error("too few voters reach this member at its listed peer URLs {listed}; it advertises {advertised}")]
pub struct Unreached {
    listed: String,
    advertised: String,
}

impl Autopilot {
    /// `None` without `--autopilot`.
    pub(crate) fn new(
        config: &Config,
        database: &Arc<Database>,
        log: &Arc<LogClient>,
        cluster: &Arc<ClusterView>,
        health: &Arc<Health>,
        metrics: &Arc<Metrics>,
    ) -> Option<Autopilot> {
        config.autopilot.as_ref().map(|_| Autopilot {
            config: config.clone(),
            began: Instant::now(),
            callers: Mutex::default(),
            hold: Mutex::default(),
            answers_where_listed: AtomicBool::new(false),
            leader_promotes: AtomicBool::new(true),
            database: database.clone(),
            log: log.clone(),
            cluster: cluster.clone(),
            health: health.clone(),
            metrics: metrics.clone(),
        })
    }

    /// Fails while the peers cannot dial this member at its listed peer URLs. Restarting another member in
    /// that state could disconnect the two permanently.
    pub(crate) fn check_reached(&self) -> Result<(), Unreached> {
        let members = self.cluster.members().iter().map(listed).collect();
        let own = Running { members, ..Running::default() };
        let id = self.log.member_id();
        let advertised = sorted(&self.config.cluster.advertise_peer);
        // Being dialed is not enough: peers without a leader also dial a moved member at its new, unlisted
        // URLs.
        let is_listed = own.lists_at(id, &advertised) || self.answers_where_listed.load(Ordering::Relaxed);
        let is_alone = own.members.len() == 1;
        if is_alone || is_listed && own.is_reached(id, |peer| self.cluster.transport().is_dialed_by(peer)) {
            return Ok(());
        }
        let listed = own.member(id).map(|own| own.peer_urls.join(",")).unwrap_or_default();
        Err(Unreached { listed, advertised: advertised.join(",") })
    }

    /// Whether this is a learner that the leader's autopilot is going to promote.
    pub(crate) fn awaits_promotion(&self) -> bool {
        self.cluster.is_learner()
            && !is_standby(&self.config.member.name)
            && self.leader_promotes.load(Ordering::Relaxed)
    }
}

/// The peer URLs of processes that have contacted this one.
#[derive(Default)]
pub(super) struct Callers(BTreeMap<String, Instant>);

impl Callers {
    /// Adds comma-separated URLs.
    pub(super) fn add(&mut self, urls: &str) {
        self.0.retain(|_, at| at.elapsed() < CALLER_LIFETIME);
        for url in urls.split(',').filter(|url| url.parse::<oxetcd_config::Url>().is_ok()) {
            if self.0.len() < MAX_CALLERS || self.0.contains_key(url) {
                self.0.insert(url.to_owned(), Instant::now());
            }
        }
    }

    pub(super) fn urls(&self) -> Vec<String> {
        self.0.iter().filter(|(_, at)| at.elapsed() < CALLER_LIFETIME).map(|(url, _)| url.clone()).collect()
    }
}

//! The autopilot of a running member: its state, and its additional conditions for the member's readiness.

mod route;

use crate::{AutopilotConfig, AutopilotMetrics, PATH, listed, record_action, sorted};
use oxetcd_autopilot::Running;
use oxetcd_config::Config;
use oxetcd_leadership::is_standby;
use oxetcd_node::{
    Host,
    extra::{Audience, Extra, Route},
};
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
pub struct Autopilot {
    pub(super) settings: AutopilotConfig,
    pub(super) config: Config,
    pub(super) began: Instant,
    pub(super) callers: Mutex<Callers>,
    /// Why autopilot is holding back a change that is due.
    pub(super) hold: Mutex<String>,
    /// Whether this member answered at its listed peer URLs in the last round, although it advertises others.
    pub(super) answers_where_listed: AtomicBool,
    /// Whether the leader promotes learners by itself. A learner assumes so until it has asked.
    pub(super) leader_promotes: AtomicBool,
    pub(super) host: Host,
    pub(super) metrics: AutopilotMetrics,
}

impl Extra for Autopilot {
    fn routes(self: Arc<Self>) -> Vec<Route> {
        vec![Route::new(Audience::Peers, PATH, self, route::answer)]
    }

    /// Passes once this member and the voters that have dialed it at its listed peer URLs make a quorum, so a
    /// cluster's only member always passes.
    fn readiness(&self) -> Option<(&'static str, Result<(), String>)> {
        Some(("reached_by_peers", self.check_reached()))
    }

    /// A plain learner would end the watches of clients that list its address, so they must use the voters
    /// until the leader's autopilot has promoted it.
    fn refuses_clients(&self) -> Option<&'static str> {
        let awaits_promotion = self.host.node().is_plain_learner()
            && !is_standby(&self.config.member.name)
            && self.leader_promotes.load(Ordering::Relaxed);
        awaits_promotion
            .then_some("this member is a learner, and takes clients once autopilot has promoted it")
    }
}

impl Autopilot {
    /// Starts the rounds at once, because a member that has moved needs them to reach its cluster.
    pub fn start(
        settings: &AutopilotConfig,
        config: &Config,
        metrics: AutopilotMetrics,
        host: &Host,
    ) -> Arc<Self> {
        let autopilot = Arc::new(Autopilot {
            settings: settings.clone(),
            config: config.clone(),
            began: Instant::now(),
            callers: Mutex::default(),
            hold: Mutex::default(),
            answers_where_listed: AtomicBool::new(false),
            leader_promotes: AtomicBool::new(true),
            host: host.clone(),
            metrics: metrics.clone(),
        });
        let running = autopilot.clone();
        host.monitor("autopilot", move || running.clone().run());
        // The core hands the leadership over by itself, and the metric counts that among autopilot's actions.
        let mut demotions = host.demotions();
        host.essential("autopilot-demotions", async move {
            while demotions.changed().await.is_ok() {
                let (successor, reason) = &*demotions.borrow_and_update();
                record_action(&metrics, "slow_disk", *successor, reason);
            }
        });
        autopilot
    }

    /// Fails while the peers cannot dial this member at its listed peer URLs. Restarting another member in
    /// that state could disconnect the two permanently.
    fn check_reached(&self) -> Result<(), String> {
        let cluster = self.host.node().cluster();
        let members = cluster.members().iter().map(listed).collect();
        let own = Running { members, ..Running::default() };
        let id = self.host.node().member_id().get();
        let advertised = sorted(&self.config.cluster.advertise_peer);
        // Being dialed is not enough: peers without a leader also dial a moved member at its new, unlisted
        // URLs.
        let is_listed = own.lists_at(id, &advertised) || self.answers_where_listed.load(Ordering::Relaxed);
        let is_alone = own.members.len() == 1;
        if is_alone || is_listed && own.is_reached(id, |peer| cluster.transport().is_dialed_by(peer)) {
            return Ok(());
        }
        let listed = own.member(id).map(|own| own.peer_urls.join(",")).unwrap_or_default();
        let advertised = advertised.join(",");
        Err(format!(
            "too few voters reach this member at its listed peer URLs {listed}; it advertises {advertised}"
        ))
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

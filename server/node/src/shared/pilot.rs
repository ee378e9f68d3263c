//! The state that autopilot's rounds share with its route on the peer listeners.

use oxetcd_config::Config;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::atomic::AtomicBool,
    time::{Duration, Instant},
};

/// How long a caller's URL is still polled after its last call, and how many URLs are kept.
const CALLER_LIFETIME: Duration = Duration::from_secs(15);
const MAX_CALLERS: usize = 64;

/// The state of a running member's autopilot.
pub(crate) struct Pilot {
    pub(crate) config: Config,
    pub(crate) began: Instant,
    pub(crate) callers: Mutex<Callers>,
    /// Why autopilot is holding back a change that is due.
    pub(crate) hold: Mutex<String>,
    /// Whether this member answered at its listed peer URLs in the last round, although it advertises others.
    pub(crate) answers_where_listed: AtomicBool,
    /// Whether the leader promotes learners by itself. A learner assumes so until it has asked.
    pub(crate) leader_promotes: AtomicBool,
}

impl Pilot {
    /// `None` without `--autopilot`.
    pub(crate) fn new(config: &Config) -> Option<Pilot> {
        config.extensions().autopilot().map(|_| Pilot {
            config: config.clone(),
            began: Instant::now(),
            callers: Mutex::default(),
            hold: Mutex::default(),
            answers_where_listed: AtomicBool::new(false),
            leader_promotes: AtomicBool::new(true),
        })
    }
}

/// The peer URLs of processes that have contacted this one.
#[derive(Default)]
pub(crate) struct Callers(BTreeMap<String, Instant>);

impl Callers {
    /// Adds comma-separated URLs.
    pub(crate) fn add(&mut self, urls: &str) {
        self.0.retain(|_, at| at.elapsed() < CALLER_LIFETIME);
        for url in urls.split(',').filter(|url| url.parse::<oxetcd_config::Url>().is_ok()) {
            if self.0.len() < MAX_CALLERS || self.0.contains_key(url) {
                self.0.insert(url.to_owned(), Instant::now());
            }
        }
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        self.0.iter().filter(|(_, at)| at.elapsed() < CALLER_LIFETIME).map(|(url, _)| url.clone()).collect()
    }
}

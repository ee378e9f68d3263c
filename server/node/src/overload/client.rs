//! A client's identity in the fair queue for threads, and the reporting of throttled clients.

use oxetcd_admission::{Account, ClientId, Shortage};
use oxetcd_auth::Caller;
use oxetcd_metrics::Metrics;
use oxetcd_transport::server::Remote;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// At most one line per reason is logged in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The sender of a request: a user, or a connection if there is no user.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) id: ClientId,
    user: Option<Arc<str>>,
    remote: Remote,
}

impl Client {
    pub(crate) fn new(caller: Option<&Caller>, remote: Remote) -> Self {
        let user = caller.map(|caller| caller.name.as_str()).filter(|name| !name.is_empty());
        let id = user.map_or_else(|| ClientId::of(remote), ClientId::of);
        Client { id, user: user.map(Arc::from), remote }
    }

    /// A client that is identified by `name` and `remote`, and so queues apart from its connection.
    pub(crate) fn named(name: impl std::hash::Hash, remote: Remote) -> Self {
        Client { id: ClientId::of((name, remote)), user: None, remote }
    }
}

/// Logs and counts throttled clients. User names appear only in the log, because the metrics can be read
/// without authentication.
pub(super) struct Reporter {
    metrics: Arc<Metrics>,
    /// By reason: when it was last logged, and the number of events since.
    logged: Mutex<HashMap<&'static str, (Instant, u64)>>,
}

impl Reporter {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Reporter { metrics, logged: Mutex::default() }
    }

    pub(super) fn waited_for_thread(&self, client: &Client) {
        self.held_back(client.user.as_deref(), client.remote, "reads");
    }

    pub(super) fn waited_for_watchers(&self, remote: Remote) {
        self.held_back(None, remote, "watch_lag");
    }

    pub(super) fn short_of_memory(&self, account: &Account, shortage: Shortage) {
        let reason = match shortage {
            Shortage::Delayed => "memory",
            Shortage::Refused => "memory_refused",
            Shortage::Disconnected => "stalled",
        };
        let connection = account.connection();
        self.held_back(
            connection.user().as_deref(),
            connection.address.map_or(Remote::Unix, Remote::Tcp),
            reason,
        );
    }

    fn held_back(&self, user: Option<&str>, remote: Remote, reason: &'static str) {
        let overload = &self.metrics.queues.overload;
        match remote {
            Remote::Tcp(address) => overload.held_back(&address.ip().to_string(), reason),
            Remote::Unix => overload.held_back("@", reason),
        }
        let mut logged = self.logged.lock();
        if let Some((at, suppressed)) = logged.get_mut(reason)
            && at.elapsed() < LOG_INTERVAL
        {
            *suppressed += 1;
            return;
        }
        let suppressed = logged.insert(reason, (Instant::now(), 0)).map_or(0, |(_, suppressed)| suppressed);
        drop(logged);
        tracing::warn!(user, "remote-addr" = %remote, reason, suppressed, "held back a client under overload");
    }
}

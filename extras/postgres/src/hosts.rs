//! Finds the primary among the addresses of a URL's hosts.
//!
//! After a failover, an old primary may still accept connections and look writable, and a frozen address
//! answers nothing. So after any failure all addresses are tried at once. Each promotion starts a new WAL
//! *timeline*, and the server with the newest one normally wins.
//!
//! But a standby may be promoted by mistake while its primary keeps running, and following it would lose the
//! primary's later commits. So a server on an older timeline wins if its log is not behind, and it still
//! commits.

use crate::{
    connection::{Connection, SILENCE_TIMEOUT},
    connection_set::ConnectionSets,
    error::{Error, Result},
    schema::{Schema, WRITE_SETTINGS},
    settings::Settings,
};
use futures::{StreamExt, stream::FuturesUnordered};
use oxetcd_datastore::Severity;
use parking_lot::Mutex;
use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_postgres::error::SqlState;

/// How long the known primary has to answer before the other addresses are tried too.
const HEAD_START: Duration = Duration::from_secs(1);
/// How long a search waits for a better server once it has found a writable one. The wait doubles with each
/// search until a write succeeds. At startup the longest wait applies, because no request is waiting yet.
const GRACE: Duration = Duration::from_millis(200);
const MAX_DOUBLINGS: u32 = 4;
/// How long servers on other timelines get to answer, and then to commit, before a member adopts a new
/// timeline.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a slow upload checks that its server is still the primary.
const UPLOAD_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The state of the hosts. All pools of a process share it, so that they fail over together.
pub(crate) struct Hosts {
    settings: Settings,
    state: Mutex<State>,
    uplink: Uplink,
    pub(crate) connection_sets: ConnectionSets,
}

#[derive(Clone, Copy, Default)]
struct State {
    /// Raised when a connection breaks or the primary changes. Connections of earlier generations are not
    /// reused.
    generation: u64,
    primary: Option<Server>,
    /// Whether the next call must look at every address.
    is_suspect: bool,
    /// The searches since the last confirmed write.
    searches: u32,
}

/// The index of a host, and one of its addresses. A Unix socket has none.
type Address = (usize, Option<IpAddr>);

#[derive(Clone, Copy, PartialEq)]
struct Server {
    address: Address,
    /// The server's WAL timeline; `None` on hosted databases that do not expose it.
    timeline: Option<u32>,
}

impl Hosts {
    pub(crate) fn new(settings: &Settings) -> Arc<Hosts> {
        Arc::new(Hosts {
            settings: settings.clone(),
            state: Mutex::default(),
            uplink: Uplink::default(),
            connection_sets: ConnectionSets::default(),
        })
    }

    /// The generation whose connections may be reused, and whether a search is due instead.
    pub(crate) fn current(&self) -> (u64, bool) {
        let state = self.state.lock();
        (state.generation, state.is_suspect)
    }

    /// Makes the next call look at every address.
    pub(crate) fn suspect(&self) {
        self.state.lock().is_suspect = true;
    }

    /// Records that a call on a connection of `generation` has failed. If that connection broke, the others
    /// of its generation are retired too.
    pub(crate) fn failed(&self, generation: u64, is_broken: bool) {
        let mut state = self.state.lock();
        if state.generation == generation {
            state.generation += u64::from(is_broken);
            state.is_suspect = true;
        }
    }

    /// Records that the primary has confirmed a write.
    pub(crate) fn committed(&self) {
        self.state.lock().searches = 0;
    }

    /// Runs [`Uplink::send`]. That may take minutes, so it is abandoned if another call finds a new primary
    /// meanwhile.
    pub(crate) async fn upload<T, F: Future<Output = Result<T>>>(
        &self,
        bytes: usize,
        call: impl FnOnce(Duration) -> F,
    ) -> Result<T> {
        let primary = || self.state.lock().primary;
        let replaced = async {
            let before = primary();
            while primary() == before {
                sleep(UPLOAD_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            result = self.uplink.send(bytes, call) => result,
            () = replaced => Err(Error::Replaced),
        }
    }

    /// Returns a connection to the primary, and its generation.
    pub(crate) async fn connect(&self) -> Result<(Connection, u64)> {
        let before = {
            let mut state = self.state.lock();
            let before = *state;
            (state.is_suspect, state.searches) =
                (false, before.searches.saturating_add(before.is_suspect.into()));
            before
        };
        let (connection, server) = self.search(before).await?;
        let mut state = self.state.lock();
        if state.primary != before.primary
            && state.primary.is_some_and(|newer| newer.timeline > server.timeline)
        {
            // Another call has found a better server meanwhile. An outdated generation ensures that this
            // connection is used only once.
            return Ok((connection, before.generation.wrapping_sub(1)));
        }
        if state.primary.replace(server).is_some_and(|old| old != server) {
            state.generation += 1;
            let host = self.name(server.address);
            let timeline = server.timeline;
            tracing::info!(host, timeline, "connected to another database server");
        }
        Ok((connection, state.generation))
    }

    /// Resolves and tries all addresses concurrently. A known primary that is not suspect gets a head start,
    /// and is used at once if it answers first. Otherwise the first writable server starts a grace period,
    /// after which the best one that has answered is chosen.
    async fn search(
        &self,
        State { primary, is_suspect, searches, .. }: State,
    ) -> Result<(Connection, Server)> {
        let trusted = primary.filter(|_| !is_suspect).map(|primary| primary.address);
        let mut lookups = FuturesUnordered::new();
        let mut attempts = FuturesUnordered::new();
        // All names are resolved right away, because the resolver may be slow during a failover.
        for (at, host) in self.settings.hosts.iter().enumerate() {
            let addresses = host.addresses();
            lookups.push(async move { (at, addresses.await) });
        }
        let mut waiting = Vec::new();
        let mut failures = Vec::new();
        let mut writable = Vec::new();
        let mut has_head_start = trusted.is_some();
        let mut deadline = Instant::now() + HEAD_START;
        let grace = GRACE * (1 << primary.map_or(MAX_DOUBLINGS, |_| searches.min(MAX_DOUBLINGS)));
        // Prefer the newest timeline. On a tie, keep the known primary; but if no write has succeeded since
        // the last search, rotate to the next address.
        let rank = |server: &Server| {
            let known = primary.map(|primary| primary.address);
            let is_next =
                if searches == 0 { known == Some(server.address) } else { known < Some(server.address) };
            (server.timeline, is_next, std::cmp::Reverse(server.address))
        };
        loop {
            has_head_start &= !(attempts.is_empty() && lookups.is_empty())
                || waiting.iter().any(|address| trusted == Some(*address));
            let due = waiting.extract_if(.., |address| !has_head_start || trusted == Some(*address));
            attempts.extend(due.map(|address| async move { (address, self.open(address).await) }));
            if attempts.is_empty() && lookups.is_empty() {
                break;
            }
            tokio::select! {
                biased;
                Some((at, found)) = lookups.next() => match found {
                    Ok(found) if found.is_empty() => waiting.push((at, None)),
                    Ok(found) => waiting.extend(found.into_iter().map(|ip| (at, Some(ip)))),
                    Err(error) => failures.push((self.name((at, None)), Error::Lookup(error))),
                },
                Some((address, opened)) = attempts.next() => match opened {
                    Ok(found) if trusted == Some(address) && writable.is_empty() => return Ok(found),
                    Ok(found) => {
                        if writable.is_empty() {
                            let is_known = primary.is_some_and(|known| known.timeline == found.1.timeline);
                            deadline = Instant::now() + if is_known { grace } else { grace.max(RIVAL_TIMEOUT) };
                        }
                        writable.push(found);
                    }
                    Err(error) => {
                        has_head_start = false;
                        failures.push((self.name(address), error));
                    }
                },
                () = sleep_until(deadline), if has_head_start || !writable.is_empty() => match has_head_start {
                    true => has_head_start = false,
                    false => break,
                },
            }
        }
        // Sort the failures, so that the message does not depend on which address failed first.
        failures.sort_by(|one, other| one.0.cmp(&other.0));
        writable.sort_by_key(|(_, server)| rank(server));
        let newest = writable.pop().ok_or(Error::Connect(failures))?;
        Ok(self.choose(newest, writable).await)
    }

    /// Chooses the primary: `newest`, unless one of `others` on an older timeline is not behind and still
    /// commits. That happens when a standby is promoted while its primary keeps running.
    async fn choose(
        &self,
        mut newest: (Connection, Server),
        others: Vec<(Connection, Server)>,
    ) -> (Connection, Server) {
        let schema = Schema::named(&self.settings.schema);
        let timeline = newest.1.timeline;
        for (mut connection, server) in
            others.into_iter().rev().filter(|(_, other)| other.timeline < timeline)
        {
            let least = beat(&mut newest.0, &schema).await;
            if beat(&mut connection, &schema).await.is_some_and(|beat| Some(beat) >= least)
                // The commit runs in a task, so that it is cancelled on the server even if this call is
                // abandoned.
                && let Ok(Some(connection)) = tokio::spawn(commit(connection, schema.clone())).await
            {
                tracing::error!(
                    primary = self.name(server.address),
                    promoted = self.name(newest.1.address),
                    "a standby was promoted, but the old primary still accepts writes and is still in use; stop one of them"
                );
                return (connection, server);
            }
        }
        newest
    }

    /// Fails if any server refuses this member, or is refused. A member notices that only after a failover.
    pub(crate) async fn check_all(&self) -> Result<()> {
        let attempts = self.settings.hosts.iter().map(async |host| {
            let address = host.addresses().await.ok()?.first().copied();
            let error = Connection::open(&self.settings, host, address).await.err()?;
            let is_refused = error.severity() == Severity::Refused && !matches!(error, Error::ReadOnly);
            is_refused.then(|| (host.to_string(), error))
        });
        let refusals: Vec<_> = futures::future::join_all(attempts).await.into_iter().flatten().collect();
        if refusals.is_empty() { Ok(()) } else { Err(Error::Connect(refusals)) }
    }

    async fn open(&self, address: Address) -> Result<(Connection, Server)> {
        let mut connection =
            Connection::open(&self.settings, &self.settings.hosts[address.0], address.1).await?;
        connection.detect_pooler().await?;
        connection.request_keepalives(&self.settings).await?;
        let timeline = timeline(&mut connection).await?;
        Ok((connection, Server { address, timeline }))
    }

    fn name(&self, (at, ip): Address) -> String {
        let host = &self.settings.hosts[at];
        match ip.filter(|ip| !host.to_string().contains(&ip.to_string())) {
            Some(ip) => format!("{host} ({ip})"),
            None => host.to_string(),
        }
    }
}

/// Reads the head's beat, a counter of the writes to the log. Of two servers, the one with the lower beat is
/// behind.
async fn beat(connection: &mut Connection, schema: &Schema) -> Option<i64> {
    let rows = connection
        .query_within(RIVAL_TIMEOUT, &schema.sql("SELECT beat FROM {s}.head WHERE one"), &[])
        .await
        .ok()?;
    rows.first()?.try_get(0).ok()
}

/// Returns `connection` if its server confirms a commit. The row lock blocks no member, but is written to the
/// WAL, so the commit waits for the synchronous standbys.
async fn commit(mut connection: Connection, schema: Schema) -> Option<Connection> {
    let sql = format!("SELECT {WRITE_SETTINGS} FROM {}.head WHERE one FOR KEY SHARE", schema.quoted);
    let result = timeout(RIVAL_TIMEOUT, connection.query(&sql, &[])).await;
    if matches!(result, Ok(Ok(_))) && connection.warnings().is_empty() {
        return Some(connection);
    }
    tokio::spawn(connection.cancel());
    None
}

/// The server's timeline, unless it withholds that.
async fn timeline(connection: &mut Connection) -> Result<Option<u32>> {
    match connection.query("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)", &[]).await {
        Ok(rows) => Ok(rows.first().and_then(|row| u32::from_str_radix(row.try_get(0).ok()?, 16).ok())),
        Err(error) if error.suggests_failover() => Err(error),
        // Either a pooler has passed the query to a standby, or this is Aurora's primary without logical
        // replication.
        Err(error) if error.is(&SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE) => {
            let rows = connection.query("SELECT pg_is_in_recovery()", &[]).await?;
            let is_primary = rows.first().is_some_and(|row| matches!(row.try_get(0), Ok(false)));
            if is_primary { Ok(None) } else { Err(Error::ReadOnly) }
        }
        Err(_) => Ok(None),
    }
}

// Estimates how long the server may stay silent after a large statement was sent.
//
// A connection times out after a period of silence. But the kernel and proxies accept megabytes at once, so
// on a slow link a statement may still be in transit long after it was written. It would then time out at
// every attempt. So it gets extra time, based on an estimate of the link's rate. The estimate starts high,
// so that a frozen server is still abandoned soon, and falls with each attempt that times out.

/// The bounds of the estimate, in bytes per second.
const MAX_RATE: u64 = 1 << 20;
const MIN_RATE: u64 = 4 << 10;
/// The duration of a smaller statement says nothing about the link's rate.
const MIN_SAMPLE_BYTES: u64 = 32 << 10;

/// The estimated rate towards the database, in bytes per second.
pub(crate) struct Uplink(AtomicU64);

impl Default for Uplink {
    fn default() -> Uplink {
        Uplink(AtomicU64::new(MAX_RATE))
    }
}

impl Uplink {
    /// Runs `call`, which sends `bytes`, and gives it the time for which the server may be silent.
    pub(crate) async fn send<T, F: Future<Output = Result<T>>>(
        &self,
        bytes: usize,
        call: impl FnOnce(Duration) -> F,
    ) -> Result<T> {
        let bytes = bytes as u64;
        let began = Instant::now();
        let result =
            call(SILENCE_TIMEOUT + Duration::from_secs(bytes / self.0.load(Ordering::Relaxed))).await;
        if bytes >= MIN_SAMPLE_BYTES && matches!(result, Ok(_) | Err(Error::Timeout(_))) {
            // Use half of the measured rate, because other statements share the link.
            let rate = bytes as f64 / began.elapsed().as_secs_f64() / 2.0;
            self.0.store((rate as u64).clamp(MIN_RATE, MAX_RATE), Ordering::Relaxed);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{sleep, timeout};

    #[tokio::test(start_paused = true)]
    async fn a_large_statement_gets_the_time_that_its_link_needs() {
        let uplink = Uplink::default();
        let arrives = async |seconds| {
            let travel = async |limit| {
                timeout(limit, sleep(Duration::from_secs(seconds))).await.map_err(|_| Error::Timeout(limit))
            };
            uplink.send(1_500_000, travel).await.is_ok()
        };
        assert_eq!([arrives(60).await, arrives(60).await, arrives(60).await], [false, false, true]);
        assert!(arrives(60).await, "the rate is remembered");
        assert!(arrives(0).await);
        assert!(!arrives(12).await, "on a quick link, a silent server is soon given up");
    }
}

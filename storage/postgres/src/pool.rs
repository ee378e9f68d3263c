//! Finds the primary among a URL's hosts, and keeps idle connections to it.

use crate::{
    connection::Connection,
    error::{Error, Result},
    settings::Settings,
};
use parking_lot::Mutex;
use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
};

/// What all pools of a process know about the hosts, so that they fail over together.
pub(crate) struct Hosts {
    settings: Settings,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Raised when a connection fails or the primary changes. Connections of earlier generations are not reused.
    generation: u64,
    /// The index of the host to try first.
    next: usize,
    /// The index of the last primary, and its timeline if that is known.
    primary: Option<(usize, Option<u32>)>,
}

impl Hosts {
    pub(crate) fn new(settings: &Settings) -> Arc<Hosts> {
        Arc::new(Hosts { settings: settings.clone(), state: Mutex::default() })
    }

    /// Returns a connection to the primary, and its generation.
    async fn connect(&self) -> Result<(Connection, u64)> {
        let hosts = &self.settings.hosts;
        let first = self.state.lock().next;
        // Resolves all names now: the resolver may be slow at a failover.
        hosts.iter().for_each(|host| drop(host.addresses()));
        let mut failures = Vec::new();
        for at in (first..first + hosts.len()).map(|at| at % hosts.len()) {
            // If the caller gives up on a silent host, the next attempt starts with another.
            self.state.lock().next = at + 1;
            match self.connect_to(at).await {
                Ok(connected) => return Ok(connected),
                Err(error) => failures.push((hosts[at].to_string(), error)),
            }
        }
        // A stable message, whichever host was tried first.
        failures.sort_by(|one, other| one.0.cmp(&other.0));
        Err(Error::Connect(failures))
    }

    async fn connect_to(&self, at: usize) -> Result<(Connection, u64)> {
        let mut connection = Connection::open(&self.settings, &self.settings.hosts[at]).await?;
        let timeline = if self.settings.hosts.len() > 1 { timeline(&mut connection).await? } else { None };
        let mut state = self.state.lock();
        if let Some((_, newest)) = state.primary.filter(|(primary, _)| *primary != at) {
            // A promotion starts a new timeline. The old primary may still be running, and looks writable.
            if let Some((found, newest)) = timeline.zip(newest).filter(|(found, newest)| found < newest) {
                return Err(Error::FormerPrimary { found, newest });
            }
            state.generation += 1;
            tracing::info!(host = %self.settings.hosts[at], "connected to another database host");
        }
        (state.primary, state.next) = (Some((at, timeline)), at);
        Ok((connection, state.generation))
    }

    /// Retires the connections of `generation`, and has the next one look for another primary first.
    fn suspect(&self, generation: u64) {
        let mut state = self.state.lock();
        if state.generation == generation {
            state.generation += 1;
            state.next = state.primary.map_or(0, |(primary, _)| primary + 1);
        }
    }
}

/// The server's timeline, unless it withholds that, as some hosted databases do.
async fn timeline(connection: &mut Connection) -> Result<Option<u32>> {
    match connection.query("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)", &[]).await {
        Ok(rows) => Ok(rows.first().and_then(|row| u32::from_str_radix(row.try_get(0).ok()?, 16).ok())),
        Err(error) if error.suggests_failover() => Err(error),
        Err(_) => Ok(None),
    }
}

/// Idle connections. They belong to the runtime that opened them.
pub(crate) struct Pool {
    hosts: Arc<Hosts>,
    idle: Mutex<Vec<(Connection, u64)>>,
}

/// A connection in use. Dropping it without [`Pooled::release`] closes it, which rolls back its transaction.
pub(crate) struct Pooled<'a> {
    pool: &'a Pool,
    connection: Option<Connection>,
    generation: u64,
}

impl Pool {
    pub(crate) fn new(hosts: Arc<Hosts>) -> Pool {
        Pool { hosts, idle: Mutex::default() }
    }

    pub(crate) async fn get(&self) -> Result<Pooled<'_>> {
        let (connection, generation) = match self.reuse() {
            Some(idle) => idle,
            None => self.hosts.connect().await?,
        };
        Ok(Pooled { pool: self, connection: Some(connection), generation })
    }

    fn reuse(&self) -> Option<(Connection, u64)> {
        let current = self.hosts.state.lock().generation;
        let mut idle = self.idle.lock();
        idle.retain(|(_, generation)| *generation == current);
        while let Some((mut connection, generation)) = idle.pop() {
            if connection.is_open() {
                return Some((connection, generation));
            }
        }
        None
    }
}

impl Pooled<'_> {
    /// Returns the connection, which must not be in a transaction, to its pool.
    pub(crate) fn release(mut self) {
        self.pool.idle.lock().extend(self.connection.take().map(|connection| (connection, self.generation)));
    }
}

impl Drop for Pooled<'_> {
    fn drop(&mut self) {
        if self.connection.as_ref().is_some_and(Connection::is_suspect) {
            self.pool.hosts.suspect(self.generation);
        }
    }
}

impl Deref for Pooled<'_> {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.connection.as_ref().expect("only `release` takes it")
    }
}

impl DerefMut for Pooled<'_> {
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("only `release` takes it")
    }
}

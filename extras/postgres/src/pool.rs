//! A bounded set of connections to the primary.

use crate::{
    connection::{Connection, Health},
    connection_set::{ConnectionSet, Open},
    error::{Error, Result},
    hosts::Hosts,
};
use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// How long an abandoned connection keeps its permit while its query is being cancelled. A frozen server
/// never confirms the cancellation, and must not prevent connections to another server.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

/// Its connections belong to the runtime that opened them.
pub(crate) struct Pool {
    pub(crate) hosts: Arc<Hosts>,
    connections: Arc<ConnectionSet>,
    /// One permit per connection in use. A new connection replaces an idle one, if there is any.
    permits: Arc<Semaphore>,
}

/// A connection in use. Dropping it without [`Pooled::release`] cancels its query and closes it, which rolls
/// back its transaction.
pub(crate) struct Pooled<'a> {
    pool: &'a Pool,
    held: Option<(Open, OwnedSemaphorePermit)>,
}

impl Pool {
    pub(crate) fn new(hosts: Arc<Hosts>, capacity: usize) -> Pool {
        Pool { connections: hosts.connection_sets.add(), hosts, permits: Arc::new(Semaphore::new(capacity)) }
    }

    pub(crate) async fn get(&self) -> Result<Pooled<'_>> {
        let permit = self.permits.clone().acquire_owned().await.map_err(|_| Error::Closed)?;
        let (generation, is_suspect) = self.hosts.current();
        let reused = if is_suspect {
            None
        } else if self.hosts.connection_sets.is_at_limit() {
            self.connections.wait(|| self.generation()).await
        } else {
            self.connections.take(generation)
        };
        let open = match reused {
            Some(open) => open,
            None => Box::pin(self.connect(is_suspect)).await?,
        };
        Ok(Pooled { pool: self, held: Some((open, permit)) })
    }

    /// Opens a new connection. If that fails, falls back to one that is already open.
    async fn connect(&self, replaces_idle: bool) -> Result<Open> {
        let slot = self.connections.slot();
        let error = match self.hosts.connect().await {
            Ok((connection, generation)) => {
                // A new connection replaces an idle one only once it is open: the server may admit no more.
                drop(replaces_idle.then(|| self.connections.take(self.generation())));
                return Ok(Open { connection, generation, _slot: slot });
            }
            Err(error) => error,
        };
        drop(slot);
        if !error.is_connection_limit() {
            return self.connections.take(self.generation()).ok_or(error);
        }
        self.hosts.connection_sets.refused();
        let open = self.connections.wait(|| self.generation()).await;
        if open.is_none() {
            // Close other pools' spare connections, so that the caller's next attempt is admitted.
            self.hosts.connection_sets.close_spare(self.generation());
        }
        open.ok_or(error)
    }

    fn generation(&self) -> u64 {
        self.hosts.current().0
    }
}

impl Pooled<'_> {
    /// Returns the connection, which must not be in a transaction, to its pool.
    pub(crate) fn release(mut self) {
        if let Some((open, _permit)) = self.held.take() {
            self.pool.connections.put(open);
        }
    }

    /// [`Pooled::release`] after a confirmed write.
    pub(crate) fn release_committed(self) {
        self.pool.hosts.committed();
        self.release();
    }
}

impl Drop for Pooled<'_> {
    fn drop(&mut self) {
        let Some((Open { connection, generation, .. }, permit)) = self.held.take() else { return };
        let health = connection.health();
        self.pool.hosts.failed(generation, health != Health::Idle);
        // The server does not notice a closed socket while a query waits for a lock or a standby.
        if let (Health::Busy, Ok(runtime)) = (health, Handle::try_current()) {
            runtime.spawn(async move {
                let mut cancelled = std::pin::pin!(connection.cancel());
                if timeout(CANCEL_TIMEOUT, &mut cancelled).await.is_err() {
                    drop(permit);
                    cancelled.await;
                }
            });
        }
    }
}

impl Deref for Pooled<'_> {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.held.as_ref().expect("only `release` takes it").0.connection
    }
}

impl DerefMut for Pooled<'_> {
    fn deref_mut(&mut self) -> &mut Connection {
        &mut self.held.as_mut().expect("only `release` takes it").0.connection
    }
}

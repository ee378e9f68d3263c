//! A bounded set of connections to the primary.

use crate::{
    connection::{Connection, Health},
    error::{Error, Result},
    hosts::Hosts,
};
use parking_lot::Mutex;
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

/// How long an abandoned connection keeps its permit while its query is being cancelled. A frozen server never confirms
/// the cancellation, and must not prevent connections to another server.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

/// Its connections belong to the runtime that opened them.
pub(crate) struct Pool {
    pub(crate) hosts: Arc<Hosts>,
    idle: Mutex<Vec<(Connection, u64)>>,
    /// One permit per connection in use. A new connection replaces an idle one, if there is any.
    permits: Arc<Semaphore>,
}

/// A connection in use. Dropping it without [`Pooled::release`] cancels its query and closes it, which rolls back its
/// transaction.
pub(crate) struct Pooled<'a> {
    pool: &'a Pool,
    held: Option<(Connection, OwnedSemaphorePermit)>,
    generation: u64,
}

impl Pool {
    pub(crate) fn new(hosts: Arc<Hosts>, capacity: usize) -> Pool {
        Pool { hosts, idle: Mutex::default(), permits: Arc::new(Semaphore::new(capacity)) }
    }

    pub(crate) async fn get(&self) -> Result<Pooled<'_>> {
        let permit = self.permits.clone().acquire_owned().await.map_err(|_| Error::Closed)?;
        let (_, is_suspect) = self.hosts.current();
        let idle = if is_suspect { None } else { self.reuse() };
        let (connection, generation) = match idle {
            Some(idle) => idle,
            // A new connection replaces an idle one only once it is open: the server may admit no more.
            None => match Box::pin(self.hosts.connect()).await {
                Ok(new) => {
                    drop(is_suspect.then(|| self.reuse()));
                    new
                }
                Err(error) => self.reuse().ok_or(error)?,
            },
        };
        Ok(Pooled { pool: self, held: Some((connection, permit)), generation })
    }

    fn reuse(&self) -> Option<(Connection, u64)> {
        let (current, _) = self.hosts.current();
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
        if let Some((connection, _permit)) = self.held.take() {
            self.pool.idle.lock().push((connection, self.generation));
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
        let Some((connection, permit)) = self.held.take() else { return };
        let health = connection.health();
        self.pool.hosts.failed(self.generation, health != Health::Idle);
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
        &self.held.as_ref().expect("only `release` takes it").0
    }
}

impl DerefMut for Pooled<'_> {
    fn deref_mut(&mut self) -> &mut Connection {
        &mut self.held.as_mut().expect("only `release` takes it").0
    }
}

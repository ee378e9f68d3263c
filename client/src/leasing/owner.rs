//! The task that keeps a lease, and releases keys when writers revoke them.
//!
//! It watches all markers, so it also releases those of reads that were dropped or whose responses were lost.
//! After any failure it empties the cache, revokes the lease and begins again.

use super::{
    REVOKE,
    cache::{BACKOFF, Cache},
};
use crate::{
    Client, Error, Namespace,
    concurrency::{self, Kv as _, Leases as _, Session},
};
use oxetcd_api::{etcdserverpb::WatchCreateRequest, mvccpb::event::EventType};
use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};
use tokio::task::AbortHandle;

const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(30);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

type Failure = concurrency::Error<Error>;

#[derive(Debug)]
pub(super) struct Owner {
    pub(super) cache: Arc<Cache>,
    task: AbortHandle,
}

impl Owner {
    pub(super) fn start(markers: Namespace, ttl_s: i64) -> Self {
        let cache = Arc::<Cache>::default();
        let markers = markers.with_client(markers.client().without_limit());
        let task = markers.client().inner.runtime.spawn(run(markers.clone(), ttl_s, cache.clone()));
        Owner { task: task.abort_handle(), cache }
    }

    pub(super) async fn close(&self, client: &Client) -> Result<(), Error> {
        match self.stop() {
            Some(session) => client.revoke(session.orphan()).await,
            None => Ok(()),
        }
    }

    fn stop(&self) -> Option<Session<Client>> {
        self.task.abort();
        self.cache.close()
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        if let Some(session) = self.stop() {
            session.kv().spawn(Box::pin(revoke(session.clone())));
        }
    }
}

async fn run(markers: Namespace, ttl_s: i64, cache: Arc<Cache>) {
    let mut pause = FIRST_PAUSE;
    loop {
        let error = match Session::new(markers.client().clone(), ttl_s).await {
            Err(error) => error,
            Ok(session) => {
                let error = tokio::select! {
                    Err(error) = serve(&markers, &session, &cache, &mut pause) => error,
                    () = session.done() => Failure::SessionExpired,
                };
                cache.reset(None);
                revoke(session).await;
                error
            }
        };
        tracing::warn!(%error, "leasing: cache disabled until a new lease is granted");
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

async fn revoke(session: Session<Client>) {
    if let Err(error) = session.kv().with_timeout(CALL_TIMEOUT).revoke(session.orphan()).await {
        tracing::debug!(%error, "leasing: failed to revoke the lease; it will expire");
    }
}

async fn serve(
    markers: &Namespace,
    session: &Session<Client>,
    cache: &Cache,
    pause: &mut Duration,
) -> Result<Infallible, Failure> {
    let mut watch = markers.watch(WatchCreateRequest::prefix(""));
    watch.created().await?;
    cache.reset(Some(session.clone()));
    *pause = FIRST_PAUSE;
    let markers = markers.with_client(markers.client().with_timeout(CALL_TIMEOUT));
    let mut sweeps = tokio::time::interval(BACKOFF / 2);
    loop {
        let update = tokio::select! {
            update = watch.next() => update.ok_or(Failure::WatchLost)?,
            _ = sweeps.tick() => {
                cache.sweep();
                continue;
            }
        };
        if let Some(error) = update.error {
            return Err(error.into());
        }
        // By key: a marker may have been revoked twice.
        let mut revoked = BTreeMap::new();
        for event in &update.response.events {
            let deleted = event.r#type() == EventType::Delete;
            let Some(marker) = event.kv.as_ref().filter(|marker| deleted || marker.value == REVOKE) else {
                continue;
            };
            cache.evict(&marker.key);
            if !deleted && marker.lease == session.lease() {
                revoked.insert(&marker.key, marker);
            }
        }
        super::markers::delete(&markers, &Vec::from_iter(revoked.into_values())).await?;
    }
}

//! Notices that the key of a lock or a leadership is gone. Renewals would notice a revoked lease late, and a
//! deleted key never.

use bytes::Bytes;
use futures::StreamExt as _;
use oxetcd_api::{
    etcdserverpb::{RangeRequest, WatchCreateRequest},
    mvccpb::event::EventType,
};
use oxetcd_client::Client;
use oxetcd_concurrency::{Kv, Session};
use std::time::Duration;

/// The pause before the key is read again, after a read or its watch has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The key with which a session holds a lock, or leads.
pub(super) struct HeldKey<'a> {
    pub(super) session: &'a Session<Client>,
    pub(super) key: Bytes,
    pub(super) create_revision: i64,
}

impl HeldKey<'_> {
    /// The store's current revision if the key still exists, and `None` if it was deleted.
    pub(super) async fn held_at(&self) -> Result<Option<i64>, oxetcd_client::Error> {
        let found =
            self.session.kv().range(RangeRequest { key: self.key.clone(), ..Default::default() }).await?;
        let is_ours = found.kvs.first().is_some_and(|kv| kv.create_revision == self.create_revision);
        Ok(is_ours.then(|| found.header.map_or(0, |header| header.revision)))
    }

    /// Resolves when the session has expired, or the key is gone.
    pub(super) async fn lost(&self) {
        tokio::select! {
            () = self.session.done() => {}
            () = self.deleted() => {}
        }
    }

    async fn deleted(&self) {
        loop {
            match self.held_at().await {
                Ok(None) => return,
                Ok(Some(revision)) => {
                    let key = self.key.clone();
                    let request =
                        WatchCreateRequest { key, start_revision: revision + 1, ..Default::default() };
                    let mut changes = Kv::watch(self.session.kv(), request);
                    while let Some(Ok(change)) = changes.next().await {
                        if change.events.iter().any(|event| event.r#type() == EventType::Delete) {
                            return;
                        }
                    }
                }
                Err(_) => {}
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

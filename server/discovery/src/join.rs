//! Registers a member and waits for the others.

use crate::{
    DiscoveryError, Service,
    registry::{Registered, member_key, members_prefix, size, size_key},
};
use bytes::Bytes;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest},
};
use oxetcd_client::{Client, Error};
use std::time::Duration;

/// Maximum exponent of the retry backoff.
const MAX_BACKOFF_EXPONENT: u32 = 8;

/// Registers the member `id` with its name and peer URLs (`a=http://x:2380,a=http://y:2380`), waits until the
/// cluster is complete, and returns its members in the format of `--initial-cluster`.
///
/// Failed requests are retried indefinitely with exponential backoff.
///
/// # Errors
/// When the cluster's size is missing or invalid, the cluster is full, or the client cannot be set up.
pub async fn join(service: &Service, id: u64, member: &str) -> Result<String, DiscoveryError> {
    let client = service.client().await?;
    let registration = Registration {
        calls: client.with_timeout(service.request_timeout),
        client,
        token: &service.token,
        key: member_key(&service.token, id),
    };
    // Checked first, so that a surplus member leaves no key behind.
    registration.status().await?;
    registration.register(member).await;
    loop {
        let (registered, size, revision) = registration.status().await?;
        if registered.len() >= size {
            tracing::info!(size, found = registered.len(), "found all needed peers from discovery service");
            return Ok(registered.cluster(size));
        }
        tracing::info!(size, found = registered.len(), "waiting for peers from discovery service");
        registration.wait_for_change(revision).await;
    }
}

struct Registration<'a> {
    client: Client,
    /// The same client with a request timeout.
    calls: Client,
    token: &'a str,
    /// Key of this member.
    key: String,
}

impl Registration<'_> {
    /// The key range of all members.
    fn members(&self) -> (Bytes, Bytes) {
        match KeyRange::prefix(members_prefix(self.token).into()) {
            KeyRange::Between(key, end) => (key, end),
            KeyRange::Single(key) | KeyRange::From(key) => (key, Bytes::from_static(b"\0")),
        }
    }

    /// The registered members, the cluster's size, and the revision of the read.
    async fn status(&self) -> Result<(Registered, usize, i64), DiscoveryError> {
        let mut backoff = Backoff::default();
        loop {
            match self.try_status().await {
                Ok(Ok((registered, size, _))) if registered.is_full_for(&self.key, size) => {
                    return Err(DiscoveryError::Full);
                }
                Ok(found) => return found,
                Err(error) => backoff.pause("cluster status check", &error).await,
            }
        }
    }

    /// The outer error is transient.
    async fn try_status(&self) -> Result<Result<(Registered, usize, i64), DiscoveryError>, Error> {
        let range = RangeRequest { key: size_key(self.token).into(), ..Default::default() };
        let found = self.calls.range(range).await?;
        let Some(kv) = found.kvs.first() else { return Ok(Err(DiscoveryError::SizeNotFound)) };
        let Some(size) = size(&kv.value) else { return Ok(Err(DiscoveryError::BadSize)) };
        let (key, range_end) = self.members();
        let range = RangeRequest { key, range_end, ..Default::default() };
        let found = self.calls.range(range).await?;
        let revision = found.header.map_or(0, |header| header.revision);
        Ok(Ok((Registered::of(&found.kvs), size, revision)))
    }

    async fn register(&self, member: &str) {
        let mut backoff = Backoff::default();
        let put = PutRequest {
            key: self.key.clone().into(),
            value: member.to_owned().into(),
            ..Default::default()
        };
        while let Err(error) = self.calls.put(put.clone()).await {
            backoff.pause("register member itself", &error).await;
        }
        tracing::info!(member_key = self.key, member_info = member, "register member itself successfully");
    }

    /// Waits until the members may have changed after `revision`.
    async fn wait_for_change(&self, revision: i64) {
        let (key, range_end) = self.members();
        let start_revision = revision + 1;
        let request = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let mut watch = self.client.watch(request);
        while let Some(update) = watch.next().await {
            if !update.response.events.is_empty() {
                return;
            }
        }
        // The watch was cancelled by a compaction or a shutdown. The caller reads the members again.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Exponential backoff.
#[derive(Default)]
struct Backoff(u32);

impl Backoff {
    async fn pause(&mut self, step: &str, error: &Error) {
        self.0 = (self.0 + 1).min(MAX_BACKOFF_EXPONENT);
        let backoff = Duration::from_secs(1 << self.0);
        tracing::warn!(reason = step, %error, ?backoff, "retry connecting to discovery service");
        tokio::time::sleep(backoff).await;
    }
}

//! Keeps the endpoints in sync with the cluster's membership.
//!
//! [`Client::sync`] replaces the endpoints with the current members' client URLs, and
//! [`Config::auto_sync_interval`](crate::Config::auto_sync_interval) does so periodically.

use crate::{Client, Error, client::Inner, options::CallOptions, transport::Endpoint};
use oxetcd_api::etcdserverpb::MemberListRequest;
use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

/// The timeout of one sync.
const LIMIT: Duration = Duration::from_secs(5);

impl Client {
    /// Replaces the endpoints of this client and all clones. Connections to remaining endpoints are kept, and
    /// calls and streams in flight continue on their connections. An empty list is ignored.
    pub fn set_endpoints<E: Into<String>>(&self, endpoints: impl IntoIterator<Item = E>) {
        let endpoints: Vec<_> = endpoints.into_iter().map(Into::into).collect();
        self.inner.balancer.set_endpoints(endpoints, &self.inner.config);
    }

    /// Replaces the endpoints with the client URLs of the started voting members. Cancel-safe.
    ///
    /// A client that was configured with an encrypted endpoint ignores `http` URLs, and keeps its endpoints
    /// if there are no others.
    ///
    /// # Errors
    /// Any error of the call; the endpoints stay as they are then.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), oxetcd_client::Error> {
    /// use oxetcd_client::{Client, Config};
    /// use std::time::Duration;
    ///
    /// let mut config = Config::new(["127.0.0.1:2379"]);
    /// config.auto_sync_interval = Some(Duration::from_secs(60));
    /// let client = Client::connect(config).await?;
    /// client.sync().await?; // at once, too
    /// println!("members: {:?}", client.endpoints());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn sync(&self) -> Result<(), Error> {
        let list = self.member_list(MemberListRequest { linearizable: true }).await?;
        let serving = list.members.into_iter().filter(|member| !member.name.is_empty() && !member.is_learner);
        let urls = serving.flat_map(|member| member.client_ur_ls).collect();
        let config = &self.inner.config;
        let endpoints = Endpoint::keep_encryption(&config.endpoints, urls, config.tls.is_some());
        let was_empty = self.inner.was_sync_empty.swap(endpoints.is_empty(), Ordering::Relaxed);
        if endpoints.is_empty() && !was_empty {
            tracing::warn!("kept the endpoints: no member advertises a client URL, or none with TLS");
        }
        tracing::debug!(?endpoints, "set etcd endpoints by autoSync");
        self.set_endpoints(endpoints);
        Ok(())
    }
}

/// Syncs periodically until the client is dropped.
pub(crate) async fn follow(inner: Weak<Inner>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let Some(inner) = inner.upgrade() else { return };
        let client = Client::of(inner, CallOptions::default()).with_timeout(LIMIT);
        if let Err(error) = client.sync().await {
            tracing::info!(%error, "auto sync endpoints failed");
        }
    }
}

/// Starts [`follow`], if auto-sync is configured.
pub(crate) fn start(inner: &Arc<Inner>) {
    if let Some(interval) = inner.config.auto_sync_interval.filter(|interval| !interval.is_zero()) {
        tokio::spawn(follow(Arc::downgrade(inner), interval));
    }
}

//! Registers this proxy in the list of proxies. The entry has a lease, so it expires after the proxy has
//! stopped.

use super::{Options, members::registration, upstream::Upstream};
use oxetcd_api::etcdserverpb::LeaseGrantRequest;
use oxetcd_client::{Error, naming::Registry};
use std::time::Duration;

/// The delay before registering again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Keeps the proxy registered until the future is dropped, if registration is enabled.
pub(crate) async fn keep_registered(upstream: &Upstream, options: &Options) {
    let Some((prefix, ttl_s)) = &options.register else { return };
    loop {
        match register(upstream, prefix, &options.advertise, *ttl_s).await {
            Ok(()) => tracing::warn!(
                "session expired; possible network partition or server restart; registering again"
            ),
            Err(error) => tracing::warn!(%error, "failed to register"),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Registers, and returns when the lease has expired.
async fn register(upstream: &Upstream, prefix: &str, address: &str, ttl_s: i64) -> Result<(), Error> {
    let lease = upstream.client().lease_grant(LeaseGrantRequest { ttl: ttl_s, id: 0 }).await?.id;
    let mut alive = upstream.client().keep_alive(lease);
    let registry = Registry::new(upstream.keys(), prefix);
    // A put that has failed may still be applied later, so its retry must use the same lease. Otherwise the
    // late put would attach the entry to a lease that is no longer renewed.
    while let Err(error) = registry.add(address, &registration(address), lease).await {
        if !error.is_transient() {
            return Err(error);
        }
        tracing::warn!(%error, "failed to register");
        tokio::time::sleep(RETRY_DELAY).await;
    }
    tracing::info!(addr = address, "lease-ttl" = ttl_s, "registered session with lease");
    while alive.next().await.is_some() {}
    Ok(())
}

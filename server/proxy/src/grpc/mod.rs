//! The gRPC proxy.
//!
//! ```text
//!   clients -> Routes -> Kv       reads and writes, with a cache for serializable reads
//!                     -> Watches  one upstream watch for all watchers of the same keys
//!                     -> Members  the member list, which names the proxies
//!                     -> forward  all other calls, unchanged
//! ```
//!
//! A client's metadata (its token, `hasleader`) is forwarded with each request, so the members check its
//! permissions.

mod cache;
mod kv;
mod members;
mod metrics;
mod options;
mod pages;
mod routes;
mod tenant;
mod tenant_limits;
mod upstream;
mod watch;

pub use metrics::{Meter, OnAnswer};
pub use options::Options;

use crate::StartError;
use futures::future::{BoxFuture, OptionFuture};
use members::registration;
use metrics::Metrics;
use oxetcd_api::etcdserverpb::LeaseGrantRequest;
use oxetcd_client::{Error, leasing::Leasing, naming::Registry};
use oxetcd_gotext::url::Parts;
use oxetcd_tls::{ServerTls, TlsOptions, self_signed};
use oxetcd_transport::server::{Listener, serve};
use routes::{Port, Routes};
use std::{io, net::SocketAddr, sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;
use upstream::Upstream;

/// The TTL of the leasing lease, in seconds: how long writers are blocked after a proxy has crashed.
const LEASING_TTL_S: i64 = 60;
/// The timeout for releasing leased keys at shutdown.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// A gRPC proxy whose listeners are bound.
pub struct Proxy {
    listener: Listener,
    metrics_listener: Option<Listener>,
    upstream: Upstream,
    leasing: Option<Leasing>,
    meter: Option<Box<dyn Meter>>,
    options: Options,
}

impl Proxy {
    /// Discovers the members and binds the listeners. No request is sent to the members yet.
    ///
    /// # Errors
    /// When there is no endpoint, a TLS file is invalid, or an address is in use.
    pub async fn listen(options: Options) -> Result<Proxy, StartError> {
        let tls = clients_tls(&options)?;
        let upstream = Upstream::connect(&options).await?;
        let listener = Listener::bind_tcp(&options.listen, false, tls.clone()).await?;
        tracing::info!(address = options.listen, "listening for gRPC proxy client requests");
        let metrics_listener = match &options.metrics {
            None => None,
            Some(url) => {
                let address = Parts::split(url).rest;
                // As in etcd, a certificate must match the caller's address here.
                let tls = tls.filter(|_| !url.starts_with("http://")).map(|tls| {
                    let tls = tls.with_address_check(true);
                    Arc::new(tls.with_names(Box::new(|address| Box::pin(oxetcd_dns::names_of(address)))))
                });
                Some(Listener::bind_tcp(address.trim_end_matches('/'), false, tls).await?)
            }
        };
        let leasing =
            options.leasing_prefix.clone().map(|prefix| Leasing::new(upstream.keys(), prefix, LEASING_TTL_S));
        let leasing = leasing.transpose().map_err(StartError::Leasing)?;
        Ok(Proxy { listener, metrics_listener, upstream, leasing, meter: None, options })
    }

    /// Reports each call to `meter`.
    #[must_use]
    pub fn with_meter(self, meter: impl Meter + 'static) -> Proxy {
        Proxy { meter: Some(Box::new(meter)), ..self }
    }

    /// The bound client address.
    ///
    /// # Errors
    /// When `getsockname` fails.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves clients until `stop` completes, then releases its leased keys.
    pub async fn run_until(self, stop: impl Future<Output = ()>) {
        let client = self.upstream.client().with_timeout(RELEASE_TIMEOUT);
        let leasing = self.leasing.as_ref().map(|leasing| leasing.with_client(client));
        tokio::select! { () = stop => {}, () = self.run() => {} }
        if let Some(leasing) = leasing
            && let Err(error) = leasing.close().await
        {
            tracing::warn!(%error, "failed to release leased keys; writes to them block until the lease expires");
        }
    }

    /// Serves clients until the future is dropped.
    pub async fn run(self) {
        self.serve_boxed().await;
    }

    /// Boxed, so that the calling crate does not compile the server and its client again.
    fn serve_boxed(self) -> BoxFuture<'static, ()> {
        Box::pin(self.serve())
    }

    async fn serve(self) {
        let Proxy { listener, metrics_listener, upstream, leasing, meter, options } = self;
        tracing::info!(address = options.listen, "started gRPC proxy");
        let routes =
            Arc::new(Routes::new(upstream.clone(), leasing, Arc::new(Metrics::new(meter)), &options));
        let serve_on = |listener, serves_grpc| {
            let handler = Arc::new(Port { routes: routes.clone(), serves_grpc });
            serve(listener, handler, options.limits.for_listener(), CancellationToken::new())
        };
        let calls = serve_on(listener, true);
        let pages = OptionFuture::from(metrics_listener.map(|listener| serve_on(listener, false)));
        let sync = upstream.auto_sync(options.auto_sync);
        let register = keep_registered(&upstream, &options);
        tokio::join!(calls, pages, sync, register, routes.expire_cache());
    }
}

/// The TLS settings for client connections, with a self-signed certificate if the options ask for one.
fn clients_tls(options: &Options) -> Result<Option<Arc<ServerTls>>, StartError> {
    let tls = match (&options.clients_tls, &options.self_signed) {
        (None, None) => return Ok(None),
        (Some(tls), None) => tls.clone(),
        (Some(tls), Some(_)) if !tls.is_empty() => tls.clone(),
        (tls, Some((dir, years))) => {
            let host = options.listen.rsplit_once(':').map_or(options.listen.as_str(), |(host, _)| host);
            let hosts = [host.trim_start_matches('[').trim_end_matches(']').to_owned()];
            let (cert, key) = self_signed(dir, &hosts, *years)?;
            TlsOptions { cert_file: Some(cert), key_file: Some(key), ..tls.clone().unwrap_or_default() }
        }
    };
    Ok(Some(Arc::new(ServerTls::new(tls)?)))
}

// Registers this proxy in the list of proxies. The entry has a lease, so it expires after the proxy has
// stopped.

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

//! The cluster behind the proxy.

use super::Options;
use crate::StartError;
use bytes::Bytes;
use http::{Request, Response};
use oxetcd_client::{
    Client, Config, Error, FileTls, Namespace,
    internal::{Endpoint, http_exchange},
};
use std::{io, sync::Arc, time::Duration};
use tonic::{Status, metadata::MetadataMap};

/// How long a call waits for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The client for the members, and the namespace of the proxy's clients.
#[derive(Clone, Debug)]
pub(crate) struct Upstream {
    client: Client,
    config: Arc<Config>,
    namespace: Arc<str>,
    is_ordered: bool,
}

impl Upstream {
    pub(crate) async fn connect(options: &Options) -> Result<Upstream, StartError> {
        let trusted = options.members_tls.as_ref().and_then(|tls| tls.trusted_ca_file.as_deref());
        let places = options.srv.discover(trusted, options.insecure_discovery).await?;
        let found = places
            .iter()
            .map(|(scheme, place)| format!("{scheme}://{}:{}", place.host.trim_end_matches('.'), place.port));
        let mut endpoints: Vec<String> = found.collect();
        if endpoints.is_empty() {
            endpoints.clone_from(&options.endpoints);
        } else if options.members_tls.is_some() {
            endpoints = Endpoint::keep_encryption(&endpoints, endpoints.clone(), true);
        }
        let mut config = Config::new(endpoints);
        config.keep_alive_time = options.keep_alive_time;
        config.keep_alive_timeout = options.keep_alive_timeout;
        config.max_send_bytes = options.max_send_bytes;
        config.max_receive_bytes = options.max_receive_bytes;
        let tls = options.members_tls.clone().unwrap_or_default();
        config.tls = FileTls::if_needed(tls, options.members_tls.is_some(), &config.endpoints)?;
        let client = Client::connect(config.clone()).await.map_err(StartError::Client)?;
        let client = if options.ordered { client.ordered_from_now() } else { client };
        let client = client.with_connect_timeout(CONNECT_TIMEOUT);
        Ok(Upstream {
            client,
            config: config.into(),
            namespace: options.namespace.as_str().into(),
            is_ordered: options.ordered,
        })
    }

    /// The client for the proxy's own requests.
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// The namespace, for the proxy's own requests.
    pub(crate) fn keys(&self) -> Namespace {
        self.client.namespace(self.namespace.as_bytes())
    }

    /// The namespace, for requests on behalf of the caller that sent `metadata`.
    pub(crate) fn keys_for(&self, metadata: &MetadataMap) -> Namespace {
        self.client_for(metadata).namespace(self.namespace.as_bytes())
    }

    /// The client for requests on behalf of the caller that sent `metadata`.
    pub(crate) fn client_for(&self, metadata: &MetadataMap) -> Client {
        let client = match token(metadata) {
            Some(token) => self.client.with_token(token.clone()),
            None => self.client.clone(),
        };
        if requires_leader(metadata) { client.require_leader() } else { client }
    }

    /// Sends a plain HTTP request to the member at `endpoint`.
    pub(crate) async fn exchange(
        &self,
        endpoint: &str,
        request: Request<Bytes>,
    ) -> io::Result<Response<Bytes>> {
        http_exchange(&Endpoint::parse(endpoint), self.config.tls.as_ref(), request).await
    }

    /// The prefix of all keys of the proxy's clients.
    pub(crate) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Whether clients are confined to a key prefix.
    pub(crate) fn has_namespace(&self) -> bool {
        !self.namespace.is_empty()
    }

    pub(crate) fn is_in_namespace(&self, key: &[u8]) -> bool {
        key.starts_with(self.namespace.as_bytes())
    }

    /// Whether responses pass through unexamined.
    pub(crate) fn is_transparent(&self) -> bool {
        !self.has_namespace() && !self.is_ordered
    }

    /// Refreshes the endpoints from the member list every `interval`, if there is one.
    pub(crate) async fn auto_sync(&self, interval: Option<Duration>) {
        let Some(interval) = interval else { return };
        loop {
            tokio::time::sleep(interval).await;
            let before = self.client.endpoints();
            match self.client.with_timeout(Duration::from_secs(5)).sync().await {
                Err(error) => tracing::warn!(%error, "auto sync endpoints failed"),
                Ok(()) => {
                    let endpoints = self.client.endpoints();
                    if endpoints != before {
                        tracing::info!(?endpoints, "updated endpoints from the member list");
                    }
                }
            }
        }
    }
}

/// The caller's auth token, under either metadata key.
pub(crate) fn token(metadata: &MetadataMap) -> Option<&tonic::metadata::AsciiMetadataValue> {
    metadata.get("token").or_else(|| metadata.get("authorization"))
}

/// Whether the call must fail on a member that has no leader.
pub(crate) fn requires_leader(metadata: &MetadataMap) -> bool {
    metadata.get("hasleader").is_some_and(|value| value == "true")
}

/// The status that relays an upstream error to the caller.
pub(crate) fn status(error: &Error) -> Status {
    Status::new(error.code(), error.message())
}

//! Creates a client: builds its shared state, logs in, and starts the endpoint sync.

use crate::{
    Client, Config, Error,
    client::{Inner, TokenStore},
    options::CallOptions,
    runtime::Runtime,
    shared::{Renewals, watch::SharedStreams},
    sync,
    transport::Balancer,
};
use std::sync::Arc;

impl Client {
    /// Creates a client, and logs in if there are credentials. Otherwise it does not connect before the first
    /// call or [`ready`](Client::ready).
    ///
    /// # Errors
    /// [`Error::NoEndpoints`] for an empty list; the server's error if the login fails;
    /// [`Error::DeadlineExceeded`] when that takes longer than [`Config::dial_timeout`].
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn connect(config: Config) -> Result<Self, Error> {
        if config.endpoints.is_empty() {
            return Err(Error::NoEndpoints);
        }
        let balancer = Balancer::new(&config);
        let dial_timeout = config.dial_timeout;
        let inner = Arc::new(Inner {
            config,
            runtime: Runtime::current(),
            balancer,
            token: TokenStore::default(),
            watch_streams: SharedStreams::default(),
            renewals: Renewals::default(),
            pending_watches: Arc::default(),
            was_sync_empty: false.into(),
        });
        let client = Client::of(inner, CallOptions::default());
        match dial_timeout {
            Some(limit) => {
                tokio::time::timeout(limit, client.with_connect_timeout(limit).log_in())
                    .await
                    .unwrap_or(Err(Error::DeadlineExceeded))?;
            }
            None => client.log_in().await?,
        }
        sync::start(&client.inner);
        Ok(client)
    }
}

//! The client itself: shared connections, and the settings of the calls made through it.

#[cfg(doc)]
use crate::Error;
use crate::{
    Config,
    options::{CallOptions, Limit},
    order::Order,
    runtime::Runtime,
    shared::{PendingWatches, Renewals, watch::SharedStreams},
    transport::Balancer,
};
use std::{
    fmt,
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};
use tokio::{sync::Mutex, time::Instant};
use tonic::metadata::AsciiMetadataValue;

/// A handle to a cluster. Cheap to clone; clones share connections and token.
///
/// # Examples
/// ```no_run
/// use oxetcd_client::api::etcdserverpb::{Compare, PutRequest, TxnRequest};
/// use oxetcd_client::{Client, Config};
///
/// # async fn example() -> Result<(), oxetcd_client::Error> {
/// let client = Client::connect(Config::new(["127.0.0.1:2379"])).await?;
/// let create = TxnRequest::when([Compare::absent("owner")]).and_then(PutRequest::new("owner", "ada"));
/// if client.txn(create).await?.succeeded {
///     println!("the key did not exist, and is now ours");
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    pub(crate) options: CallOptions,
    /// The highest revision seen, if reads are [ordered](Client::ordered).
    pub(crate) order: Option<Arc<Order>>,
    /// A token that replaces the client's own.
    pub(crate) bearer: Option<AsciiMetadataValue>,
}

/// The state shared by all clones.
pub(crate) struct Inner {
    pub(crate) config: Config,
    pub(crate) runtime: Runtime,
    pub(crate) balancer: Balancer,
    pub(crate) token: TokenStore,
    pub(crate) watch_streams: SharedStreams,
    pub(crate) renewals: Renewals,
    pub(crate) pending_watches: Arc<PendingWatches>,
    /// Whether the last sync found no usable URL.
    pub(crate) was_sync_empty: std::sync::atomic::AtomicBool,
}

impl Inner {
    /// The log text for an exceeded deadline, with any connection errors.
    pub(crate) fn deadline_text(&self) -> String {
        let text = "rpc error: code = DeadlineExceeded desc = ";
        match self.balancer.connection_errors() {
            Some(why) => format!(
                "{text}latest balancer error: connection error: desc = \"transport: Error while dialing: {why}\""
            ),
            None => format!("{text}context deadline exceeded"),
        }
    }
}

impl Client {
    pub(crate) fn of(inner: Arc<Inner>, options: CallOptions) -> Self {
        Client { inner, options, order: None, bearer: None }
    }

    /// A clone whose calls all share one deadline, derived from the current limit.
    pub(crate) fn with_fixed_deadline(&self) -> Self {
        match self.options.deadline() {
            Some(deadline) => self.with_deadline(deadline),
            None => self.clone(),
        }
    }

    /// A clone without a time limit, for long-running work.
    pub(crate) fn without_limit(&self) -> Self {
        Client { options: CallOptions { limit: Limit::None, ..self.options }, ..self.clone() }
    }

    /// A clone for watches that outlast the timeout of a call. A deadline still ends them.
    pub(crate) fn without_timeout(&self) -> Self {
        match self.options.limit {
            Limit::Timeout(_) => self.without_limit(),
            Limit::None | Limit::Deadline(_) => self.clone(),
        }
    }

    /// A clone whose calls fail at `deadline`.
    #[must_use]
    pub fn with_deadline(&self, deadline: Instant) -> Self {
        let options = CallOptions { limit: Limit::Deadline(deadline), ..self.options };
        Client { options, ..self.clone() }
    }

    /// A clone whose calls each fail after `timeout`.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let options = CallOptions { limit: Limit::Timeout(timeout), ..self.options };
        Client { options, ..self.clone() }
    }

    /// A clone whose calls wait at most `timeout` for a connection. This does not limit the wait for the
    /// response.
    #[must_use]
    pub fn with_connect_timeout(&self, timeout: Duration) -> Self {
        let options = CallOptions { connect_timeout: Some(timeout), ..self.options };
        Client { options, ..self.clone() }
    }

    /// A clone whose calls and streams fail when their member has no leader.
    #[must_use]
    pub fn require_leader(&self) -> Self {
        let options = CallOptions { require_leader: true, ..self.options };
        Client { options, ..self.clone() }
    }

    /// A clone for a job of many calls, which should end late rather than fail halfway.
    ///
    /// * A call that a limit on a rate refuses is repeated until it passes. Each attempt has its own timeout.
    /// * A member that has failed to answer is avoided while another is connected, so it costs the job one wait.
    ///   An idempotent call that has timed out there is repeated at another member.
    #[doc(hidden)]
    #[must_use]
    pub fn for_batches(&self) -> Self {
        let options = CallOptions { is_batch: true, ..self.options };
        Client { options, ..self.clone() }
    }

    /// The endpoints that a client [for batches](Client::for_batches) does not avoid; all, if it avoids all.
    #[doc(hidden)]
    pub fn responsive_endpoints(&self) -> Vec<String> {
        let responsive = self.inner.balancer.responsive_endpoints();
        if responsive.is_empty() { self.endpoints() } else { responsive }
    }

    /// A clone whose calls send `token`, which is never renewed. For proxies that call on behalf of others.
    #[must_use]
    pub fn with_token(&self, token: AsciiMetadataValue) -> Self {
        Client { bearer: Some(token), ..self.clone() }
    }

    /// The currently unreachable members and their errors: a likely cause of [`Error::DeadlineExceeded`].
    pub fn unreachable(&self) -> Option<String> {
        self.inner.balancer.connection_errors()
    }

    /// As [`Client::unreachable`], with the cause of each error.
    #[doc(hidden)]
    pub fn dial_failures(&self) -> Vec<crate::transport::DialFailure> {
        self.inner.balancer.failures()
    }

    /// The current endpoints: the configured ones, unless [`sync`](Client::sync) or
    /// [`set_endpoints`](Client::set_endpoints) has replaced them.
    pub fn endpoints(&self) -> Vec<String> {
        self.inner.balancer.endpoints()
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("config", &self.inner.config).field("options", &self.options).finish()
    }
}

/// The auth token that the clones of a client share, if any.
#[derive(Default)]
pub(crate) struct TokenStore {
    current: RwLock<Option<AsciiMetadataValue>>,
    /// When it was fetched. Locked during a login, so that calls rejected together log in only once.
    pub(crate) fetched: Mutex<Option<Instant>>,
}

impl TokenStore {
    pub(crate) fn current(&self) -> Option<AsciiMetadataValue> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set(&self, token: Option<&str>) {
        let value = token.and_then(|token| token.parse().ok());
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = value;
    }
}

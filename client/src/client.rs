//! The client itself: shared connections, and the settings of the calls made through it.

#[cfg(doc)]
use crate::Error;
use crate::{
    Config,
    options::{CallOptions, Limit},
    order::Order,
    shared::{Begun, renewal::Renewals, watch::SharedStreams},
    token_store::TokenStore,
    transport::Balancer,
};
use std::{fmt, sync::Arc, time::Duration};
use tokio::time::Instant;
use tonic::metadata::AsciiMetadataValue;

/// A handle to a cluster. Cheap to clone; clones share connections and token.
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<Inner>,
    pub(crate) options: CallOptions,
    /// What reads must not fall behind, if that matters.
    pub(crate) order: Option<Arc<Order>>,
    /// What calls show in place of the client's own token.
    pub(crate) bearer: Option<AsciiMetadataValue>,
}

/// What clones share.
pub(crate) struct Inner {
    pub(crate) config: Config,
    pub(crate) balancer: Balancer,
    pub(crate) token: TokenStore,
    pub(crate) watch_streams: SharedStreams,
    pub(crate) renewals: Renewals,
    pub(crate) begun: Arc<Begun>,
}

impl Inner {
    /// What ran out the time of a call, as far as we know.
    pub(crate) fn deadline_text(&self) -> String {
        let text = "rpc error: code = DeadlineExceeded desc = ";
        match self.balancer.trouble() {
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

    /// The same client, whose next calls all share what is left of one call's time.
    pub(crate) fn with_fixed_deadline(&self) -> Self {
        match self.options.deadline() {
            Some(deadline) => self.with_deadline(deadline),
            None => self.clone(),
        }
    }

    /// The same client without a time limit, for work that outlasts one call.
    pub(crate) fn without_limit(&self) -> Self {
        Client { options: CallOptions { limit: Limit::None, ..self.options }, ..self.clone() }
    }

    /// The same client, with calls that end at this moment at the latest.
    #[must_use]
    pub fn with_deadline(&self, deadline: Instant) -> Self {
        let options = CallOptions { limit: Limit::Deadline(deadline), ..self.options };
        Client { options, ..self.clone() }
    }

    /// The same client, with calls that take this long at most, each.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let options = CallOptions { limit: Limit::Timeout(timeout), ..self.options };
        Client { options, ..self.clone() }
    }

    /// The same client, with calls that wait this long at most for a member to be reachable, and then as long as
    /// the answer takes.
    #[must_use]
    pub fn with_connect_timeout(&self, timeout: Duration) -> Self {
        let options = CallOptions { connect_timeout: Some(timeout), ..self.options };
        Client { options, ..self.clone() }
    }

    /// The same client, with calls and streams that fail when the member that serves them has lost its leader.
    #[must_use]
    pub fn require_leader(&self) -> Self {
        let options = CallOptions { require_leader: true, ..self.options };
        Client { options, ..self.clone() }
    }

    /// The same client, whose calls show this token, which is never renewed: for programs that make calls for others.
    #[must_use]
    pub fn with_token(&self, token: AsciiMetadataValue) -> Self {
        Client { bearer: Some(token), ..self.clone() }
    }

    /// Which members cannot be reached at this moment, and why: what may be behind an [`Error::DeadlineExceeded`].
    pub fn unreachable(&self) -> Option<String> {
        self.inner.balancer.trouble()
    }

    /// The addresses of the configuration, or what [`sync`](Client::sync) or [`set_endpoints`](Client::set_endpoints)
    /// has put in their place.
    pub fn endpoints(&self) -> Vec<String> {
        self.inner.balancer.endpoints()
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("config", &self.inner.config).field("options", &self.options).finish()
    }
}

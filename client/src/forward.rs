//! Forwards raw gRPC calls, for proxies.
//!
//! Requests and responses pass through unchanged, with the sender's token and deadline. The client only
//! selects a member, and another one if the connection has closed.

use crate::{Client, Error, call::never_sent};
use http::{Request, Response};
use tonic::{Status, body::Body};
use tower::Service as _;

/// The most attempts for one call.
const MAX_ATTEMPTS: usize = 10;

impl Client {
    /// Forwards the request that `make` builds, retrying while it was certainly not sent.
    ///
    /// # Errors
    /// When no member can be reached, or the connection broke during the call.
    #[doc(hidden)]
    pub async fn forward(&self, make: impl Fn() -> Request<Body>) -> Result<Response<Body>, Error> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            match self.attempt(make()).await {
                Err((_, true)) if attempt < MAX_ATTEMPTS => {}
                response => return response.map_err(|(error, _)| error),
            }
        }
    }

    /// Forwards a client-streaming call, which cannot be retried.
    ///
    /// # Errors
    /// As [`Client::forward`].
    #[doc(hidden)]
    pub async fn forward_stream(&self, request: Request<Body>) -> Result<Response<Body>, Error> {
        self.attempt(request).await.map_err(|(error, _)| error)
    }

    /// One attempt. An error comes with whether the request was certainly not sent.
    async fn attempt(&self, request: Request<Body>) -> Result<Response<Body>, (Error, bool)> {
        let picked = self.pick().await.map_err(|error| (error, false))?;
        let mut channel = picked.channel.clone();
        let ready = std::future::poll_fn(|context| channel.poll_ready(context)).await;
        let response = match ready {
            Ok(()) => channel.call(request).await,
            Err(error) => Err(error),
        };
        response.map_err(|error| {
            let status = Status::from_error(Box::new(error));
            let unsent = never_sent(&status, &picked);
            (Error::from(status), unsent)
        })
    }
}

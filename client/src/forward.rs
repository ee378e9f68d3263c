//! Forwards raw gRPC calls, for proxies.
//!
//! Requests and responses pass through unchanged, with the sender's token and deadline. The client only
//! selects a member, and another one if the connection has closed or the member is degraded.

use crate::{
    Client, Error,
    call::never_sent,
    refusals::Refusals,
    transport::{Excluded, Picked},
};
use http::{Request, Response};
use tonic::{Status, body::Body, metadata::MetadataMap};
use tower::Service as _;

/// The most attempts for one call.
const MAX_ATTEMPTS: usize = 10;

impl Client {
    /// Forwards the request that `make` builds, retrying while it was certainly not sent, or a degraded
    /// member has refused it.
    ///
    /// # Errors
    /// When no member can be reached, or the connection broke during the call.
    #[doc(hidden)]
    pub async fn forward(&self, make: impl Fn() -> Request<Body>) -> Result<Response<Body>, Error> {
        let balancer = &self.inner.balancer;
        let mut refusals = Refusals::default();
        let mut attempt = 0;
        loop {
            attempt += 1;
            let alternative = refusals.alternative(balancer, &Excluded::default());
            let picked = match alternative {
                Some(picked) => picked,
                None => self.pick().await?,
            };
            let mut request = make();
            let mut metadata = MetadataMap::from_headers(std::mem::take(request.headers_mut()));
            refusals.announce(balancer, &picked, &mut metadata);
            *request.headers_mut() = metadata.into_headers();
            match send(picked, request).await {
                Ok(response) => {
                    // A refusal has no body, so its status is in the headers.
                    let status = Status::from_header_map(response.headers());
                    let is_refusal = status.is_some_and(|status| refusals.record(&Error::from(status)));
                    if !is_refusal {
                        return Ok(response);
                    }
                }
                Err((_, true)) if attempt < MAX_ATTEMPTS => {}
                Err((error, _)) => return Err(error),
            }
        }
    }

    /// Forwards a client-streaming call, which cannot be retried.
    ///
    /// # Errors
    /// As [`Client::forward`].
    #[doc(hidden)]
    pub async fn forward_stream(&self, request: Request<Body>) -> Result<Response<Body>, Error> {
        let picked = self.pick().await?;
        send(picked, request).await.map_err(|(error, _)| error)
    }
}

/// One attempt. An error comes with whether the request was certainly not sent.
async fn send(picked: Picked, request: Request<Body>) -> Result<Response<Body>, (Error, bool)> {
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

//! The Lease API.

use crate::{
    Client, Error, ErrorKind,
    call::{Retry, unary_calls},
    refusals::Refusals,
};
use futures::{StreamExt as _, stream};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
        LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse,
        LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    },
};
use oxetcd_grpc::etcdserverpb::lease_client::LeaseClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming, transport::Channel};

unary_calls! {
    /// Grants a lease; TTLs are in seconds.
    pub lease_grant(LeaseGrantRequest) -> LeaseGrantResponse = "/etcdserverpb.Lease/LeaseGrant", Never;
    /// Revokes a lease, and deletes its attached keys.
    pub lease_revoke(LeaseRevokeRequest) -> LeaseRevokeResponse = "/etcdserverpb.Lease/LeaseRevoke", Never;
    /// Returns a lease's remaining TTL; -1 means that it does not exist.
    pub lease_time_to_live(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse = "/etcdserverpb.Lease/LeaseTimeToLive", Safe;
    /// Lists the leases.
    pub lease_leases(LeaseLeasesRequest) -> LeaseLeasesResponse = "/etcdserverpb.Lease/LeaseLeases", Safe;
}

impl Client {
    /// Returns the seconds until a lease ends. A member reports a lease that has ended as -1, and not as an error.
    pub(crate) async fn seconds_left(&self, id: LeaseId) -> Result<i64, Error> {
        let response = self.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?;
        if response.ttl < 0 { Err(Error::of_kind(ErrorKind::LeaseNotFound)) } else { Ok(response.ttl) }
    }

    /// Renews a lease once. If the future is dropped, the request may still be applied.
    ///
    /// # Errors
    /// `etcdserver: requested lease not found` for a lease that has ended; any error of the call.
    pub async fn keep_alive_once(&self, id: LeaseId) -> Result<LeaseKeepAliveResponse, Error> {
        // Renewals are idempotent.
        let path = "/etcdserverpb.Lease/LeaseKeepAlive";
        let response = self.unary(path, Retry::Safe, LeaseKeepAliveRequest { id }, renew_once).await?;
        if response.ttl > 0 { Ok(response) } else { Err(Error::of_kind(ErrorKind::LeaseNotFound)) }
    }

    /// Opens the stream of renewals.
    pub(crate) async fn open_keep_alive(
        &self,
        requests: mpsc::UnboundedReceiver<LeaseKeepAliveRequest>,
        refusals: &mut Refusals,
    ) -> Result<Streaming<LeaseKeepAliveResponse>, Error> {
        let requests = UnboundedReceiverStream::new(requests);
        self.open(requests, refusals, |channel, request| async move {
            LeaseClient::new(channel).lease_keep_alive(request).await
        })
        .await
    }
}

/// One renewal over a stream of its own.
async fn renew_once(
    channel: Channel,
    request: Request<LeaseKeepAliveRequest>,
) -> Result<Response<LeaseKeepAliveResponse>, Status> {
    // Keep the request stream open until the response: a server may treat its end as the end of the call.
    let requests = request.map(|request| stream::iter([request]).chain(stream::pending()));
    let mut responses = LeaseClient::new(channel).lease_keep_alive(requests).await?.into_inner();
    let response = responses.message().await?;
    response.map(Response::new).ok_or_else(|| Status::unavailable("the server closed the stream"))
}

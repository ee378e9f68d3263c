//! The Lease service.

use super::{Replies, Reply, reply, unpack};
use crate::status;
use futures::StreamExt;
use oxetcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use oxetcd_grpc::etcdserverpb::lease_server::Lease;
use oxetcd_node::Node;
use std::sync::Arc;
use tonic::{Request, Response, Streaming};

pub(crate) struct LeaseService(pub(crate) Node);

#[tonic::async_trait]
impl Lease for LeaseService {
    async fn lease_grant(&self, request: Request<LeaseGrantRequest>) -> Reply<LeaseGrantResponse> {
        let (context, request) = unpack(request);
        reply(self.0.leases().grant(&context, request).await)
    }

    async fn lease_revoke(&self, request: Request<LeaseRevokeRequest>) -> Reply<LeaseRevokeResponse> {
        let (context, request) = unpack(request);
        reply(self.0.leases().revoke(&context, request.id).await)
    }

    type LeaseKeepAliveStream = Replies<LeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Reply<Self::LeaseKeepAliveStream> {
        let (context, requests) = unpack(request);
        let call = Arc::new((self.0.clone(), context));
        let responses = requests.then(move |request| {
            let call = call.clone();
            async move {
                let (node, context) = &*call;
                let request = request.inspect_err(|status| {
                    if !status::is_disconnect(status) {
                        node.metrics().network.stream_failed("receive", "lease-keepalive");
                    }
                })?;
                node.leases().keep_alive(context, request.id).await.map_err(status::of)
            }
        });
        Ok(Response::new(responses.boxed()))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Reply<LeaseTimeToLiveResponse> {
        let (context, request) = unpack(request);
        reply(self.0.leases().time_to_live(&context, request).await)
    }

    async fn lease_leases(&self, request: Request<LeaseLeasesRequest>) -> Reply<LeaseLeasesResponse> {
        reply(self.0.leases().list(&unpack(request).0).await)
    }
}

//! The election service: [`oxetcd_concurrency::Election`] for plain gRPC clients.
//!
//! No state is kept here between calls. The winner gets a leader key in the response, and presents it to any
//! member to proclaim or resign.

use super::{
    Whole,
    local::{LocalKv, failure},
    only_request,
};
use futures::{StreamExt as _, stream};
use http::{Request, Response};
use oxetcd_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use oxetcd_concurrency::{Election, Proclamation, Session};
use oxetcd_node::Node;
use oxetcd_transport::server::streaming;
use tokio_util::sync::CancellationToken;
use tonic::{Status, body::Body};

/// The election, for callers that only observe it.
fn observed(kv: LocalKv, request: LeaderRequest) -> Election<LocalKv> {
    Election::new(&Session::detached(kv, 0), request.name)
}

fn required(leader: Option<LeaderKey>) -> Result<LeaderKey, Status> {
    leader.ok_or_else(|| Status::unknown("\"leader\" field must be provided"))
}

fn response(proclamation: Proclamation) -> LeaderResponse {
    LeaderResponse { header: Some(proclamation.header), kv: Some(proclamation.kv) }
}

/// Waits until the election is won. If the caller cancels, its key is deleted.
pub(super) async fn campaign(kv: LocalKv, request: CampaignRequest) -> Result<CampaignResponse, Status> {
    let session = kv.session(request.lease).await?;
    let mut election = Election::new(&session, &request.name);
    election.campaign(request.value).await.map_err(failure)?;
    Ok(CampaignResponse { header: election.header().cloned(), leader: election.leader_key().cloned() })
}

pub(super) async fn proclaim(kv: LocalKv, request: ProclaimRequest) -> Result<ProclaimResponse, Status> {
    let leader = required(request.leader)?;
    let session = kv.session(leader.lease).await?;
    let mut election = Election::resume(&session, leader);
    election.proclaim(request.value).await.map_err(failure)?;
    Ok(ProclaimResponse { header: election.header().cloned() })
}

pub(super) async fn leader(kv: LocalKv, request: LeaderRequest) -> Result<LeaderResponse, Status> {
    observed(kv, request).leader().await.map(response).map_err(failure)
}

pub(super) async fn resign(kv: LocalKv, request: ResignRequest) -> Result<ResignResponse, Status> {
    let leader = required(request.leader)?;
    let mut election = Election::resume(&Session::detached(kv, leader.lease), leader);
    election.resign().await.map_err(failure)?;
    Ok(ResignResponse { header: election.header().cloned() })
}

/// Serves one call of `Observe`.
pub(crate) async fn observe(
    node: Node,
    closing: CancellationToken,
    request: Request<Body>,
) -> Result<Response<Body>, Status> {
    let (context, _, request) = only_request(&node, request).await?;
    let observer = observed(LocalKv::new(node, closing, context), request).observe();
    let responses = stream::try_unfold(observer, |mut observer| async move {
        let proclamation = observer.next().await.map_err(failure)?;
        Ok(Some((Whole::of(&response(proclamation)), observer)))
    });
    Ok(streaming::respond(responses.boxed()))
}

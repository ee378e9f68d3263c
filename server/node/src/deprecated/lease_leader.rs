//! Lease calls, as in earlier releases.

use super::{Shared, Status, to_status};
use crate::lessor::LessorError;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse},
};

pub const RENEWALS: &str = crate::peer::routes::LEASE_RENEW;
pub const PROTOBUF: &str = crate::peer::routes::PROTOBUF;

#[derive(Debug)]
pub enum Refusal {
    NotFound,
    NotNow(&'static str),
    Failed(Status),
}

fn to_refusal(error: LessorError) -> Refusal {
    match error {
        LessorError::NotFound => Refusal::NotFound,
        LessorError::Retry(reason) => Refusal::NotNow(reason),
        LessorError::Failed(error) => Refusal::Failed(to_status(error)),
    }
}

pub async fn renew(member: &Shared, id: LeaseId) -> Result<i64, Refusal> {
    member.inner.leases.renew(id).await.map_err(to_refusal)
}

pub async fn renew_here(member: &Shared, id: LeaseId) -> Result<i64, Refusal> {
    member.inner.leases.renew_here(id).await.map_err(to_refusal)
}

pub async fn time_to_live(
    member: &Shared,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Refusal> {
    member
        .inner
        .leases
        .time_to_live(request, crate::overload::ClientId::of(()))
        .await
        .map(|found| found.into_response(&|| {}))
        .map_err(to_refusal)
}

pub async fn time_to_live_here(
    member: &Shared,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Refusal> {
    member
        .inner
        .leases
        .time_to_live_here(request)
        .await
        .map(|found| found.into_response(&|| {}))
        .map_err(to_refusal)
}

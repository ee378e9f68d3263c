//! The loads of a greedy client.

use super::{aged, data, logins};
use crate::target::MAX_ANSWER_BYTES;
use bytes::Bytes;
use futures::{StreamExt, stream};
use oxetcd_api::etcdserverpb::{
    AuthenticateRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseRevokeRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest, StatusRequest, TxnRequest,
    WatchCreateRequest, WatchRequest, compare::CompareResult, range_request::SortTarget,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{
    auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use tonic::{Status, transport::Channel};

/// The lease of the keys that are written beforehand.
const LEASE: i64 = 1;
const LEASE_TTL_S: i64 = 3600;
/// The prefix of those keys, and of the ones that are written in order to be deleted.
const PREFIX: &str = "/greedy/";
const MANY_KEYS: usize = 100_000;
const DELETED_KEYS: usize = 20_000;
const LARGE_VALUES: usize = 20;
const RENEWALS_PER_STREAM: usize = 1000;

static MEGABYTE: [u8; 1 << 20] = [b'v'; 1 << 20];

/// What the greedy client does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Greed {
    Nothing,
    Puts,
    BigPuts,
    Gets,
    Ranges,
    Sorts,
    Connections,
    Txns,
    Logins,
    Watchers,
    LeaseKeys,
    Grants,
    Renewals,
    Statuses,
    RangeCompares,
    ValueCompares,
    Revocations,
    Deletions,
    Rewrites,
}

impl Greed {
    /// The number of its concurrent calls.
    pub(super) fn width(self) -> usize {
        match self {
            Greed::Nothing => 0,
            Greed::Puts | Greed::Gets | Greed::Grants | Greed::Statuses | Greed::Connections => 1000,
            Greed::BigPuts | Greed::Ranges | Greed::Sorts | Greed::Txns | Greed::Logins | Greed::Renewals => {
                50
            }
            Greed::Watchers | Greed::LeaseKeys | Greed::RangeCompares | Greed::ValueCompares => 10,
            Greed::Revocations | Greed::Deletions | Greed::Rewrites => 1,
        }
    }

    /// The number of connections that they are spread over.
    pub(super) fn connections(self) -> usize {
        if self == Greed::Connections { 200 } else { 1 }
    }

    /// Writes what its calls need.
    pub(super) async fn prepare(self, channel: &Channel) -> Result<(), Status> {
        LeaseClient::new(channel.clone())
            .lease_grant(LeaseGrantRequest { id: LEASE, ttl: LEASE_TTL_S })
            .await?;
        match self {
            Greed::LeaseKeys | Greed::RangeCompares => fill(channel, MANY_KEYS, 0, LEASE).await,
            Greed::ValueCompares | Greed::Rewrites => {
                fill(channel, LARGE_VALUES, MEGABYTE.len(), LEASE).await
            }
            _ => Ok(()),
        }
    }

    pub(super) async fn call(self, channel: Channel, ticket: usize) -> Result<(), Status> {
        let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(MAX_ANSWER_BYTES);
        let mut leases = LeaseClient::new(channel.clone()).max_decoding_message_size(MAX_ANSWER_BYTES);
        let put = |number| PutRequest::new(data::key(number), data::value());
        let scattered = data::scattered(ticket, aged::KEYS);
        let put_if_all_exceed = |compare| {
            let (result, range_end) = (CompareResult::Greater.into(), RangeRequest::prefix(PREFIX).range_end);
            TxnRequest::when([Compare { result, range_end, ..compare }]).and_then(put(scattered))
        };
        match self {
            Greed::Nothing => Ok(()),
            Greed::Puts => kv.put(put(scattered)).await.map(drop),
            Greed::BigPuts => kv.put(PutRequest::new("big", Bytes::from_static(&MEGABYTE))).await.map(drop),
            Greed::Gets => kv.range(RangeRequest::key(aged::key(scattered))).await.map(drop),
            Greed::Ranges => kv.range(aged::page(ticket)).await.map(drop),
            Greed::Sorts => kv.range(aged::newest()).await.map(drop),
            Greed::Connections => {
                let (range_end, sort_target) = (aged::key(scattered + 100), SortTarget::Value.into());
                let first = RangeRequest::key(aged::key(scattered));
                kv.range(RangeRequest { range_end, sort_target, limit: 1, ..first }).await.map(drop)
            }
            Greed::Txns => kv.txn(all((scattered..scattered + 128).map(put))).await.map(drop),
            Greed::Logins => {
                // A wrong password cannot be answered from a cache.
                let password = if ticket.is_multiple_of(10) { "wrong" } else { logins::PASSWORD }.to_owned();
                let login = AuthenticateRequest { name: logins::name(1), password };
                AuthClient::new(channel).authenticate(login).await.map(drop)
            }
            Greed::Watchers => watch(channel).await,
            Greed::LeaseKeys => {
                leases.lease_time_to_live(LeaseTimeToLiveRequest { id: LEASE, keys: true }).await.map(drop)
            }
            Greed::Grants | Greed::Revocations => {
                let id = leases.lease_grant(LeaseGrantRequest::new(LEASE_TTL_S)).await?.into_inner().id;
                fill(&channel, if self == Greed::Grants { 0 } else { DELETED_KEYS }, 0, id).await?;
                leases.lease_revoke(LeaseRevokeRequest { id }).await.map(drop)
            }
            Greed::Renewals => {
                let renewals = stream::repeat(LeaseKeepAliveRequest { id: LEASE }).take(RENEWALS_PER_STREAM);
                let mut responses = leases.lease_keep_alive(renewals).await?.into_inner();
                while responses.message().await?.is_some() {}
                Ok(())
            }
            Greed::Statuses => MaintenanceClient::new(channel).status(StatusRequest {}).await.map(drop),
            Greed::RangeCompares => kv.txn(put_if_all_exceed(Compare::version_eq(PREFIX, 0))).await.map(drop),
            Greed::ValueCompares => kv.txn(put_if_all_exceed(Compare::value_eq(PREFIX, "a"))).await.map(drop),
            Greed::Deletions => {
                fill(&channel, DELETED_KEYS, 1 << 10, 0).await?;
                let delete = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::prefix(PREFIX) };
                kv.delete_range(delete).await.map(drop)
            }
            Greed::Rewrites => {
                let touch = |number| PutRequest { ignore_value: true, ..PutRequest::new(key(number), "") };
                kv.txn(all((0..LARGE_VALUES).map(touch))).await.map(drop)
            }
        }
    }
}

/// Removes what [`Greed::prepare`] and unfinished calls have written.
pub(super) async fn clean_up(channel: &Channel) -> Result<(), Status> {
    KvClient::new(channel.clone()).delete_range(DeleteRangeRequest::prefix(PREFIX)).await?;
    LeaseClient::new(channel.clone()).lease_revoke(LeaseRevokeRequest { id: LEASE }).await.map(drop)
}

fn key(number: usize) -> String {
    format!("{PREFIX}{number}")
}

fn all(puts: impl Iterator<Item = PutRequest>) -> TxnRequest {
    puts.fold(TxnRequest::default(), TxnRequest::and_then)
}

async fn fill(channel: &Channel, keys: usize, value_bytes: usize, lease: i64) -> Result<(), Status> {
    let per_txn = (MEGABYTE.len() / value_bytes.max(1)).min(100);
    let put = |number| PutRequest::new(key(number), &MEGABYTE[..value_bytes]).with_lease(lease);
    for first in (0..keys).step_by(per_txn) {
        KvClient::new(channel.clone()).txn(all((first..keys).take(per_txn).map(put))).await?;
    }
    Ok(())
}

/// Follows the polite client's key with a hundred watchers.
async fn watch(channel: Channel) -> Result<(), Status> {
    let create = WatchCreateRequest { key: "polite".into(), ..WatchCreateRequest::default() };
    let creates =
        stream::repeat(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }).take(100);
    let mut responses = WatchClient::new(channel).watch(creates.chain(stream::pending())).await?.into_inner();
    while responses.message().await?.is_some() {}
    Ok(())
}

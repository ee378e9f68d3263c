//! The calls of a greedy client.

use super::aged;
use crate::{bench::data, target::MAX_RESPONSE_BYTES};
use anyhow::Result;
use futures::{StreamExt, stream};
use oxetcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, AuthenticateRequest,
    Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, StatusRequest, TxnRequest, WatchCreateRequest,
    WatchRequest, compare::CompareResult, range_request::SortTarget, watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{
    auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use tonic::{Status, transport::Channel};

/// For each load: its name on the command line, its row in the table, its call, and how many of those are in
/// flight. The loads that grow the store most come last.
pub(super) const GREEDY_LOADS: [(&str, &str, Call, usize); 19] = [
    ("beside-nobody", "nobody", Call::Get, 0),
    ("beside-gets", "1,000 gets", Call::Get, 1000),
    ("beside-ranges", "50 lists", Call::List, 50),
    ("beside-watchers", "1,000 watchers of its key", Call::Watch, 10),
    ("beside-logins", "50 logins", Call::Login, 50),
    ("beside-puts", "1,000 puts", Call::Put, 1000),
    ("beside-txns", "50 128-put transactions", Call::Txn, 50),
    ("beside-sorts", "50 sorts", Call::Sort, 50),
    ("beside-connections", "1,000 short sorts, 200 connections", Call::ShortSort, 1000),
    ("beside-big-puts", "50 puts of 1 MiB", Call::BigPut, 50),
    ("beside-lease-keys", "10 lists of 100,000 leased keys", Call::LeaseKeys, 10),
    ("beside-grants", "1,000 grants and revocations", Call::Grant, 1000),
    ("beside-renewals", "50 streams of 1,000 renewals", Call::Renewals, 50),
    ("beside-statuses", "1,000 status calls", Call::Status, 1000),
    ("beside-range-compares", "10 writes comparing 100,000 versions", Call::VersionCompare, 10),
    ("beside-value-compares", "10 writes comparing 20 MiB", Call::ValueCompare, 10),
    ("beside-revocations", "a revocation of 20,000 keys", Call::Revocation, 1),
    ("beside-deletions", "a deletion returning 20 MB", Call::Deletion, 1),
    ("beside-rewrites", "a transaction rewriting 20 MiB", Call::Rewrite, 1),
];

/// The key that the polite client writes and reads.
pub(super) const POLITE_KEY: &str = "polite";
/// The lease of the keys that are written beforehand.
const LEASE: i64 = 1;
const LEASE_TTL_S: i64 = 3600;
/// The prefix of those keys, and of the ones that are written in order to be deleted.
const PREFIX: &str = "/greedy/";
const MANY_KEYS: usize = 100_000;
const DELETED_KEYS: usize = 20_000;
const LARGE_VALUES: usize = 20;
const MIB: usize = 1 << 20;
pub(super) const PASSWORD: &str = "a password of usual length";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Call {
    Put,
    BigPut,
    Get,
    List,
    Sort,
    ShortSort,
    Txn,
    Login,
    /// Follows the polite client's key with a hundred watchers. This call does not end.
    Watch,
    LeaseKeys,
    Grant,
    Renewals,
    Status,
    VersionCompare,
    ValueCompare,
    Revocation,
    Deletion,
    Rewrite,
}

impl Call {
    /// The number of connections that the calls are spread over.
    pub(super) fn connections(self) -> usize {
        if self == Call::ShortSort { 200 } else { 1 }
    }

    /// Writes what the call needs. If that enables authentication, returns a token of the user root.
    pub(super) async fn prepare(self, channel: &Channel) -> Result<Option<String>> {
        let grant = LeaseGrantRequest { id: LEASE, ttl: LEASE_TTL_S };
        LeaseClient::new(channel.clone()).lease_grant(grant).await?;
        match self {
            Call::LeaseKeys | Call::VersionCompare => fill(channel, MANY_KEYS, 0, LEASE).await?,
            Call::ValueCompare | Call::Rewrite => fill(channel, LARGE_VALUES, MIB, LEASE).await?,
            Call::Login => return enable_authentication(channel).await.map(Some),
            _ => {}
        }
        Ok(None)
    }

    pub(super) async fn send(self, channel: Channel, number: usize) -> Result<()> {
        let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        let mut leases = LeaseClient::new(channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        let scattered = data::scattered(number, aged::KEYS);
        let put_if_all_exceed = |compare| {
            let range_end = RangeRequest::prefix(PREFIX).range_end;
            let compare = Compare { result: CompareResult::Greater.into(), range_end, ..compare };
            TxnRequest::when([compare]).and_then(data::put(scattered))
        };
        let outcome = match self {
            Call::Put => kv.put(data::put(scattered)).await.map(drop),
            Call::BigPut => kv.put(PutRequest::new("big", data::value(MIB))).await.map(drop),
            Call::Get => kv.range(RangeRequest::key(aged::key(scattered))).await.map(drop),
            Call::List => kv.range(aged::page(number)).await.map(drop),
            Call::Sort => kv.range(aged::newest()).await.map(drop),
            Call::ShortSort => {
                let first = RangeRequest::key(aged::key(scattered));
                let range_end = aged::key(scattered + 100);
                let sort_target = SortTarget::Value.into();
                kv.range(RangeRequest { range_end, sort_target, limit: 1, ..first }).await.map(drop)
            }
            Call::Txn => kv.txn(data::txn((scattered..scattered + 128).map(data::put))).await.map(drop),
            Call::Login => {
                // A wrong password cannot be answered from a cache.
                let password = if number.is_multiple_of(10) { "wrong" } else { PASSWORD };
                log_in(&channel, "user", password).await.map(drop)
            }
            Call::Watch => {
                let create = RequestUnion::CreateRequest(WatchCreateRequest::key(POLITE_KEY));
                let creates = stream::repeat(WatchRequest { request_union: Some(create) }).take(100);
                let mut responses = WatchClient::new(channel).watch(creates.chain(stream::pending())).await?;
                while responses.get_mut().message().await?.is_some() {}
                Ok(())
            }
            Call::LeaseKeys => {
                leases.lease_time_to_live(LeaseTimeToLiveRequest { id: LEASE, keys: true }).await.map(drop)
            }
            Call::Grant | Call::Revocation => {
                let id = leases.lease_grant(LeaseGrantRequest::new(LEASE_TTL_S)).await?.into_inner().id;
                fill(&channel, if self == Call::Grant { 0 } else { DELETED_KEYS }, 0, id).await?;
                leases.lease_revoke(LeaseRevokeRequest { id }).await.map(drop)
            }
            Call::Renewals => {
                let renewals = stream::repeat(LeaseKeepAliveRequest { id: LEASE }).take(1000);
                let mut responses = leases.lease_keep_alive(renewals).await?;
                while responses.get_mut().message().await?.is_some() {}
                Ok(())
            }
            Call::Status => MaintenanceClient::new(channel).status(StatusRequest {}).await.map(drop),
            Call::VersionCompare => kv.txn(put_if_all_exceed(Compare::version_eq(PREFIX, 0))).await.map(drop),
            Call::ValueCompare => kv.txn(put_if_all_exceed(Compare::value_eq(PREFIX, "a"))).await.map(drop),
            Call::Deletion => {
                fill(&channel, DELETED_KEYS, 1 << 10, 0).await?;
                let delete = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::prefix(PREFIX) };
                kv.delete_range(delete).await.map(drop)
            }
            Call::Rewrite => {
                let touch = |number| PutRequest { ignore_value: true, ..PutRequest::new(key(number), "") };
                kv.txn(data::txn((0..LARGE_VALUES).map(touch))).await.map(drop)
            }
        };
        Ok(outcome?)
    }
}

/// Removes what [`Call::prepare`] and unfinished calls have written.
pub(super) async fn clean_up(channel: &Channel) -> Result<(), Status> {
    KvClient::new(channel.clone()).delete_range(DeleteRangeRequest::prefix(PREFIX)).await?;
    LeaseClient::new(channel.clone()).lease_revoke(LeaseRevokeRequest { id: LEASE }).await.map(drop)
}

fn key(number: usize) -> String {
    format!("{PREFIX}{number}")
}

async fn fill(channel: &Channel, keys: usize, value_bytes: usize, lease: i64) -> Result<()> {
    let put = |number| PutRequest::new(key(number), data::value(value_bytes)).with_lease(lease);
    data::write_all(channel, (0..keys).map(put), (MIB / value_bytes.max(1)).min(100), 1).await
}

/// Returns a token of the user root.
pub(super) async fn enable_authentication(channel: &Channel) -> Result<String> {
    let mut auth = AuthClient::new(channel.clone());
    // An earlier scenario may have created the role and the users.
    let _ = auth.role_add(AuthRoleAddRequest { name: "root".into() }).await;
    for name in ["root", "user"] {
        let user = AuthUserAddRequest { name: name.into(), password: PASSWORD.into(), ..Default::default() };
        let _ = auth.user_add(user).await;
    }
    auth.user_grant_role(AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() }).await?;
    auth.auth_enable(AuthEnableRequest {}).await?;
    log_in(channel, "user", PASSWORD).await?;
    Ok(log_in(channel, "root", PASSWORD).await?)
}

pub(super) async fn log_in(channel: &Channel, name: &str, password: &str) -> Result<String, Status> {
    let login = AuthenticateRequest { name: name.into(), password: password.into() };
    Ok(AuthClient::new(channel.clone()).authenticate(login).await?.into_inner().token)
}

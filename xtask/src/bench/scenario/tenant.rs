//! Measures a polite client beside a noisy tenant that has limits. etcd stores the same limits, and ignores them.

use super::{
    beside::{Polite, measure_beside},
    greedy::{PASSWORD, enable_authentication, log_in},
};
use crate::{
    bench::{data, drive::Sample},
    dial::connect,
    target::Target,
};
use anyhow::Result;
use futures::{StreamExt, future::join_all, stream};
use oxetcd_api::{
    authpb::{Permission, permission::Type},
    etcdserverpb::{
        AuthDisableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
        AuthUserGrantRoleRequest, CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest,
        RangeRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion,
    },
    internal::limits::LIMITS_PREFIX,
};
use oxetcd_grpc::etcdserverpb::{
    auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
};
use std::{cell::Cell, time::Instant};
use tonic::{Request, Status, metadata::AsciiMetadataValue, transport::Channel};

/// For each load: its name on the command line, its row in the table, its call, and how many of those are in
/// flight. The leases come last, because they outlive their load.
pub(super) const TENANT_LOADS: [(&str, &str, Noise, usize); 7] = [
    ("tenant-idle", "tenant: idle", Noise::SmallPut, 0),
    ("tenant-values", "tenant: 20 puts of 1 MiB", Noise::LargeValue, 20),
    ("tenant-rewrites", "tenant: 50 rewrites of one key", Noise::Rewrite, 50),
    ("tenant-storm", "tenant: 1,000 small puts", Noise::SmallPut, 1000),
    ("tenant-denied", "tenant: 20 denied puts of 1 MiB", Noise::DeniedPut, 20),
    ("tenant-watchers", "tenant: 50 streams of 1,000 watchers", Noise::Watchers, 50),
    ("tenant-leases", "tenant: 200 grants", Noise::Grant, 200),
];

const USER: &str = "batch";
const PREFIX: &str = "/batch/";
const MIB: usize = 1 << 20;
/// The limits of the manual's recipe, by their keys below [`LIMITS_PREFIX`].
const LIMITS: [(&str, usize); 6] = [
    ("bytes//batch/", 200 * MIB),
    ("keys//batch/", 50_000),
    ("requests/batch", 500),
    ("write-bytes/batch", MIB),
    ("leases/batch", 1000),
    ("watchers/batch", 1000),
];

#[derive(Clone, Copy)]
pub(super) enum Noise {
    LargeValue,
    Rewrite,
    SmallPut,
    DeniedPut,
    /// This call does not end unless it is refused.
    Watchers,
    Grant,
}

/// Measures for `seconds`, while the tenant has `in_flight` calls in flight.
pub(super) async fn measure(target: &Target, noise: Noise, in_flight: usize, seconds: f64) -> Result<Sample> {
    let channel = target.connect().await?;
    add_tenant(&channel).await?;
    let root = enable_authentication(&channel).await?.parse()?;
    let tenant: AsciiMetadataValue = log_in(&channel, USER, PASSWORD).await?.parse()?;
    let polite = Polite::new(channel.clone(), Some(root)).await?;

    let url = target.first().url();
    let sample = measure_beside(target, &polite, seconds, async move |stop| {
        let channel = connect(&url).await?;
        let began = Instant::now();
        let served = Cell::new(0_u32);
        let repeat = async |first: usize| {
            for number in (first..).step_by(in_flight) {
                let is_served = noise.send(channel.clone(), &tenant, number).await.is_ok();
                served.set(served.get() + u32::from(is_served));
            }
        };
        stop.run_until_cancelled(join_all((0..in_flight).map(repeat))).await;
        Ok((served.get() > 0).then(|| f64::from(served.get()) / began.elapsed().as_secs_f64()))
    })
    .await?;

    AuthClient::new(channel.clone()).auth_disable(polite.request(AuthDisableRequest {})).await?;
    let mut kv = KvClient::new(channel);
    kv.delete_range(DeleteRangeRequest::prefix(PREFIX)).await?;
    let header = kv.delete_range(DeleteRangeRequest::prefix(LIMITS_PREFIX)).await?.into_inner().header;
    kv.compact(CompactionRequest { revision: header.unwrap_or_default().revision, physical: true }).await?;
    Ok(sample)
}

async fn add_tenant(channel: &Channel) -> Result<()> {
    let mut auth = AuthClient::new(channel.clone());
    // An earlier scenario may have created the role and the user.
    let _ = auth.role_add(AuthRoleAddRequest { name: USER.into() }).await;
    let _ = auth
        .user_add(AuthUserAddRequest { name: USER.into(), password: PASSWORD.into(), ..Default::default() })
        .await;
    let RangeRequest { key, range_end, .. } = RangeRequest::prefix(PREFIX);
    let perm = Some(Permission { perm_type: Type::Readwrite.into(), key, range_end });
    auth.role_grant_permission(AuthRoleGrantPermissionRequest { name: USER.into(), perm }).await?;
    auth.user_grant_role(AuthUserGrantRoleRequest { user: USER.into(), role: USER.into() }).await?;
    for (name, max) in LIMITS {
        KvClient::new(channel.clone())
            .put(PutRequest::new(format!("{LIMITS_PREFIX}{name}"), max.to_string()))
            .await?;
    }
    Ok(())
}

fn by<T>(token: &AsciiMetadataValue, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.clone());
    request
}

impl Noise {
    async fn send(self, channel: Channel, token: &AsciiMetadataValue, number: usize) -> Result<(), Status> {
        let (key, value_bytes) = match self {
            Noise::LargeValue => (format!("{PREFIX}{number}"), MIB),
            Noise::Rewrite => (format!("{PREFIX}state"), 64 << 10),
            Noise::SmallPut => (format!("{PREFIX}{number}"), 16),
            Noise::DeniedPut => (format!("/other/{number}"), MIB),
            Noise::Grant => {
                let grant = by(token, LeaseGrantRequest::new(3600));
                return LeaseClient::new(channel).lease_grant(grant).await.map(drop);
            }
            Noise::Watchers => {
                let create = RequestUnion::CreateRequest(WatchCreateRequest::prefix(PREFIX));
                let creates = stream::repeat(WatchRequest { request_union: Some(create) }).take(1000);
                let requests = by(token, creates.chain(stream::pending()));
                let mut responses = WatchClient::new(channel).watch(requests).await?.into_inner();
                while responses.message().await?.is_some() {}
                return Ok(());
            }
        };
        KvClient::new(channel).put(by(token, PutRequest::new(key, data::value(value_bytes)))).await.map(drop)
    }
}

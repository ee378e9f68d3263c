//! The methods that take the [fast path](oxetcd_transport::server::unary): frequent ones, and reads whose response may be
//! large, because that path waits for memory.

use super::{
    HealthService,
    range::{encode_parts, encode_range},
};
use crate::{call::Encoded, status};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{LeaseLeasesRequest, LeaseRevokeRequest};
use oxetcd_node::{Context, Error, Node};
use oxetcd_transport::server::unary::{self, Reply};
use prost::Message;
use tonic::Status;

/// A unary gRPC method.
pub(crate) trait Method {
    const PATH: &str;
    /// Whether a request only reads, and so may run twice.
    const IS_READ: fn(&Bytes) -> bool;

    fn serve(
        node: &Node,
        context: &Context,
        message: &Bytes,
    ) -> impl Future<Output = Result<Encoded, Status>> + Send;
}

fn decode<M: Message + Default>(message: &Bytes) -> Result<M, Status> {
    unary::decode(message.clone())
}

/// Encodes a response that may have very many `items`.
async fn encode<M: Message + 'static>(
    response: Result<M, Error>,
    items: fn(&M) -> usize,
) -> Result<Encoded, Status> {
    let response = response.map_err(status::of)?;
    let reply = oxetcd_node::offload_unless_small(items(&response), move || Reply::of(&response)).await;
    Ok(reply.map_err(status::of)?.into())
}

pub(crate) struct Put;

impl Method for Put {
    const PATH: &str = "/etcdserverpb.KV/Put";
    const IS_READ: fn(&Bytes) -> bool = |_| false;

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        let response = node.keys().put(context, decode(message)?).await;
        Ok(Reply::of(&response.map_err(status::of)?).into())
    }
}

pub(crate) struct Txn;

impl Method for Txn {
    const PATH: &str = "/etcdserverpb.KV/Txn";
    const IS_READ: fn(&Bytes) -> bool =
        |message| decode(message).is_ok_and(|txn| oxetcd_mvcc::check::is_read_only(&txn));

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        encode_parts(node.keys().txn_encoded(context, decode(message)?).await.map_err(status::of)?)
    }
}

pub(crate) struct Range;

impl Method for Range {
    const PATH: &str = "/etcdserverpb.KV/Range";
    const IS_READ: fn(&Bytes) -> bool = |_| true;

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        let request = decode(message)?;
        encode_range(node.keys().range_encoded(context, &request).await.map_err(status::of)?)
    }
}

pub(crate) struct DeleteRange;

impl Method for DeleteRange {
    const PATH: &str = "/etcdserverpb.KV/DeleteRange";
    const IS_READ: fn(&Bytes) -> bool = |_| false;

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        let response = node.keys().delete_range_encoded(context, decode(message)?).await;
        encode_parts(response.map_err(status::of)?)
    }
}

pub(crate) struct Grant;

impl Method for Grant {
    const PATH: &str = "/etcdserverpb.Lease/LeaseGrant";
    const IS_READ: fn(&Bytes) -> bool = |_| false;

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        let response = node.leases().grant(context, decode(message)?).await;
        Ok(Reply::of(&response.map_err(status::of)?).into())
    }
}

pub(crate) struct Revoke;

impl Method for Revoke {
    const PATH: &str = "/etcdserverpb.Lease/LeaseRevoke";
    const IS_READ: fn(&Bytes) -> bool = |_| false;

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        let LeaseRevokeRequest { id } = decode(message)?;
        Ok(Reply::of(&node.leases().revoke(context, id).await.map_err(status::of)?).into())
    }
}

pub(crate) struct TimeToLive;

impl Method for TimeToLive {
    const PATH: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
    const IS_READ: fn(&Bytes) -> bool = |_| true;

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        let response = node.leases().time_to_live(context, decode(message)?).await;
        encode(response, |response| response.keys.len()).await
    }
}

pub(crate) struct Leases;

impl Method for Leases {
    const PATH: &str = "/etcdserverpb.Lease/LeaseLeases";
    const IS_READ: fn(&Bytes) -> bool = |_| true;

    async fn serve(node: &Node, context: &Context, message: &Bytes) -> Result<Encoded, Status> {
        let LeaseLeasesRequest {} = decode(message)?;
        encode(node.leases().list(context).await, |response| response.leases.len()).await
    }
}

pub(crate) struct HealthCheck;

impl Method for HealthCheck {
    const PATH: &str = "/grpc.health.v1.Health/Check";
    const IS_READ: fn(&Bytes) -> bool = |_| true;

    async fn serve(_: &Node, _: &Context, message: &Bytes) -> Result<Encoded, Status> {
        HealthService::check(message.clone()).map(Encoded::from)
    }
}

pub(crate) struct HealthList;

impl Method for HealthList {
    const PATH: &str = "/grpc.health.v1.Health/List";
    const IS_READ: fn(&Bytes) -> bool = |_| true;

    async fn serve(_: &Node, _: &Context, _: &Bytes) -> Result<Encoded, Status> {
        Ok(HealthService::list().into())
    }
}

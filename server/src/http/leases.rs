//! Lease requests that followers forward to the leader: renewals and remaining TTL. Requests and responses
//! are protobuf messages, as in etcd.

use super::Text;
use bytes::Bytes;
use http::{Method, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::Request;
use oxetcd_api::{
    etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse},
    leasepb::{LeaseInternalRequest, LeaseInternalResponse},
};
use oxetcd_node::{
    Error, Node,
    peer_routes::{LEASE_RENEW, PROTOBUF},
};
use oxetcd_transport::server::Drained;
use prost::Message;
use std::time::Duration;

/// Request body size limit.
const BODY_LIMIT_BYTES: usize = 64 << 10;

/// Handles one forwarded request.
pub(crate) async fn answer(member: &Node, request: Request<Drained>) -> Text {
    if request.method() != Method::POST {
        return Text::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    }
    let renewal = request.uri().path() == LEASE_RENEW;
    let body = match Limited::new(request.into_body(), BODY_LIMIT_BYTES).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => {
            return Text::error(StatusCode::PAYLOAD_TOO_LARGE, "request body too large");
        }
        Err(_) => return Text::error(StatusCode::BAD_REQUEST, "error reading body"),
    };
    let answered = if renewal { renewed(member, body).await } else { time_to_live(member, body).await };
    answered.map_or_else(|refused| refused, |answer| Text::ok_bytes(answer).with_type(PROTOBUF))
}

async fn within<T>(limit: Duration, answer: impl Future<Output = T>) -> Result<T, Text> {
    tokio::time::timeout(limit, answer).await.map_err(|_| {
        Text::error(
            StatusCode::REQUEST_TIMEOUT,
            "waiting for node to catch up its applied index has timed out",
        )
    })
}

async fn renewed(member: &Node, body: Bytes) -> Result<Vec<u8>, Text> {
    let LeaseKeepAliveRequest { id } = decode(body)?;
    let ttl = within(member.leases().forwarded_timeout(), member.leases().forwarded_keep_alive(id)).await?;
    let ttl = ttl.map_err(|error| refused(error, StatusCode::BAD_REQUEST))?;
    Ok(LeaseKeepAliveResponse { header: None, id, ttl }.encode_to_vec())
}

async fn time_to_live(member: &Node, body: Bytes) -> Result<Vec<u8>, Text> {
    let request: LeaseInternalRequest = decode(body)?;
    let request = request.lease_time_to_live_request.ok_or_else(unreadable)?;
    // Listing many keys can take longer, and a retry would begin again.
    let limit =
        if request.keys { member.limits().request_timeout } else { member.leases().forwarded_timeout() };
    let answer = within(limit, member.leases().forwarded_time_to_live(request)).await?;
    let mut answer = answer.map_err(|error| refused(error, StatusCode::INTERNAL_SERVER_ERROR))?;
    answer.header = Some(Default::default());
    let items = answer.keys.len();
    let response = LeaseInternalResponse { lease_time_to_live_response: Some(answer) };
    let encoded = oxetcd_node::offload_unless_small(items, move || response.encode_to_vec()).await;
    encoded.map_err(|error| refused(error, StatusCode::INTERNAL_SERVER_ERROR))
}

fn decode<T: Message + Default>(body: Bytes) -> Result<T, Text> {
    T::decode(body).map_err(|_| unreadable())
}

fn unreadable() -> Text {
    Text::error(StatusCode::BAD_REQUEST, "error unmarshalling request")
}

fn refused(error: Error, otherwise: StatusCode) -> Text {
    match error {
        Error::LeaseNotFound => Text::error(StatusCode::NOT_FOUND, "lease not found"),
        error => Text::error(otherwise, error.to_string()),
    }
}

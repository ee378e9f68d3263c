//! Unary calls of the KV service as JSON over HTTP/1.1, with the errors that gRPC would give.

use crate::differential::API;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use prost::Name;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use serde_json::{Deserializer, Value};
use std::{error::Error, net::SocketAddr};
use tokio::task::spawn_blocking;
use tonic::{Status, codegen::http::Request};

pub(super) struct Gateway {
    address: SocketAddr,
    http: Client<HttpConnector, Full<Bytes>>,
}

impl Gateway {
    pub(super) fn new(address: SocketAddr) -> Gateway {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Gateway { address, http: Client::builder(TokioExecutor::new()).build(connector) }
    }

    pub(super) async fn call<Q: Name, A: Name + Default>(&self, path: &str, request: Q) -> Result<A, Status> {
        let mut message = DynamicMessage::new(descriptor::<Q>());
        message.transcode_from(&request).map_err(malformed)?;
        // JSON takes long enough to delay the other clients of this thread.
        let body = spawn_blocking(move || serde_json::to_vec(&message)).await.map_err(malformed)?;
        let body = Full::from(body.map_err(malformed)?);
        let request = Request::post(format!("http://{}/v3/kv/{path}", self.address)).body(body);
        let response = self.http.request(request.map_err(malformed)?).await.map_err(broken)?;
        let is_success = response.status().is_success();
        let body = response.into_body().collect().await.map_err(broken)?.to_bytes();
        if !is_success {
            let error: Value = serde_json::from_slice(&body).map_err(malformed)?;
            let code = error["code"].as_i64().map_or(tonic::Code::Unknown, |code| (code as i32).into());
            return Err(Status::new(code, error["message"].as_str().unwrap_or_default()));
        }
        let descriptor = descriptor::<A>();
        let parse = move || DynamicMessage::deserialize(descriptor, &mut Deserializer::from_slice(&body));
        let message = spawn_blocking(parse).await.map_err(malformed)?;
        message.map_err(malformed)?.transcode_to().map_err(malformed)
    }
}

fn descriptor<M: Name>() -> MessageDescriptor {
    API.get_message_by_name(&M::full_name()).expect("every message has a descriptor")
}

fn malformed(error: impl Error) -> Status {
    Status::internal(format!("malformed message: {error}"))
}

fn broken(error: impl Error + Send + Sync + 'static) -> Status {
    Status::from_error(Box::new(error))
}

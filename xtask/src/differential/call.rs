//! An API call built from descriptors, and its normalised response.

use anyhow::{Context, Result};
use bytes::{Buf, BufMut, Bytes};
use oxetcd_api::DESCRIPTORS;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, ReflectMessage, Value};
use std::{fmt, sync::LazyLock};
use tonic::{
    Code, Request, Status,
    client::Grpc,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    transport::Channel,
};

/// All messages and methods of the API.
pub(crate) static API: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(DESCRIPTORS).expect("the build has made the descriptors"));

/// A method with its request.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) method: MethodDescriptor,
    pub(super) request: DynamicMessage,
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} {}", self.method.parent_service().name(), self.method.name(), json(&self.request))
    }
}

/// A response, without the fields that always differ between servers.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Response {
    Message(DynamicMessage),
    Refused(Code, String),
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Response::Message(message) => f.write_str(&json(message)),
            Response::Refused(code, text) => write!(f, "{code:?}: {text}"),
        }
    }
}

impl Call {
    /// A call of package `etcdserverpb` with this request in JSON.
    pub(super) fn new(service: &str, method: &str, request: &str) -> Result<Call> {
        let service = API.get_service_by_name(&format!("etcdserverpb.{service}"));
        let method = service.and_then(|service| service.methods().find(|found| found.name() == method));
        let method = method.context("there is no such method")?;
        let request =
            DynamicMessage::deserialize(method.input(), &mut serde_json::Deserializer::from_str(request))?;
        Ok(Call { method, request })
    }

    /// Sends the call, with the auth token if there is one.
    pub(super) async fn send(&self, channel: &Channel, token: Option<&str>) -> Result<Response> {
        let path = format!("/{}/{}", self.method.parent_service().full_name(), self.method.name());
        let mut request = Request::new(Bytes::from(self.request.encode_to_vec()));
        if let Some(token) = token {
            request.metadata_mut().insert("token", token.parse()?);
        }
        let mut grpc = Grpc::new(channel.clone()).max_decoding_message_size(usize::MAX);
        grpc.ready().await?;
        match grpc.unary(request, path.parse()?, Raw).await {
            Ok(response) => {
                let mut message = DynamicMessage::decode(self.method.output(), response.into_inner())?;
                normalise(&mut message);
                normalise_keys_only(&self.request, &mut message);
                Ok(Response::Message(message))
            }
            Err(status) => Ok(Response::Refused(status.code(), status.message().to_owned())),
        }
    }
}

/// Removes what depends on the server or its clock: cluster and member ids, terms, tokens, remaining TTLs.
fn normalise(message: &mut DynamicMessage) {
    match message.descriptor().name() {
        "ResponseHeader" => {
            for name in ["cluster_id", "member_id", "raft_term"] {
                message.clear_field_by_name(name);
            }
        }
        "AlarmMember" => message.clear_field_by_name("memberID"),
        // etcd returns these in Go's random map order.
        "AlarmResponse" => {
            if let Some(Value::List(alarms)) = message.get_field_by_name_mut("alarms") {
                alarms.sort_by_key(|alarm| alarm.as_message().map(|alarm| alarm.encode_to_vec()));
            }
        }
        // etcd sorts by remaining time, which has ties.
        "LeaseLeasesResponse" => {
            if let Some(Value::List(leases)) = message.get_field_by_name_mut("leases") {
                leases.sort_by_key(|lease| lease.as_message().map(|lease| lease.encode_to_vec()));
            }
        }
        "AuthenticateResponse" => message.clear_field_by_name("token"),
        "LeaseTimeToLiveResponse" => {
            if let Some(Value::I64(left)) = message.get_field_by_name_mut("TTL") {
                *left = (*left).min(1);
            }
            // etcd returns these in Go's random map order.
            if let Some(Value::List(keys)) = message.get_field_by_name_mut("keys") {
                keys.sort_by(|one, other| one.as_bytes().cmp(&other.as_bytes()));
            }
        }
        _ => {}
    }
    for (_, value) in message.fields_mut() {
        match value {
            Value::Message(inner) => normalise(inner),
            Value::List(list) => list.iter_mut().filter_map(Value::as_message_mut).for_each(normalise),
            _ => {}
        }
    }
}

/// Removes the leases from the responses to keys-only ranges, also within transactions. etcd 3.7.5 omits most
/// of them: see docs/differences.md.
fn normalise_keys_only(request: &DynamicMessage, response: &mut DynamicMessage) {
    let (asked, answered) = match response.descriptor().name() {
        "RangeResponse" if request.has_field_by_name("keys_only") && response.has_field_by_name("kvs") => {
            let kvs =
                response.get_field_by_name_mut("kvs").and_then(Value::as_list_mut).into_iter().flatten();
            for kv in kvs.filter_map(Value::as_message_mut) {
                kv.clear_field_by_name("lease");
            }
            return;
        }
        "TxnResponse" if response.has_field_by_name("succeeded") => ("success", "responses"),
        "TxnResponse" => ("failure", "responses"),
        "ResponseOp" if response.has_field_by_name("response_range") => ("request_range", "response_range"),
        "ResponseOp" if response.has_field_by_name("response_txn") => ("request_txn", "response_txn"),
        _ => return,
    };
    match (request.get_field_by_name(asked).as_deref(), response.get_field_by_name_mut(answered)) {
        (Some(Value::Message(request)), Some(Value::Message(response))) => {
            normalise_keys_only(request, response)
        }
        (Some(Value::List(requests)), Some(Value::List(responses))) => {
            let responses = responses.iter_mut().filter_map(Value::as_message_mut);
            for (request, response) in requests.iter().filter_map(Value::as_message).zip(responses) {
                normalise_keys_only(request, response);
            }
        }
        _ => {}
    }
}

/// A message as the JSON gateway takes it, so that a failure can be tried again with `curl`.
pub(super) fn json(message: &DynamicMessage) -> String {
    serde_json::to_string(message).unwrap_or_else(|error| error.to_string())
}

/// Passes encoded messages through.
#[derive(Clone, Copy, Default)]
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
        into.put(item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}

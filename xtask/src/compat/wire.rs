//! Compares raw exchanges with the official server and ours: headers, trailers, and where frames and chunks
//! end.
//!
//! Each exchange becomes a transcript, which leaves out only what `docs/differences.md` lists under "On the
//! wire".

use anyhow::{Context, Result, bail};
use bytes::{Buf, Bytes};
use http_body_util::{BodyExt, Full};
use oxetcd_api::etcdserverpb::{
    LeaseKeepAliveRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest,
    watch_request::RequestUnion,
};
use oxetcd_testkit::{
    Member,
    http::{Answer, Streamed},
};
use prost::Message;
use std::{future::poll_fn, time::Duration};
use tonic::{
    body::Body,
    client::GrpcService,
    codegen::http::{HeaderMap, Request},
    transport::Channel,
};

const LIMIT: Duration = Duration::from_secs(30);
const PREFIX_BYTES: usize = 5;
/// The largest payload of a DATA frame.
const FRAME_BYTES: usize = 16 << 10;
/// Headers that frame the body, or that only we send.
const IGNORED_HEADERS: [&str; 6] = [
    "content-length",
    "transfer-encoding",
    "x-accel-buffering",
    "x-etcd-reads-v2",
    "x-oxetcd-failover",
    "x-oxetcd-snapshot-blocks",
];
/// Headers whose values depend on the time or the cluster.
const VARYING_HEADERS: [&str; 2] = ["date", "x-etcd-cluster-id"];

/// A gRPC call, whose request ends after its messages.
struct Call {
    path: &'static str,
    content_type: &'static str,
    body: Vec<u8>,
    /// The number of responses to read from a stream that does not end.
    responses: Option<usize>,
}

impl Call {
    fn new(path: &'static str, message: impl Message) -> Call {
        let length = (message.encoded_len() as u32).to_be_bytes();
        let body = [&[0][..], &length, &message.encode_to_vec()].concat();
        Call { path, content_type: "application/grpc", body, responses: None }
    }

    fn repeated(self, count: usize) -> Call {
        Call { body: self.body.repeat(count), ..self }
    }

    fn endless(self, responses: usize) -> Call {
        Call { responses: Some(responses), ..self }
    }
}

fn calls() -> Vec<Call> {
    let put = |key, bytes| Call::new("/etcdserverpb.KV/Put", PutRequest::new(key, vec![0; bytes]));
    let range = |key| Call::new("/etcdserverpb.KV/Range", RangeRequest::key(key));
    let create = RequestUnion::CreateRequest(WatchCreateRequest::key("wire"));
    let watch = Call::new("/etcdserverpb.Watch/Watch", WatchRequest { request_union: Some(create) });
    vec![
        put("wire/small", 15_000),
        put("wire/large", 100_000),
        range("wire/small"),
        range("wire/large"),
        range(""),
        Call { content_type: "application/grpc+proto", ..range("wire/small") },
        Call { content_type: "application/grpc+proto", ..range("") },
        Call::new("/etcdserverpb.KV/RangeStream", RangeRequest::key("wire/small")),
        Call::new("/etcdserverpb.KV/Unknown", ()),
        Call::new("/no%20such.Service/Method", ()),
        // The error has quotation marks.
        Call::new("/v3electionpb.Election/Resign", ()),
        // A string is encoded as field 1, which is the election's name.
        Call::new("/v3electionpb.Election/Observe", "wire".to_owned()).endless(1),
        Call::new("/grpc.health.v1.Health/Watch", ()).endless(1),
        Call::new("/etcdserverpb.Lease/LeaseKeepAlive", LeaseKeepAliveRequest { id: 1 }).repeated(1000),
        watch.repeated(1000).endless(1000),
    ]
}

/// The differences in gRPC calls and in the chunks of the JSON gateway.
pub(super) fn exchanges([official, ours]: &[Member; 2]) -> Result<Vec<String>> {
    let runtime = tokio::runtime::Runtime::new()?;
    let calls = calls();
    println!("{} gRPC exchanges", calls.len());
    let mut differences = Vec::new();
    for call in &calls {
        let run = |server| {
            runtime
                .block_on(async { tokio::time::timeout(LIMIT, grpc(server, call)).await? })
                .context(call.path)
        };
        differences.extend(difference(call.path, &run(official)?, &run(ours)?));
    }
    differences.extend(difference("chunks of a watch", &watch_chunks(official)?, &watch_chunks(ours)?));
    Ok(differences)
}

/// Describes how two transcripts differ, if they do.
pub(super) fn difference(what: &str, official: &[String], ours: &[String]) -> Option<String> {
    (official != ours).then(|| format!("{what}:\n  ours     {ours:?}\n  official {official:?}"))
}

/// The transcript of the status and the headers of an HTTP response.
pub(super) fn head(response: &Answer) -> Vec<String> {
    let mut lines = vec![response.status.to_string()];
    for (name, value) in &response.headers {
        let name = name.to_lowercase();
        if VARYING_HEADERS.contains(&&*name) {
            lines.push(name);
        } else if !IGNORED_HEADERS.contains(&&*name) {
            lines.push(format!("{name}: {value}"));
        }
    }
    lines.sort();
    lines
}

/// The transcript of a call. hyper yields each DATA frame by itself, and does not decode header values.
async fn grpc(server: &Member, call: &Call) -> Result<Vec<String>> {
    let mut channel = Channel::from_shared(server.url())?.connect().await?;
    let request = Request::post(call.path).header("content-type", call.content_type).header("te", "trailers");
    let request = request.body(Body::new(Full::new(Bytes::from(call.body.clone()))))?;
    poll_fn(|context| channel.poll_ready(context)).await?;
    let (head, mut body) = channel.call(request).await?.into_parts();
    let mut lines = vec![format!("headers {} {}", head.status, fields(&head.headers))];
    let mut pending = Vec::new();
    let mut frames = 0;
    let mut messages = 0;
    while Some(messages) != call.responses
        && let Some(frame) = body.frame().await.transpose()?
    {
        lines.extend(frame.trailers_ref().map(|trailers| format!("trailers {}", fields(trailers))));
        let Some(data) = frame.data_ref() else { continue };
        pending.extend_from_slice(data);
        frames += 1;
        let Some(length) = pending.get(1..PREFIX_BYTES).map(|mut length| length.get_u32()) else { continue };
        let end = PREFIX_BYTES + length as usize;
        if pending.len() > end {
            return Ok([lines, vec!["a frame with parts of two messages".to_owned()]].concat());
        }
        if pending.len() == end {
            lines.push(if end > FRAME_BYTES {
                "a long message".to_owned()
            } else {
                format!("messages of {frames} frames")
            });
            pending.clear();
            frames = 0;
            messages += 1;
        }
    }
    lines.dedup();
    lines.push(format!("{messages} messages"));
    Ok(lines)
}

fn fields(headers: &HeaderMap) -> String {
    let mut fields: Vec<_> = headers.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
    fields.sort();
    fields.join(" ")
}

/// Whether each chunk of a watch is one JSON value, up to the event of the large value that [`calls`] has
/// written.
fn watch_chunks(server: &Member) -> Result<Vec<String>> {
    // The key is `wire/large`. The workload has compacted the revisions before 4.
    let create = r#"{"create_request":{"key":"d2lyZS9sYXJnZQ==","start_revision":5}}"#;
    let mut response = Streamed::open(server.client, ("POST", "/v3/watch"), &[], create, LIMIT)?;
    let mut lines = Vec::new();
    while lines.len() < 2 {
        match response.chunk()?.as_str() {
            "" => bail!("the watch has ended"),
            // etcd may send the line end separately.
            "\n" => {}
            chunk => lines.push(format!("is JSON: {}", chunk.parse::<serde_json::Value>().is_ok())),
        }
    }
    Ok(lines)
}

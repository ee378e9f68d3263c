//! Calls are exported to a trace collector, and still succeed without one.

use crate::support::{Server, http_with};
use opentelemetry_proto::tonic::{
    collector::trace::v1::{
        ExportTraceServiceRequest, ExportTraceServiceResponse,
        trace_service_server::{TraceService, TraceServiceServer},
    },
    common::v1::any_value::Value,
    trace::v1::Span,
};
use oxetcd_api::etcdserverpb::{PutRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, watch_client::WatchClient};
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, transport::server::TcpIncoming};

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Forwards each received span to the test, with its service name.
struct Collector(mpsc::UnboundedSender<(String, Span)>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        for part in request.into_inner().resource_spans {
            let attributes = part.resource.unwrap_or_default().attributes;
            let name = attributes.into_iter().find(|attribute| attribute.key == "service.name");
            let name = match name.and_then(|name| name.value?.value) {
                Some(Value::StringValue(name)) => name,
                _ => String::new(),
            };
            for span in part.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                // The test may have dropped the receiver.
                let _ = self.0.send((name.clone(), span));
            }
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

type Traced = (Server, mpsc::UnboundedReceiver<(String, Span)>);

/// A member, and what its collector receives.
fn traced_member(dir: &tempfile::TempDir) -> Result<Traced, Box<dyn std::error::Error>> {
    let (told, spans) = mpsc::unbounded_channel();
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?;
    let address = incoming.local_addr()?.to_string();
    let collector = tonic::transport::Server::builder().add_service(TraceServiceServer::new(Collector(told)));
    tokio::spawn(collector.serve_with_incoming(incoming));
    let flags = [
        "--enable-distributed-tracing",
        "--distributed-tracing-address",
        &address,
        "--distributed-tracing-service-name",
        "here",
        // Trace only the calls that the client has sampled.
        "--distributed-tracing-sampling-rate=0",
    ];
    Ok((Server::start(dir.path(), &flags), spans))
}

/// Name, attributes and events in one line.
fn shown(span: &Span) -> String {
    let mut line = span.name.clone();
    for attribute in &span.attributes {
        line += &match attribute.value.clone().and_then(|value| value.value) {
            Some(Value::StringValue(text)) => format!(" {}='{text}'", attribute.key),
            Some(Value::IntValue(number)) => format!(" {}={number}", attribute.key),
            Some(Value::BoolValue(flag)) => format!(" {}={flag}", attribute.key),
            other => panic!("{other:?}"),
        };
    }
    span.events.iter().fold(line, |line, event| format!("{line}; {}", event.name))
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_have_etcds_child_spans() -> Outcome {
    const RAFT: &str = "; Send raft proposal; Receive raft result";
    let txn = "txn compare_first_key='a' success_first_key='b' success_first_type='put' success_first_lease=0 \
        compare_len=1 success_len=1 failure_len=0 read_only=false";
    let range = "range range_begin='a' range_end='b' rev=0 limit=2 count_only=false keys_only=false";
    let calls = [
        ("kv/put", r#"{"key":"YQ=="}"#, "put key='a'", RAFT),
        ("kv/range", r#"{"key":"YQ==","range_end":"Yg==","limit":2}"#, range, ""),
        ("kv/txn", r#"{"compare":[{"key":"YQ=="}],"success":[{"request_put":{"key":"Yg=="}}]}"#, txn, RAFT),
        ("kv/deleterange", r#"{"key":"YQ=="}"#, "delete_range range_begin='a' range_end=''", RAFT),
        ("kv/compaction", r#"{"revision":2}"#, "compact is_physical=false rev=2", RAFT),
        ("lease/grant", r#"{"ID":7,"TTL":600}"#, "lease_grant id=7 ttl=600", RAFT),
        ("lease/keepalive", r#"{"ID":7}"#, "lease_renew id=7", ""),
        ("lease/revoke", r#"{"ID":8}"#, "lease_revoke id=8", RAFT),
    ];
    let dir = tempfile::tempdir()?;
    let (server, mut told) = traced_member(&dir)?;
    for (path, body, _, _) in calls {
        http_with(
            server.endpoint(),
            "POST",
            &format!("/v3/{path}"),
            &[("Grpc-Metadata-Traceparent", PARENT)],
            body,
        );
    }
    let create = WatchCreateRequest { key: "a".into(), prev_kv: true, ..Default::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut request = Request::new(tokio_stream::once(create));
    request.metadata_mut().insert("traceparent", PARENT.parse()?);
    WatchClient::connect(server.url()).await?.watch(request).await?.into_inner().message().await?;
    let watch = "watch key='a' range_end='' start_rev=0 progress_notify=false prev_kv=true fragment=false";
    let expected =
        calls.iter().map(|(_, _, span, events)| format!("{span}{events}")).chain([watch.to_owned()]);
    let mut spans = Vec::new();
    while spans.len() < 2 * (calls.len() + 1) {
        let received = tokio::time::timeout(std::time::Duration::from_secs(60), told.recv()).await?;
        spans.push(received.ok_or("the collector ended")?.1);
    }
    let all: Vec<String> = spans.iter().map(shown).collect();
    for line in expected {
        let child = spans.iter().find(|span| shown(span) == line).ok_or(format!("no {line} in {all:#?}"))?;
        assert!(spans.iter().any(|call| call.span_id == child.parent_span_id), "{line} has no parent");
    }
    let revoke =
        all.iter().find(|line| line.starts_with("etcdserverpb.Lease/LeaseRevoke")).ok_or("no call")?;
    for attribute in [
        "rpc.system.name='grpc'",
        "rpc.method='etcdserverpb.Lease/LeaseRevoke'",
        "rpc.response.status_code='NOT_FOUND'",
    ] {
        assert!(revoke.contains(attribute), "{revoke}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn spans_are_exported_to_the_collector() -> Outcome {
    let dir = tempfile::tempdir()?;
    let (server, mut spans) = traced_member(&dir)?;
    let mut client = KvClient::connect(server.url()).await?;
    let put = || PutRequest { key: "key".into(), ..Default::default() };
    client.put(put()).await?;
    let mut traced = Request::new(put());
    traced.metadata_mut().insert("traceparent", PARENT.parse()?);
    client.put(traced).await?;
    // The exporter groups spans by scope, in no fixed order.
    let mut both = [spans.recv().await.ok_or("no span")?, spans.recv().await.ok_or("one span only")?];
    both.sort_by(|one, other| one.1.name.cmp(&other.1.name));
    let [(service, span), (_, child)] = both;
    assert_eq!((child.name.as_str(), &child.parent_span_id), ("put", &span.span_id));
    assert_eq!((service.as_str(), span.name.as_str()), ("here", "etcdserverpb.KV/Put"));
    assert_eq!(span.trace_id[..4], [0x0a, 0xf7, 0x65, 0x19]);
    assert_eq!(span.parent_span_id[..4], [0xb7, 0xad, 0x6b, 0x71]);
    assert!(span.end_time_unix_nano >= span.start_time_unix_nano);
    assert!(server.terminate().success());
    assert!(spans.try_recv().is_err(), "one of two was to be traced");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn unreachable_collector_does_not_block_requests() -> Outcome {
    let dir = tempfile::tempdir()?;
    let flags = [
        "--enable-distributed-tracing",
        "--distributed-tracing-address=127.0.0.1:1",
        "--distributed-tracing-sampling-rate=1000000",
    ];
    let server = Server::start(dir.path(), &flags);
    let mut client = KvClient::connect(server.url()).await?;
    for _ in 0..200 {
        client.put(PutRequest { key: "key".into(), ..Default::default() }).await?;
    }
    assert!(server.terminate().success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_targets_and_every_compression_reach_the_collector() -> Outcome {
    let dir = tempfile::tempdir()?;
    let (told, mut spans) = mpsc::unbounded_channel();
    let service =
        TraceServiceServer::new(Collector(told)).accept_compressed(tonic::codec::CompressionEncoding::Gzip);
    let collector = || tonic::transport::Server::builder().add_service(service.clone());
    let (tcp, path) = (TcpIncoming::bind("127.0.0.1:0".parse()?)?, dir.path().join("socket"));
    let (by_dns, by_socket) = (format!("dns:///{}", tcp.local_addr()?), format!("unix://{}", path.display()));
    let socket = tokio_stream::wrappers::UnixListenerStream::new(tokio::net::UnixListener::bind(path)?);
    tokio::spawn(collector().serve_with_incoming(tcp));
    tokio::spawn(collector().serve_with_incoming(socket));
    for (target, compression) in [(&by_dns, "gzip"), (&by_socket, "none"), (&by_dns, "")] {
        let name = format!("with-{compression}");
        let flags = [
            "--enable-distributed-tracing",
            "--distributed-tracing-address",
            target,
            "--distributed-tracing-service-name",
            &name,
        ];
        let setup = format!("export OTEL_EXPORTER_OTLP_COMPRESSION={compression}");
        let server = Server::start_after(&setup, &dir.path().join(&name), &flags);
        http_with(
            server.endpoint(),
            "POST",
            "/v3/kv/put",
            &[("Grpc-Metadata-Traceparent", PARENT)],
            r#"{"key":"YQ=="}"#,
        );
        let arrival = async { while spans.recv().await.is_some_and(|(service, _)| service != name) {} };
        tokio::time::timeout(std::time::Duration::from_secs(60), arrival).await?;
    }
    Ok(())
}

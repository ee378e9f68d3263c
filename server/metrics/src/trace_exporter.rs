//! Sends spans to a collector, by OTLP over gRPC.
//!
//! The exporter of `opentelemetry-otlp` is not used, because it fails if the variable for compression is
//! `none` or empty, and cannot be kept from reading it.

use http::{HeaderMap, Uri};
use hyper_util::rt::TokioIo;
use opentelemetry_proto::{
    tonic::collector::trace::v1::{ExportTraceServiceRequest, trace_service_client::TraceServiceClient},
    transform::{
        common::tonic::ResourceAttributesWithSchema, trace::tonic::group_spans_by_resource_and_scope,
    },
};
use opentelemetry_sdk::{
    Resource,
    error::{OTelSdkError, OTelSdkResult},
    trace::{SpanData, SpanExporter},
};
use percent_encoding::percent_decode_str;
use std::{env, io, time::Duration};
use tonic::{
    Request,
    codec::CompressionEncoding,
    metadata::MetadataMap,
    transport::{Channel, Endpoint},
};

/// The specification's default limit for one export.
const TIMEOUT_MS: u64 = 10_000;

#[derive(Debug)]
pub(crate) struct Exporter {
    client: TraceServiceClient<Channel>,
    headers: MetadataMap,
    resource: ResourceAttributesWithSchema,
}

impl Exporter {
    /// An exporter for `HOST:PORT` or `unix:PATH`. It connects when it has spans.
    pub(crate) fn new(address: &str) -> io::Result<Self> {
        let client = TraceServiceClient::new(channel(address)?);
        let client = match setting("COMPRESSION").map(|value| value.to_ascii_lowercase()).as_deref() {
            Some("gzip") => client.send_compressed(CompressionEncoding::Gzip),
            Some("none") | None => client,
            Some(value) => {
                tracing::warn!(value, "unknown OTLP compression; sending traces uncompressed");
                client
            }
        };
        let header = |pair: &str| {
            let (name, value) = pair.split_once('=')?;
            let value: Vec<u8> = percent_decode_str(value.trim()).collect();
            Some((name.trim().parse::<http::HeaderName>().ok()?, value.try_into().ok()?))
        };
        let headers: HeaderMap =
            setting("HEADERS").unwrap_or_default().split(',').filter_map(header).collect();
        Ok(Exporter { client, headers: MetadataMap::from_headers(headers), resource: Default::default() })
    }
}

/// One of OpenTelemetry's variables for exporters. An empty one counts as unset.
fn setting(name: &str) -> Option<String> {
    let names = [format!("OTEL_EXPORTER_OTLP_TRACES_{name}"), format!("OTEL_EXPORTER_OTLP_{name}")];
    names.iter().flat_map(env::var).map(|value| value.trim().to_owned()).find(|value| !value.is_empty())
}

fn channel(address: &str) -> io::Result<Channel> {
    let socket = address.strip_prefix("unix:").map(str::to_owned);
    let authority = if socket.is_some() { "localhost" } else { address };
    let timeout_ms =
        setting("TIMEOUT").and_then(|text| text.parse().ok()).filter(|ms| *ms > 0).unwrap_or(TIMEOUT_MS);
    let endpoint = Endpoint::from_shared(format!("http://{authority}")).map_err(io::Error::other)?;
    let endpoint = endpoint.timeout(Duration::from_millis(timeout_ms));
    if let Some(path) = socket {
        return Ok(endpoint.connect_with_connector_lazy(tower::service_fn(move |_: Uri| {
            let connecting = tokio::net::UnixStream::connect(path.clone());
            async { connecting.await.map(TokioIo::new) }
        })));
    }
    Ok(endpoint.connect_with_connector_lazy(tower::service_fn(|uri: Uri| async move {
        // The port is gRPC's default.
        let address = format!("{}:{}", uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(443));
        let stream = oxetcd_dns::connect(&address).await?;
        stream.set_nodelay(true).map(|()| TokioIo::new(stream))
    })))
}

impl SpanExporter for Exporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let resource_spans = group_spans_by_resource_and_scope(batch, &self.resource);
        let mut request = Request::new(ExportTraceServiceRequest { resource_spans });
        *request.metadata_mut() = self.headers.clone();
        let exported = self.client.clone().export(request).await;
        exported.map(drop).map_err(|status| OTelSdkError::InternalFailure(status.to_string()))
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.resource = resource.into();
    }
}

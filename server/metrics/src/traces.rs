//! Distributed tracing: one span per gRPC call, exported to a collector over OTLP.
//!
//! A call with a `traceparent` header follows the caller's sampling decision; others are sampled at the
//! configured rate. A background thread exports spans in batches and drops them when its queue is full, so a
//! slow or unreachable collector delays no request. When tracing is disabled, a call costs one atomic load.

use crate::{SpanValue, TracesError, trace_exporter::Exporter};
use http::HeaderMap;
use opentelemetry::{
    Context, KeyValue, Value,
    propagation::{Extractor, TextMapPropagator},
    trace::{Span as _, SpanKind, Status, TraceContextExt as _, Tracer as _, TracerProvider as _},
};
use opentelemetry_sdk::{
    Resource,
    propagation::TraceContextPropagator,
    trace::{BatchConfigBuilder, BatchSpanProcessor, Sampler, SdkTracer, SdkTracerProvider},
};
use oxetcd_config::TracingConfig;
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use tonic::Code;

/// Maximum delay before a span is exported.
const DELAY: Duration = Duration::from_secs(1);
/// Timeout of the final export at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
const MILLION: f64 = 1_000_000.0;

/// The tracer of one member; disabled until [`Traces::enable`].
#[derive(Debug, Default)]
pub struct Traces(OnceLock<Running>);

#[derive(Debug)]
struct Running {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
    /// For child spans, under etcd's instrumentation scope.
    child_tracer: SdkTracer,
}

/// The span of one call.
pub struct Span(opentelemetry_sdk::trace::Span, ParentSpan);

/// A handle on a call's span, from which its child spans start.
#[derive(Clone)]
pub struct ParentSpan(Arc<(SdkTracer, Context)>);

/// The span of one operation within a call. It ends when it is dropped.
pub struct ChildSpan(Box<opentelemetry_sdk::trace::Span>);

impl Traces {
    /// Enables tracing. Needs a tokio runtime, and does not check that the collector is reachable.
    ///
    /// # Errors
    /// When the collector's address is invalid.
    pub fn enable(&self, config: &TracingConfig) -> Result<(), TracesError> {
        let failed = |source| TracesError::Exporter { address: config.address.clone(), source };
        let exporter = Exporter::new(&config.address).map_err(failed)?;
        let batches = BatchConfigBuilder::default().with_scheduled_delay(DELAY).build();
        let processor = BatchSpanProcessor::builder(exporter).with_batch_config(batches).build();
        let mut resource = Resource::builder().with_service_name(config.service.clone());
        if !config.instance.is_empty() {
            resource = resource.with_attribute(KeyValue::new("service.instance.id", config.instance.clone()));
        }
        let ratio = Sampler::TraceIdRatioBased(f64::from(config.samples_per_million) / MILLION);
        let provider = SdkTracerProvider::builder()
            .with_span_processor(processor)
            .with_resource(resource.build())
            .with_sampler(Sampler::ParentBased(Box::new(ratio)))
            .build();
        let tracer = provider.tracer("etcd");
        let child_tracer = provider.tracer("go.etcd.io/etcd");
        // A member starts once.
        let _ = self.0.set(Running { provider, tracer, child_tracer });
        tracing::info!(
            address = config.address,
            "service-name" = config.service,
            "sampling-rate" = config.samples_per_million,
            "distributed tracing enabled"
        );
        Ok(())
    }

    /// The span of a call of the method at `path`, if it is traced.
    pub fn begin(&self, path: &str, headers: &HeaderMap) -> Option<Span> {
        let Running { tracer, child_tracer, .. } = self.0.get()?;
        let parent = TraceContextPropagator::new().extract_with_context(&Context::new(), &Headers(headers));
        let method = path.trim_start_matches('/');
        let (service, _) = method.split_once('/')?;
        let span = tracer
            .span_builder(method.to_owned())
            .with_kind(SpanKind::Server)
            .with_attributes([
                KeyValue::new("rpc.system.name", "grpc"),
                KeyValue::new("rpc.method", method.to_owned()),
                // The attribute names of etcd 3.6 and older; `rpc.grpc.status_code` is another.
                KeyValue::new("rpc.system", "grpc"),
                KeyValue::new("rpc.service", service.to_owned()),
            ])
            .start_with_context(tracer, &parent);
        span.span_context().is_sampled().then(|| {
            let context = Context::new().with_remote_span_context(span.span_context().clone());
            Span(span, ParentSpan(Arc::new((child_tracer.clone(), context))))
        })
    }

    /// Exports the queued spans and shuts down. Blocks for at most two seconds.
    pub fn stop(&self) {
        if let Some(running) = self.0.get()
            && let Err(error) = running.provider.shutdown_with_timeout(SHUTDOWN_TIMEOUT)
        {
            tracing::warn!(%error, "failed to export the remaining traces");
        }
    }
}

impl Span {
    /// The handle for its child spans.
    pub fn as_parent(&self) -> ParentSpan {
        self.1.clone()
    }

    /// Ends the span with the call's status code.
    pub fn end(mut self, code: Code) {
        self.0.set_attribute(KeyValue::new("rpc.grpc.status_code", code as i64));
        self.0.set_attribute(KeyValue::new("rpc.response.status_code", code_name(code)));
        // By OpenTelemetry's conventions, client errors do not mark a server span as failed.
        let is_server_error = matches!(
            code,
            Code::Unknown
                | Code::DeadlineExceeded
                | Code::Unimplemented
                | Code::Internal
                | Code::Unavailable
                | Code::DataLoss
        );
        if is_server_error {
            self.0.set_status(Status::error(code.description()));
        }
        self.0.end();
    }
}

impl ParentSpan {
    /// Starts a child span.
    pub fn child(&self, name: &'static str, attributes: &[(&'static str, SpanValue<'_>)]) -> ChildSpan {
        let (tracer, context) = &*self.0;
        let attributes = attributes.iter().map(|&(name, value)| {
            let value: Value = match value {
                SpanValue::Text(text) => String::from_utf8_lossy(text).into_owned().into(),
                SpanValue::Int(number) => number.into(),
                SpanValue::Bool(flag) => flag.into(),
            };
            KeyValue::new(name, value)
        });
        ChildSpan(Box::new(
            tracer.span_builder(name).with_attributes(attributes).start_with_context(tracer, context),
        ))
    }
}

impl ChildSpan {
    /// Records an event.
    pub fn event(&mut self, name: &'static str) {
        self.0.add_event(name, Vec::new());
    }
}

/// The code as gRPC's specification spells it: `NOT_FOUND`.
fn code_name(code: Code) -> String {
    let mut name = String::new();
    for letter in format!("{code:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

/// Adapts a call's headers to OpenTelemetry's `Extractor`.
struct Headers<'a>(&'a HeaderMap);

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(http::HeaderName::as_str).collect()
    }
}

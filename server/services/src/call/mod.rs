//! One gRPC call, from its first byte to its status: its metrics, and its log line if it was slow.
//!
//! Unary calls hold a [`Call`] on the stack of their future and count by atomics alone. Streams have their
//! bodies wrapped ([`Metered`]), which also sees when a stream ends, however it ends.

mod audited;
pub(crate) mod limited;
mod memory;
mod metered;
mod proxy_meter;
mod until;

pub(crate) use audited::{Audited, WatcherAudit};
pub(crate) use memory::CallMemory;
pub(crate) use metered::{Direction, Metered};
pub use proxy_meter::ProxyMeter;
pub(crate) use until::Until;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, header::USER_AGENT};
use oxetcd_logging::time_stamp;
use oxetcd_metrics::{GrpcMethod, Metrics, ParentSpan, Span};
use oxetcd_node::{CallUsage, describe_request};
use oxetcd_transport::server::Remote;
use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};
use tonic::Code;

/// The header in which client libraries send their version.
static CLIENT_VERSION: HeaderName = HeaderName::from_static("client-api-version");

/// The header by which our client says that it will repeat this call.
static RETRIES: HeaderName = HeaderName::from_static("oxetcd-retries");

/// Whether the caller is known to repeat a withdrawn call at its next endpoint.
pub(crate) fn client_retries(headers: &HeaderMap) -> bool {
    is_clientv3(headers) || headers.get(&RETRIES).is_some_and(|value| value == "1")
}

/// Whether the caller is etcd's Go client.
pub(crate) fn is_clientv3(headers: &HeaderMap) -> bool {
    let agent = || headers.get(USER_AGENT)?.to_str().ok();
    headers.contains_key(&CLIENT_VERSION) && agent().is_some_and(|agent| agent.contains("grpc-go/"))
}

/// A call in progress. Dropped before [`Call::end`], it counts as cancelled.
pub(crate) struct Call {
    metrics: Arc<Metrics>,
    /// `None` for a method that does not exist, which is not counted.
    method: Option<Arc<GrpcMethod>>,
    began: Instant,
    ended: bool,
    /// Set if the call counts for a user and a connection.
    usage: Option<Arc<CallUsage>>,
    /// The record for the audit log, if that is enabled.
    audited: Option<Box<Audited>>,
    /// Set if the call is traced. Boxed, because it would be most of this struct's size.
    span: Option<Box<Span>>,
}

/// A finished unary call, for the log.
pub(crate) struct Ended<'a> {
    /// Path of its method.
    pub(crate) path: &'a str,
    /// The encoded request; empty if it is not logged.
    pub(crate) request: Bytes,
    /// Size of the response, in bytes, if there is one.
    pub(crate) response_bytes: Option<usize>,
    /// The client's address.
    pub(crate) remote: Remote,
    /// How long it took.
    pub(crate) took: Duration,
}

impl Call {
    /// A call of the method at `path` that begins now.
    pub(crate) fn begin(metrics: &Arc<Metrics>, path: &str, headers: &HeaderMap) -> Call {
        let method = metrics.grpc.method(path).cloned();
        let version = headers.get(&CLIENT_VERSION).and_then(|version| version.to_str().ok());
        if let Some(method) = &method {
            method.started();
            metrics.server.client_request(version, method.is_stream());
        }
        let span = metrics.traces.begin(path, headers).map(Box::new);
        Call {
            metrics: metrics.clone(),
            method,
            began: Instant::now(),
            ended: false,
            usage: None,
            audited: None,
            span,
        }
    }

    /// The parent of its child spans, if it is traced.
    pub(crate) fn parent_span(&self) -> Option<ParentSpan> {
        self.span.as_deref().map(Span::as_parent)
    }

    /// Counts received messages and their total size.
    pub(crate) fn received(&mut self, messages: u64, bytes: usize) {
        if let Some(method) = &self.method {
            method.received(messages);
        }
        if let Some(usage) = &self.usage {
            usage.received(messages, bytes);
        }
        if let Some(audited) = &mut self.audited {
            audited.outcome.request_bytes += bytes;
        }
        self.metrics.network.client_received_bytes.inc_by(bytes as u64);
    }

    /// Counts sent messages and their total size.
    pub(crate) fn sent(&mut self, messages: u64, bytes: usize) {
        if let Some(method) = &self.method {
            method.sent(messages);
        }
        if let Some(usage) = &self.usage {
            usage.sent(bytes);
        }
        if let Some(audited) = &mut self.audited {
            audited.outcome.response_bytes += bytes;
        }
        self.metrics.network.client_sent_bytes.inc_by(bytes as u64);
    }

    /// Counts the call in `usage`.
    pub(crate) fn attribute(&mut self, usage: Arc<CallUsage>) {
        self.usage = Some(usage);
    }

    /// The record in which the call counts.
    pub(crate) fn usage(&self) -> Option<&CallUsage> {
        self.usage.as_deref()
    }

    /// Records the call in the audit log when it ends.
    pub(crate) fn audit(&mut self, audited: Audited) {
        self.audited = Some(Box::new(audited));
    }

    /// The record for the audit log, if that is enabled.
    pub(crate) fn audited(&self) -> Option<&Audited> {
        self.audited.as_deref()
    }

    /// Passes the request of a unary call to the audit record.
    pub(crate) fn observe_message(&mut self, message: &Bytes) {
        if let Some(audited) = &mut self.audited {
            audited.message = Some(message.clone());
        }
    }

    /// Passes the first buffer of a unary call's response to the audit record.
    pub(crate) fn observe_response(&mut self, first: &[u8]) {
        if let Some(audited) = &mut self.audited {
            audited.outcome.read_response(&audited.path, first);
        }
    }

    /// Passes received bytes of the request body to the audit record.
    fn observe(&mut self, data: &[u8]) {
        if let Some(audited) = &mut self.audited {
            audited.observe(data);
        }
    }

    /// The call ends with `code`. Returns how long it took.
    pub(crate) fn end(&mut self, code: Code) -> Duration {
        let took = self.began.elapsed();
        let is_refusal =
            matches!(code, Code::ResourceExhausted | Code::PermissionDenied | Code::Unauthenticated);
        if let Some(usage) = self.usage.take().filter(|_| is_refusal) {
            usage.refused();
        }
        if let Some(audited) = self.audited.take() {
            audited.end(code, took);
        }
        if let (Some(method), false) = (&self.method, std::mem::replace(&mut self.ended, true)) {
            method.finished(code, took);
        }
        if let Some(span) = self.span.take() {
            span.end(code);
        }
        took
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if !self.ended {
            self.end(Code::Cancelled);
        }
    }
}

impl Ended<'_> {
    /// Logs the call if it took longer than `warn_after`, or at debug level.
    pub(crate) fn log(self, warn_after: Duration) {
        if self.took > warn_after {
            self.write::<true>();
        } else if tracing::enabled!(tracing::Level::DEBUG) {
            self.write::<false>();
        }
    }

    fn write<const SLOW: bool>(self) {
        let Ended { path, request, response_bytes, remote, took } = self;
        let began = time_stamp(SystemTime::now().checked_sub(took).unwrap_or(SystemTime::UNIX_EPOCH));
        let remote = remote.to_string();
        let request_bytes = request.len();
        let response_bytes = response_bytes.unwrap_or(0);
        let content = describe_request(path, request);
        macro_rules! line {
            ($level:ident) => {
                tracing::$level!(
                    "start time" = began,
                    "time spent" = ?took,
                    remote,
                    "response type" = path,
                    "request size" = request_bytes,
                    "response size" = response_bytes,
                    "request content" = content,
                    "request stats"
                )
            };
        }
        if SLOW { line!(warn) } else { line!(debug) }
    }
}

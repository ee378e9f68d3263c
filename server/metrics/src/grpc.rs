//! Calls by gRPC method, under the names of the Go middleware that etcd uses.
//!
//! Every series exists from startup, at zero: a rate over a series that appears with its first error misses
//! that error. The handles of a method are resolved once for a call; counting is then atomics only.

use crate::{MetricsLevel, registrar::Registrar};
use Flow::{BidiStream, ServerStream, Unary};
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter};
use std::{collections::HashMap, sync::Arc, time::Duration};

/// gRPC status codes in numeric order, as values of the `grpc_code` label.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];
const LABELS: &[&str] = &["grpc_type", "grpc_service", "grpc_method"];

/// Handles of all methods.
#[derive(Debug)]
pub struct GrpcMetrics {
    by_path: HashMap<Box<str>, Arc<GrpcMethod>>,
}

/// Handles of one method.
#[derive(Debug)]
pub struct GrpcMethod {
    flow: Flow,
    started: IntCounter,
    received: IntCounter,
    sent: IntCounter,
    handled: [IntCounter; CODES.len()],
    handling: Option<Histogram>,
}

impl GrpcMetrics {
    pub(super) fn new(to: &Registrar<'_>, level: MetricsLevel) -> Self {
        let started = to.counters("grpc_server_started_total", "RPCs started.", LABELS);
        let received =
            to.counters("grpc_server_msg_received_total", "Messages received from clients.", LABELS);
        let sent = to.counters("grpc_server_msg_sent_total", "Messages sent to clients.", LABELS);
        let with_code = [LABELS, &["grpc_code"]].concat();
        let handled = to.counters("grpc_server_handled_total", "RPCs completed, by status code.", &with_code);
        let handling = (level == MetricsLevel::Extensive).then(|| handling_times(to));
        let mut by_path = HashMap::new();
        for (service, methods) in SERVICES {
            for (method, flow) in *methods {
                let labels = [flow.label(), *service, *method];
                let handles = GrpcMethod {
                    flow: *flow,
                    started: started.with_label_values(&labels),
                    received: received.with_label_values(&labels),
                    sent: sent.with_label_values(&labels),
                    handled: CODES
                        .map(|code| handled.with_label_values(&[labels[0], labels[1], labels[2], code])),
                    handling: handling.as_ref().map(|family| family.with_label_values(&labels)),
                };
                by_path.insert(format!("/{service}/{method}").into(), Arc::new(handles));
            }
        }
        GrpcMetrics { by_path }
    }

    /// The handles of the method at `path`, as in `/etcdserverpb.KV/Put`; `None` when there is no such
    /// method.
    pub fn method(&self, path: &str) -> Option<&Arc<GrpcMethod>> {
        self.by_path.get(path)
    }
}

/// The latency histogram has the Go library's default buckets.
fn handling_times(to: &Registrar<'_>) -> HistogramVec {
    let bounds = vec![0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
    let options = HistogramOpts::new("grpc_server_handling_seconds", "RPC latency, in seconds.");
    to.add(HistogramVec::new(options.buckets(bounds), LABELS))
}

impl GrpcMethod {
    /// Whether the method is a streaming RPC.
    pub fn is_stream(&self) -> bool {
        self.flow != Flow::Unary
    }

    /// Counts a started RPC.
    pub fn started(&self) {
        self.started.inc();
    }

    /// Counts messages received from the client.
    pub fn received(&self, messages: u64) {
        self.received.inc_by(messages);
    }

    /// Counts messages sent to the client.
    pub fn sent(&self, messages: u64) {
        self.sent.inc_by(messages);
    }

    /// Records a completed RPC.
    pub fn finished(&self, code: tonic::Code, took: Duration) {
        self.handled[code as usize].inc();
        if let Some(handling) = &self.handling {
            handling.observe(took.as_secs_f64());
        }
    }
}

// The methods that are counted.

/// How messages flow in a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flow {
    Unary,
    ServerStream,
    BidiStream,
}

impl Flow {
    /// Value of the `grpc_type` label.
    pub(super) const fn label(self) -> &'static str {
        match self {
            Flow::Unary => "unary",
            Flow::ServerStream => "server_stream",
            Flow::BidiStream => "bidi_stream",
        }
    }
}

/// Each service with its methods.
const SERVICES: &[(&str, &[(&str, Flow)])] = &[
    (
        "etcdserverpb.KV",
        &[
            ("Range", Unary),
            ("RangeStream", ServerStream),
            ("Put", Unary),
            ("DeleteRange", Unary),
            ("Txn", Unary),
            ("Compact", Unary),
        ],
    ),
    ("etcdserverpb.Watch", &[("Watch", BidiStream)]),
    (
        "etcdserverpb.Lease",
        &[
            ("LeaseGrant", Unary),
            ("LeaseRevoke", Unary),
            ("LeaseKeepAlive", BidiStream),
            ("LeaseTimeToLive", Unary),
            ("LeaseLeases", Unary),
        ],
    ),
    (
        "etcdserverpb.Cluster",
        &[
            ("MemberAdd", Unary),
            ("MemberRemove", Unary),
            ("MemberUpdate", Unary),
            ("MemberList", Unary),
            ("MemberPromote", Unary),
        ],
    ),
    (
        "etcdserverpb.Maintenance",
        &[
            ("Alarm", Unary),
            ("Status", Unary),
            ("Defragment", Unary),
            ("Hash", Unary),
            ("HashKV", Unary),
            ("Snapshot", ServerStream),
            ("MoveLeader", Unary),
            ("Downgrade", Unary),
        ],
    ),
    (
        "etcdserverpb.Auth",
        &[
            ("AuthEnable", Unary),
            ("AuthDisable", Unary),
            ("AuthStatus", Unary),
            ("Authenticate", Unary),
            ("UserAdd", Unary),
            ("UserGet", Unary),
            ("UserList", Unary),
            ("UserDelete", Unary),
            ("UserChangePassword", Unary),
            ("UserGrantRole", Unary),
            ("UserRevokeRole", Unary),
            ("RoleAdd", Unary),
            ("RoleGet", Unary),
            ("RoleList", Unary),
            ("RoleDelete", Unary),
            ("RoleGrantPermission", Unary),
            ("RoleRevokePermission", Unary),
        ],
    ),
    ("v3lockpb.Lock", &[("Lock", Unary), ("Unlock", Unary)]),
    (
        "v3electionpb.Election",
        &[
            ("Campaign", Unary),
            ("Proclaim", Unary),
            ("Leader", Unary),
            ("Observe", ServerStream),
            ("Resign", Unary),
        ],
    ),
    ("grpc.health.v1.Health", &[("Check", Unary), ("List", Unary), ("Watch", ServerStream)]),
];

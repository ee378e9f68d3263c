//! The protocols of a client port: gRPC and HTTP together, or on separate ports with
//! `--listen-client-http-urls`.

use crate::apis::Apis;
use http::StatusCode;
use hyper::{Request, body::Incoming};
use oxetcd_admission::Memory;
use oxetcd_node::extra::Audience;
use oxetcd_transport::server::{
    Account, Drained, Handler, Policy, Remote, ResponseFuture, Text, boxed, is_grpc,
};
use std::sync::Arc;
use tokio::runtime::Handle;

/// The protocols that a port serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Speaks {
    Everything,
    Grpc,
    Http,
}

impl Speaks {
    /// The name used in the log.
    pub(crate) fn traffic(self) -> &'static str {
        match self {
            Speaks::Everything => "grpc+http",
            Speaks::Grpc => "grpc",
            Speaks::Http => "http",
        }
    }
}

/// A port for clients.
pub(crate) struct Port {
    pub(crate) apis: Arc<Apis>,
    pub(crate) speaks: Speaks,
    pub(crate) memory: Arc<Memory>,
    /// The runtime for lease renewals.
    pub(crate) renewals: Handle,
}

/// Whether `path` only tells the member's state.
fn is_monitoring(path: &str) -> bool {
    let first_segment = path.split('/').find(|segment| !segment.is_empty());
    matches!(first_segment, Some("health" | "livez" | "readyz" | "metrics" | "version"))
}

impl Handler for Port {
    fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture {
        let path = request.uri().path();
        match (self.speaks, is_grpc(&request)) {
            (_, false)
                if let Some(text) = self.apis.http.refusal()
                    && !is_monitoring(path) =>
            {
                Drained::serve(request, |_| {
                    boxed(async move { Text::error(StatusCode::SERVICE_UNAVAILABLE, text).into_response() })
                })
            }
            (Speaks::Everything | Speaks::Grpc, true) => self.apis.rpc(request, remote, account),
            // etcdctl knows only the gRPC addresses, and asks for limits and for the routes of extras there.
            (Speaks::Grpc, false)
                if path != oxetcd_sharing::report::LIMITS_PATH
                    && self.apis.http.route_of(Audience::Clients, path).is_none() =>
            {
                Drained::serve(request, |_| {
                    let text =
                        "only gRPC is spoken here: HTTP has addresses of its own (--listen-client-http-urls)";
                    boxed(
                        async move { Text::error(StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response() },
                    )
                })
            }
            _ => {
                let request = Account::attach(account, request);
                Drained::serve(request, |request| boxed(self.apis.clone().plain(request, remote)))
            }
        }
    }

    fn policy(self: &Arc<Self>) -> Policy {
        let port = self.clone();
        Policy {
            audience: "client",
            // These writes only wait for the log.
            inline_paths: &[
                "/etcdserverpb.KV/Put",
                "/etcdserverpb.KV/DeleteRange",
                "/etcdserverpb.Lease/LeaseGrant",
                "/etcdserverpb.Lease/LeaseRevoke",
            ],
            urgent_paths: Some((&["/etcdserverpb.Lease/LeaseKeepAlive"], self.renewals.clone())),
            // Clients that cannot connect fail over to another member.
            accepts_http2: Box::new(move || port.apis.http.refusal().is_none()),
            memory: Some(self.memory.clone()),
        }
    }
}

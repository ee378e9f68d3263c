//! The protocols of a client port: gRPC and HTTP together, or on separate ports with
//! `--listen-client-http-urls`.

use crate::{
    apis::Apis,
    http::{Text, timeline},
};
use http::StatusCode;
use hyper::{Request, body::Incoming};
use oxetcd_admission::Memory;
use oxetcd_transport::server::{Account, Drained, Handler, Policy, Remote, ResponseFuture, boxed, is_grpc};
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
        match (self.speaks, is_grpc(&request)) {
            (_, false) if !self.accepts_http2() && !is_monitoring(request.uri().path()) => {
                Drained::serve(request, |_| {
                    let text = "this member is a learner, and takes clients once autopilot has promoted it";
                    boxed(async move { Text::error(StatusCode::SERVICE_UNAVAILABLE, text).into_response() })
                })
            }
            (Speaks::Everything | Speaks::Grpc, true) => self.apis.rpc(request, remote, account),
            // etcdctl knows only the gRPC addresses, and asks for times and limits there.
            (Speaks::Grpc, false)
                if ![timeline::PATH, oxetcd_sharing::report::LIMITS_PATH].contains(&request.uri().path()) =>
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
            accepts_http2: Box::new(move || port.accepts_http2()),
            memory: Some(self.memory.clone()),
        }
    }
}

impl Port {
    /// Refuses HTTP/2 while this learner awaits its promotion, so that clients fail over to the voters. A
    /// learner would otherwise end the watches of clients that list its address.
    fn accepts_http2(&self) -> bool {
        !self.apis.http.member.cluster().awaits_promotion()
    }
}

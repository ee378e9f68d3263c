//! The plain HTTP routes: health, version, metrics, and requests between peers.
//!
//! The routes depend on the listener. The metrics listener may be open to more people than the client
//! listener, so it exposes less.

mod autopilot;
mod debug;
mod decode;
mod guard;
mod health;
mod leases;
pub(crate) mod passwordless;
mod peer;
mod peer_certificate;
mod promote;
mod raft;
mod restore;
mod text;
pub(crate) mod timeline;
mod waiting;

use crate::audit::audited;
use http::{Method, StatusCode};
use hyper::{Request, body::Incoming};
use oxetcd_config::Config;
use oxetcd_node::{
    Context, Credentials, Error, Node,
    peer_routes::{AUTOPILOT, LEASE_RENEW, LEASE_TIME_TO_LIVE, MEMBER_REPORT},
};
use oxetcd_services::Audit;
use oxetcd_sharing::report;
use oxetcd_transport::server::{Account, Drained, Handler, Policy, Remote, ResponseFuture, boxed};
use std::sync::Arc;
use tokio::sync::Semaphore;

pub(crate) use decode::Decode;
pub(crate) use guard::Access;
pub(crate) use health::check_all;
pub(crate) use peer_certificate::PeerCertificates;
pub(crate) use raft::PeerHttp;
pub(crate) use text::Text;
pub(crate) use waiting::{Wait, WaitingHttp};

/// The purpose of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Clients.
    Client,
    /// Probes and scrapers.
    Metrics,
    /// Other members.
    Peer,
}

/// Serves the plain HTTP requests of a member.
pub(crate) struct Http {
    /// The member.
    pub(crate) member: Node,
    /// The checks of browser requests.
    pub(crate) access: Access,
    /// Selects the routes.
    role: Role,
    pub(crate) audit: Option<Arc<Audit>>,
}

impl Http {
    pub(crate) fn new(config: &Config, member: &Node, role: Role, audit: Option<Arc<Audit>>) -> Http {
        Http { member: member.clone(), access: Access::of(config), role, audit }
    }

    /// Handles one request, and audits it unless it only reads.
    pub(crate) async fn answer(
        &self,
        request: Request<Drained>,
        remote: Remote,
    ) -> http::Response<tonic::body::Body> {
        // Lease requests are audited by the member that forwards them, autopilot logs its own actions, and a
        // report only reads.
        let is_exempt =
            [LEASE_RENEW, LEASE_TIME_TO_LIVE, AUTOPILOT, MEMBER_REPORT].contains(&request.uri().path());
        let audit = self.audit.as_ref().filter(|_| !request.method().is_safe() && !is_exempt);
        audited(audit, request, remote, |request| self.route(request)).await
    }

    async fn route(&self, request: Request<Drained>) -> http::Response<tonic::body::Body> {
        match self.role {
            Role::Peer => peer::answer(&self.member, request).await.into_response(),
            Role::Metrics => {
                self.monitoring_route(&request).await.unwrap_or_else(Text::not_found).into_response()
            }
            Role::Client => {
                let answer = match self.monitoring_route(&request).await {
                    Some(answer) => answer,
                    None if request.uri().path() == RAISE => self.raise_version(&request).await,
                    None if request.uri().path() == debug::PATH => {
                        debug::log_level(&self.member, request).await
                    }
                    None => self.client_route(&request).await,
                };
                answer.into_response()
            }
        }
    }

    /// Serves the health and metrics routes; `None` for other paths.
    async fn monitoring_route(&self, request: &Request<Drained>) -> Option<Text> {
        let path = request.uri().path();
        let query = request.uri().query().unwrap_or("");
        let get = matches!(*request.method(), Method::GET | Method::HEAD);
        match path {
            "/health" if get => Some(health::health(&self.member, query).await),
            "/health" => Some(Text::method_not_allowed("GET")),
            "/metrics" => Some(self.metrics(request).await),
            _ => health::probe(&self.member, path, query, get).await,
        }
    }

    /// A scrape takes milliseconds, so scrapes run on another thread, one at a time.
    async fn metrics(&self, request: &Request<Drained>) -> Text {
        static SCRAPING: Semaphore = Semaphore::const_new(1);
        let metrics = self.member.metrics().clone();
        let headers = request.headers().clone();
        let permit = SCRAPING.acquire().await;
        let scrape = move || {
            let _permit = permit;
            Text::ok(metrics.render()).with_type(EXPOSITION).compressed_for(&headers)
        };
        let scraped = oxetcd_node::offload(scrape).await;
        scraped.unwrap_or_else(|error| Text::error(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
    }

    /// Raises the cluster's version.
    async fn raise_version(&self, request: &Request<Drained>) -> Text {
        if request.method() != Method::POST {
            return Text::method_not_allowed("POST");
        }
        match self.member.cluster().raise_version(&context(request)).await {
            Ok(()) => version(&self.member),
            Err(error @ Error::Auth(_)) => Text::error(StatusCode::FORBIDDEN, error.to_string()),
            Err(error) => Text::error(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        }
    }

    /// Serves the routes that only the client listener has.
    async fn client_route(&self, request: &Request<Drained>) -> Text {
        let get = matches!(*request.method(), Method::GET | Method::HEAD);
        match request.uri().path() {
            "/version" | "/debug/vars" | report::PATH | report::LIMITS_PATH if !get => {
                Text::method_not_allowed("GET")
            }
            "/version" => version(&self.member),
            "/debug/vars" => debug::vars(&self.member).await,
            timeline::PATH => timeline::answer(&self.member, request).await,
            report::PATH | report::LIMITS_PATH => self.clients(request).await,
            _ => Text::not_found(),
        }
    }

    /// Serves the report of this member's clients and limits, or only the caller's limits.
    async fn clients(&self, request: &Request<Drained>) -> Text {
        let clients = self.member.clients();
        let context = context(request);
        let query = request.uri().query();
        let report = match request.uri().path() {
            report::PATH => clients.report(&context, query == Some(report::WITH_LARGEST_PREFIX)).await,
            _ => clients.limits(&context, query == Some(report::LINEARIZABLE)).await,
        };
        match report {
            Ok(report) => Text::ok(report).with_type("application/json"),
            Err(error @ Error::Auth(_)) => Text::error(StatusCode::FORBIDDEN, error.to_string()),
            Err(error) => Text::error(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        }
    }
}

fn context<B>(request: &Request<B>) -> Context {
    Context::new(Credentials::from_request(request))
}

/// The route that raises the cluster version.
const RAISE: &str = "/cluster/version/raise";
/// The content type of Prometheus's text format, as Go's client library sends it.
const EXPOSITION: &str = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

/// Serves `/version`.
fn version(member: &Node) -> Text {
    let cluster = member.cluster().version();
    let storage = member.maintenance().storage_version().ok().flatten();
    let body = format!(
        r#"{{"etcdserver":"{}","etcdcluster":"{}","storage":"{}"}}"#,
        oxetcd_config::VERSION,
        cluster.as_deref().unwrap_or("not_decided"),
        storage.as_deref().unwrap_or("unknown"),
    );
    Text::ok(body).with_type("application/json")
}

/// A 500 response.
fn internal(error: impl std::fmt::Display) -> Text {
    Text::error(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}

impl Handler for Http {
    fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        remote: Remote,
        _: Option<Account>,
    ) -> ResponseFuture {
        let this = self.clone();
        Drained::serve(request, |request| match this.access.intercept(&request) {
            Some(response) => boxed(async { response }),
            None => boxed(async move { this.answer(request, remote).await }),
        })
    }

    fn policy(self: &Arc<Self>) -> Policy {
        Policy::unbudgeted("client")
    }
}

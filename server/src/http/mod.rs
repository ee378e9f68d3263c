//! The plain HTTP routes: health, version, metrics, and requests between peers.
//!
//! The routes depend on the listener. The metrics listener may be open to more people than the client
//! listener, so it exposes less.

mod debug;
mod guard;
mod health;
mod leases;
mod peer;
mod peer_certificate;
mod promote;
mod raft;
mod restore;
mod waiting;

use crate::audit::audited;
use arc_swap::ArcSwap;
use http::{Method, StatusCode};
use hyper::{Request, body::Incoming};
use oxetcd_node::{
    Context, Error, Node, RunningNode,
    extra::{Audience, Extra, Route},
    peer_routes::{LEASE_RENEW, LEASE_TIME_TO_LIVE, MEMBER_REPORT},
};
use oxetcd_services::Audit;
use oxetcd_sharing::report;
use oxetcd_transport::server::{Account, Drained, Handler, Policy, Remote, ResponseFuture, Text, boxed};
use std::sync::Arc;
use tokio::sync::Semaphore;

pub(crate) use guard::Access;
pub(crate) use health::check_all;
pub(crate) use peer_certificate::PeerCertificates;
pub(crate) use raft::PeerHttp;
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
    /// The checks of browser requests, which a reload replaces.
    pub(crate) access: Arc<ArcSwap<Access>>,
    /// Selects the routes.
    role: Role,
    pub(crate) audit: Arc<Audit>,
    extras: Arc<[Arc<dyn Extra>]>,
    /// The routes of the extras, for all listeners.
    routes: Vec<Route>,
}

impl Http {
    pub(crate) fn new(
        running: &RunningNode,
        role: Role,
        access: Arc<ArcSwap<Access>>,
        audit: Arc<Audit>,
    ) -> Http {
        let extras = running.extras().clone();
        let routes = extras.iter().cloned().flat_map(Extra::routes).collect();
        Http { member: running.node(), access, role, audit, extras, routes }
    }

    pub(crate) fn routes_for(&self, audience: Audience) -> impl Iterator<Item = &Route> {
        self.routes.iter().filter(move |route| route.audience == audience)
    }

    pub(crate) fn route_of(&self, audience: Audience, path: &str) -> Option<&Route> {
        self.routes_for(audience).find(|route| route.path == path)
    }

    /// Why an extra wants clients to use another member.
    pub(crate) fn refusal(&self) -> Option<&'static str> {
        self.extras.iter().find_map(|extra| extra.refuses_clients())
    }

    /// Handles one request, and audits it unless it only reads.
    pub(crate) async fn answer(
        &self,
        request: Request<Drained>,
        remote: Remote,
    ) -> http::Response<tonic::body::Body> {
        let path = request.uri().path();
        if self.role == Role::Peer
            && let Some(route) = self.route_of(Audience::Peers, path)
        {
            return route.answer(request).await.into_response();
        }
        // Lease requests are audited by the member that forwards them, and a report only reads.
        let is_exempt =
            request.method().is_safe() || [LEASE_RENEW, LEASE_TIME_TO_LIVE, MEMBER_REPORT].contains(&path);
        if is_exempt || self.role == Role::Metrics {
            return self.route(request).await;
        }
        audited(&self.audit, request, remote, |request| self.route(request)).await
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
                    None if let Some(route) = self.route_of(Audience::Clients, request.uri().path()) => {
                        route.answer(request).await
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
            _ => health::probe(&self.member, &self.extras, path, query, get).await,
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
        match self.member.cluster().raise_version(&Context::of(request)).await {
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
            report::PATH | report::LIMITS_PATH => self.clients(request).await,
            _ => Text::not_found(),
        }
    }

    /// Serves the report of this member's clients and limits, or only the caller's limits.
    async fn clients(&self, request: &Request<Drained>) -> Text {
        let clients = self.member.clients();
        let context = Context::of(request);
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

/// The header by which peers recognize their cluster.
fn of_cluster(text: Text, member: &Node) -> Text {
    text.with_header("x-etcd-cluster-id", format_args!("{:x}", member.cluster_id()))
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
        Drained::serve(request, |request| match this.access.load().intercept(&request) {
            Some(response) => boxed(async { response }),
            None => boxed(async move { this.answer(request, remote).await }),
        })
    }

    fn policy(self: &Arc<Self>) -> Policy {
        Policy::unbudgeted("client")
    }
}

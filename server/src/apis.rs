//! The APIs on the client port, and which of them gets a request.

use crate::{
    audit::audited,
    http::{Access, Http},
};
use hyper::{Method, Request, Response, body::Incoming};
use oxetcd_config::Config;
use oxetcd_gateway::Gateway;
use oxetcd_node::extra::{Audience, Route};
use oxetcd_services::Dispatch;
use oxetcd_transport::server::{
    Account, Drained, Listener, Remote, ResponseFuture, Text, boxed, redirect_to_clean_path,
};
use oxetcd_v2http::V2Api;
use std::{net::Ipv4Addr, sync::Arc};
use tokio_util::sync::CancellationToken;
use tonic::{Status, body::Body};

mod browser;

/// The client APIs of a member.
pub(crate) struct Apis {
    grpc: Arc<Dispatch>,
    gateway: Option<Arc<Gateway>>,
    v2: Option<V2Api>,
    pub(crate) http: Http,
}

impl Apis {
    /// Long-running requests end when `closing` is cancelled.
    pub(crate) fn new(config: &Config, http: Http, closing: &CancellationToken) -> Self {
        let member = http.member.clone();
        let grpc = Arc::new(Dispatch::for_node(member.clone(), closing.clone(), http.audit.clone()));
        let listen = &config.listen;
        let gateway = listen.grpc_gateway.then(|| {
            let grpc = grpc.clone();
            let call = move |request, remote| grpc.rpc(request, remote, None);
            Arc::new(Gateway::with_service(call, member.limits().max_message_bytes()))
        });
        Apis { v2: listen.v2.then(|| V2Api { closing: closing.clone() }), http, gateway, grpc }
    }

    /// The routes of extras for browsers, which need the JSON gateway.
    fn pages(&self) -> impl Iterator<Item = &Route> {
        self.gateway.iter().flat_map(|_| self.http.routes_for(Audience::Browsers))
    }

    /// Logs where a browser finds the first page on a listener that serves HTTP, and returns that URL.
    pub(crate) fn announce_page(&self, listener: &Listener) -> Option<String> {
        let path = self.pages().next()?.path;
        let mut address = listener.tcp_address()?;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let scheme = if listener.tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{address}{path}/");
        tracing::info!(url, terminal.routine = true, "serving the console");
        Some(url)
    }

    /// Serves a gRPC call.
    pub(crate) fn rpc(
        &self,
        request: Request<Incoming>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture {
        if let Some(why) = self.http.access.load().origin_refusal(&request) {
            let refusal = Status::permission_denied(why);
            return Drained::serve(request, |_| boxed(async { refusal.into_http() }));
        }
        if browser::is_json_call(&request)
            && self.pages().next().is_some()
            && let Some(gateway) = &self.gateway
        {
            let adapt = browser::adapter(&request);
            let request = Account::attach(account, request);
            let answer = Drained::serve(request, |request| {
                gateway.clone().handle_call(request.map(Body::new), remote)
            });
            return boxed(async { adapt(response_of(answer).await) });
        }
        self.grpc.rpc(request, remote, account)
    }

    /// Serves a request that is not gRPC.
    pub(crate) async fn plain(self: Arc<Self>, request: Request<Drained>, remote: Remote) -> Response<Body> {
        let path = request.uri().path();
        let access = self.http.access.load_full();
        if let Some(refusal) = access.client_refusal(&request) {
            return refusal.into_response();
        }
        let redirect = redirect_to_clean_path(&request);
        if redirect.is_none()
            && let Some(page) = self.pages().find(|page| browser::asks_for(&request, page.path))
        {
            return page.answer(request).await.into_response();
        }
        let gateway = if oxetcd_gateway::serves(path) { self.gateway.as_ref() } else { None };
        if gateway.is_some()
            && self.http.member.users().is_enabled()
            && let Some(refusal) = Access::ambiguity(&request)
        {
            return refusal.into_response();
        }
        let origin = access.origin(request.headers());
        let adapt = browser::adapter(&request);
        let mut response = if request.method() == Method::OPTIONS {
            // A browser's preflight.
            Text::ok("").with_type("").into_response()
        } else if let Some(v2) = &self.v2
            && oxetcd_v2http::is_ours(path)
        {
            // The v2 API redirects its own paths, by the rules of etcd 3.5.
            let serve = |request| response_of(v2.clone().respond(self.http.member.clone(), request));
            audited(&self.http.audit, request.map(Drained::into_inner), remote, serve).await
        } else if let Some(redirect) = redirect {
            redirect
        } else if let Some(gateway) = gateway {
            response_of(gateway.clone().handle(request.map(Body::new), remote)).await
        } else {
            self.http.answer(request, remote).await
        };
        if let Some(origin) = origin {
            Access::allow(origin, response.headers_mut());
        }
        adapt(response)
    }
}

async fn response_of(answer: ResponseFuture) -> Response<Body> {
    let Ok(response) = answer.await;
    response
}

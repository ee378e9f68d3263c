//! HTTP requests to a cluster, with failover between members.
//!
//! A request goes to one member, and on failure to the next. A non-idempotent request goes on only if it was
//! not sent, so it starts at a member that has just passed a health check. Before the first request, the
//! members' client URLs replace the configured endpoints, unless `--no-sync` is set.

use super::{
    error::{MemberError, RequestError},
    global,
    members::Members,
};
use crate::{
    args::{Failure, Matches},
    ctl::{Prompt, discover, resolve_password, tls_connector},
    exit,
    print::Output,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures::{StreamExt as _, stream::FuturesUnordered};
use http::{
    HeaderMap, Method, Request, Response,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use oxetcd_client::{
    TlsConnector, TlsOptions,
    internal::{Endpoint, HttpConnection},
};
use oxetcd_gotext::url::{Parts, Url};
use std::{
    cell::{Cell, RefCell},
    io,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// A request that any member may serve.
pub(crate) struct Call {
    pub(super) method: Method,
    /// Path and query, escaped.
    pub(super) path: String,
    pub(super) content_type: Option<&'static str>,
    pub(super) body: Option<String>,
    /// The request may have been applied even without a response, so it must not be sent twice.
    pub(super) once: bool,
    /// Makes the call a long poll, which has no timeout, for the first change at or after this index. 0 means
    /// the next change, and becomes an index once a member has accepted the poll, so that a repeated poll
    /// misses nothing.
    pub(super) wait_index: Option<Cell<u64>>,
}

impl Call {
    pub(super) fn get(path: impl Into<String>) -> Self {
        Call::new(Method::GET, path)
    }

    pub(super) fn new(method: Method, path: impl Into<String>) -> Self {
        Call { method, path: path.into(), content_type: None, body: None, once: false, wait_index: None }
    }

    fn path_and_query(&self) -> String {
        match &self.wait_index {
            Some(index) => format!("{}&waitIndex={}", self.path, index.get()),
            None => self.path.clone(),
        }
    }

    pub(super) fn json(self, body: String) -> Self {
        Call { content_type: Some("application/json"), body: Some(body), ..self }
    }

    pub(super) fn form(self, body: String) -> Self {
        Call { content_type: Some("application/x-www-form-urlencoded"), body: Some(body), ..self }
    }
}

/// A v2 client: endpoints, TLS, credentials and timeouts.
pub(crate) struct Cluster {
    /// The member that responded last comes first.
    endpoints: RefCell<Vec<String>>,
    tls: Option<Arc<dyn TlsConnector>>,
    authorization: Option<String>,
    timeout: Duration,
    total_timeout: Duration,
    /// The endpoint and connection of the last long poll. A watch that connects for each change falls behind
    /// in a burst.
    idle: RefCell<Option<(String, HttpConnection)>>,
    /// Whether requests are printed.
    debug: bool,
}

impl Cluster {
    /// Built from flags and environment; sends no request.
    pub(super) fn new(matches: &Matches, out: &Output) -> Result<Self, Failure> {
        let domain = Some(global::text(matches, &global::DISCOVERY_SRV, "ETCDCTL_DISCOVERY_SRV"))
            .filter(|domain| !domain.is_empty());
        let insecure = matches.bool(&global::INSECURE_DISCOVERY)
            || std::env::var_os("ETCDCTL_INSECURE_DISCOVERY").is_some_and(|value| !value.is_empty());
        let found = domain.clone().map(|domain| discover(domain, String::new(), insecure)).transpose()?;
        let mut endpoints =
            found.filter(|found| !found.is_empty()).unwrap_or_else(|| global::endpoints(matches));
        for endpoint in &mut endpoints {
            // As in etcdctl 3.5, `127.0.0.1:2379` is an invalid URL. Host names need no scheme.
            if !endpoint.starts_with(|first: char| first.is_ascii_alphabetic()) {
                Url::parse(endpoint).map_err(|error| Failure::new(exit::ERROR, error))?;
            }
            if Parts::split(endpoint).scheme.is_none() {
                *endpoint = format!("http://{endpoint}");
            }
        }
        let file = |flag, variable| {
            Some(global::text(matches, flag, variable)).filter(|path| !path.is_empty()).map(PathBuf::from)
        };
        let options = TlsOptions {
            cert_file: file(&global::CERT_FILE, "ETCDCTL_CERT_FILE"),
            key_file: file(&global::KEY_FILE, "ETCDCTL_KEY_FILE"),
            trusted_ca_file: file(&global::CA_FILE, "ETCDCTL_CA_FILE"),
            server_name: domain.filter(|_| !insecure),
            ..TlsOptions::default()
        };
        let tls = tls_connector(options, true, &endpoints)
            .map_err(|failure| Failure { code: exit::ERROR, ..failure })?;
        let user = global::text(matches, &global::USERNAME, "ETCDCTL_USERNAME");
        let credentials = (!user.is_empty())
            .then(|| resolve_password(user, String::new(), Prompt::Stdio(out), "Password: "));
        let credentials = credentials.transpose().map_err(|error| Failure::new(exit::ERROR, error))?;
        Ok(Cluster {
            endpoints: RefCell::new(endpoints),
            tls,
            authorization: credentials.map(|(user, password)| basic(&user, &password)),
            timeout: matches.duration(&global::TIMEOUT).wait(),
            total_timeout: matches.duration(&global::TOTAL_TIMEOUT).wait(),
            idle: RefCell::new(None),
            debug: matches.bool(&global::DEBUG),
        })
    }

    /// [`Cluster::new`], then an endpoint sync unless `--no-sync` is set.
    pub(super) async fn synced(matches: &Matches, out: &Output) -> Result<Self, Failure> {
        let cluster = Cluster::new(matches, out)?;
        if !matches.bool(&global::NO_SYNC) {
            cluster.sync().await?;
        }
        if cluster.debug {
            errln!("Cluster-Endpoints: {}", cluster.endpoints.borrow().join(", "));
        }
        Ok(cluster)
    }

    /// A client for these endpoints, for commands without the v2 flags.
    pub(crate) fn of(endpoints: Vec<String>, tls: Option<Arc<dyn TlsConnector>>, timeout: Duration) -> Self {
        // Each endpoint gets the whole timeout, so that a dead one leaves time for the next.
        let total_timeout = timeout.saturating_mul(u32::try_from(endpoints.len()).unwrap_or(1));
        Cluster {
            endpoints: RefCell::new(endpoints),
            tls,
            authorization: None,
            timeout,
            total_timeout,
            idle: RefCell::new(None),
            debug: false,
        }
    }

    /// Adds basic authentication.
    pub(crate) fn with_user(self, user: &str, password: &str) -> Self {
        Cluster { authorization: Some(basic(user, password)), ..self }
    }

    async fn sync(&self) -> Result<(), Failure> {
        let given = self.endpoints.borrow().join(",");
        if self.debug {
            errln!("start to sync cluster using endpoints({given})");
        }
        match Members(self).list(self.deadline()).await {
            Ok(members) => {
                let urls: Vec<String> = members.into_iter().flat_map(|member| member.client_urls).collect();
                if urls.is_empty() {
                    let message = format!(
                        "etcd cluster has no published client endpoints.\nTry '--no-sync' if you want to access \
                         non-published client endpoints({given})."
                    );
                    errln!("{message}");
                    return Err(super::failed(exit::BAD_FEATURE, RequestError::NoEndpoints.detailed()));
                }
                let urls = Endpoint::keep_encryption(&self.endpoints.borrow(), urls, self.tls.is_some());
                if !urls.is_empty() {
                    self.endpoints.replace(urls);
                }
            }
            Err(error) if error.is_unreachable() => {
                return Err(super::failed(exit::BAD_CONNECTION, error.detailed()));
            }
            // The command's own request reports any other error.
            Err(_) => {}
        }
        if self.debug {
            errln!("got endpoints({}) after sync", self.endpoints.borrow().join(","));
        }
        Ok(())
    }

    /// The deadline of a command that starts now.
    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + self.total_timeout
    }

    /// The endpoints, comma-separated.
    pub(super) fn endpoint_list(&self) -> String {
        self.endpoints.borrow().join(", ")
    }

    /// Fetches `path` from the server at `url`, whichever member that is.
    pub(super) async fn page(&self, url: &str, path: &str) -> Result<Bytes, MemberError> {
        Ok(self.exchange(url, &Call::get(path), &Cell::default()).await?.into_body())
    }

    /// Tries the members in turn until one responds or `deadline` passes.
    pub(super) async fn call(
        &self,
        call: &Call,
        deadline: Option<Instant>,
    ) -> Result<Response<Bytes>, RequestError> {
        let sending = self.send_with_failover(call);
        match deadline {
            Some(deadline) => tokio::time::timeout_at(deadline, sending)
                .await
                .unwrap_or(Err(RequestError::DeadlineExceeded)),
            None => sending.await,
        }
    }

    async fn send_with_failover(&self, call: &Call) -> Result<Response<Bytes>, RequestError> {
        let count = self.endpoints.borrow().len();
        if count == 0 {
            return Err(RequestError::NoEndpoints);
        }
        if call.once && count > 1 {
            self.prefer_healthy().await;
        }
        let endpoints = self.endpoints.borrow().clone();
        let mut errors = Vec::new();
        for endpoint in endpoints {
            let is_sent = Cell::new(false);
            let error = match self.send(&endpoint, call, &is_sent).await {
                Ok(response) if matches!(response.status().as_u16(), 500 | 503) => {
                    MemberError::NoLeader { endpoint }
                }
                Ok(response) if response.status().is_server_error() => {
                    MemberError::Server { endpoint, status: response.status() }
                }
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            // The next request starts with the next member.
            self.endpoints.borrow_mut().rotate_left(1);
            if call.once && (is_sent.get() || errors.len() + 1 == count) {
                return Err(RequestError::Member(error));
            }
            errors.push(error);
        }
        Err(RequestError::Cluster(errors))
    }

    /// Moves the member that is the first to report good health to the front, if any does.
    async fn prefer_healthy(&self) {
        let endpoints = self.endpoints.borrow().clone();
        let checks = endpoints.iter().enumerate().map(|(at, endpoint)| async move {
            let response = self.exchange(endpoint, &Call::get("/health"), &Cell::default()).await;
            response.is_ok_and(|response| response.status().is_success()).then_some(at)
        });
        let mut checks: FuturesUnordered<_> = checks.collect();
        while let Some(checked) = checks.next().await {
            if let Some(at) = checked {
                self.endpoints.borrow_mut().rotate_left(at);
                return;
            }
        }
    }

    async fn send(
        &self,
        endpoint: &str,
        call: &Call,
        is_sent: &Cell<bool>,
    ) -> Result<Response<Bytes>, MemberError> {
        if self.debug {
            let body =
                call.body.as_ref().map(|body| format!(" -d {}", crate::go::quote::quote(shown_body(body))));
            errln!(
                "cURL Command: curl -X {} {endpoint}{}{}",
                call.method,
                call.path_and_query(),
                body.unwrap_or_default()
            );
        }
        self.exchange(endpoint, call, is_sent).await
    }

    fn request(&self, call: &Call) -> Result<Request<Bytes>, http::Error> {
        let mut request = Request::builder().method(&call.method).uri(call.path_and_query());
        if let Some(content_type) = call.content_type {
            request = request.header(CONTENT_TYPE, content_type);
        }
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        request.body(Bytes::from(call.body.clone().unwrap_or_default()))
    }

    /// Sends `call` to one member. Unless it is a long poll, sets `is_sent` once the member may have received
    /// it.
    async fn exchange(
        &self,
        endpoint: &str,
        call: &Call,
        is_sent: &Cell<bool>,
    ) -> Result<Response<Bytes>, MemberError> {
        let mut request = self.request(call)?;
        // A health check goes to each advertised URL, even to one without the TLS that the user has chosen.
        let given = self.endpoints.borrow().clone();
        let is_chosen = given.iter().any(|url| url == endpoint);
        if !is_chosen
            && Endpoint::keep_encryption(&given, vec![endpoint.to_owned()], self.tls.is_some()).is_empty()
        {
            request.headers_mut().remove(http::header::AUTHORIZATION);
        }
        if let Some(index) = &call.wait_index {
            return Ok(self.long_poll(endpoint, request, index).await?);
        }
        let response = async {
            let mut connection = HttpConnection::open(&Endpoint::parse(endpoint), self.tls.as_ref()).await?;
            is_sent.set(true);
            let (head, body) = connection.send(request).await?.into_parts();
            io::Result::Ok(Response::from_parts(head, body.await?))
        };
        let response = if self.timeout.is_zero() {
            response.await
        } else {
            let parsed = Endpoint::parse(endpoint);
            let endpoint = parsed.mention_proxy(parsed.http_traffic(self.tls.is_some()), endpoint);
            tokio::time::timeout(self.timeout, response)
                .await
                .map_err(|_| MemberError::Timeout { endpoint })?
        };
        Ok(response?)
    }

    async fn long_poll(
        &self,
        endpoint: &str,
        request: Request<Bytes>,
        index: &Cell<u64>,
    ) -> io::Result<Response<Bytes>> {
        let (connection, response) = if let Some((last, mut connection)) = self.idle.take()
            && last == endpoint
            // The member may have closed the connection meanwhile.
            && let Ok(response) = connection.send(request.clone()).await
        {
            (connection, response)
        } else {
            // A poll has no timeout, but connecting has: a dead host must not keep the watch from the next
            // member.
            let address = Endpoint::parse(endpoint);
            let opening = HttpConnection::open(&address, self.tls.as_ref());
            let limit = if self.total_timeout.is_zero() { Duration::MAX } else { self.total_timeout };
            let mut connection = tokio::time::timeout(limit, opening).await??;
            let response = connection.send(request).await?;
            (connection, response)
        };
        let (head, body) = response.into_parts();
        if index.get() == 0 && head.status.is_success() {
            index.set(store_index(&head.headers).map_or(0, |current| current.saturating_add(1)));
        }
        let body = body.await?;
        self.idle.replace(Some((endpoint.to_owned(), connection)));
        Ok(Response::from_parts(head, body))
    }
}

/// The store's index when a member began its response.
pub(super) fn store_index(headers: &HeaderMap) -> Option<u64> {
    headers.get("X-Etcd-Index")?.to_str().ok()?.parse().ok()
}

/// The `Authorization` header for HTTP basic authentication.
fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

/// A request's body as `--debug` shows it: without the password of a user.
fn shown_body(body: &str) -> String {
    match serde_json::from_str::<serde_json::Map<_, _>>(body) {
        Ok(mut user) if user.contains_key("password") => {
            user.insert("password".to_owned(), crate::hide::HIDDEN.into());
            serde_json::Value::Object(user).to_string()
        }
        _ => body.to_owned(),
    }
}
